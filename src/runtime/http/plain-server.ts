/** A minimal HTTP server for the agent, without TLS or a framework. */
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { AddressInfo, Server as NetServer } from "node:net";
import { http, net } from "../builtin.ts";
import { evictOldest } from "./connection-limit.ts";
import { messageOf } from "../../core/message.ts";

export interface PlainServer {
  /** The bound port. */
  port: number;
  /** Also closes open connections. */
  close(): Promise<void>;
}

/** Requests are small and local, so slow or large ones are aborted. Sizes are in bytes. */
const limits = { requestMs: 5000, idleMs: 65_000, headers: 4096, headerCount: 32, body: 1024 };

/**
 * Reads the body, or returns undefined if it exceeds the limit in characters. The excess is still drained, so that the
 * client can read the response. A handler must call this before its first `await`.
 */
export const readBody = (request: IncomingMessage, maxLength: number): Promise<string | undefined> => {
  const { promise, resolve } = Promise.withResolvers<string | undefined>();
  let text = "";
  request.setEncoding("utf8");
  request.on("data", (part: string) => {
    if (text.length <= maxLength) text += part;
  });
  request.on("end", () => resolve(text.length <= maxLength ? text : undefined));
  return promise;
};

/** Drains an unread body, and aborts the request if it exceeds the limit. Most requests have no body. */
const discardBody = (request: IncomingMessage): void => {
  const { headers } = request;
  if (headers["content-length"] === undefined && headers["transfer-encoding"] === undefined) return;
  let size = 0;
  request.on("data", (chunk: Buffer) => {
    size += chunk.length;
    if (size > limits.body) request.destroy();
  });
};

const bind = async (server: NetServer, port: number, host?: string): Promise<number> => {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  server.once("error", reject);
  server.listen({ port, ...(host === undefined ? {} : { host }) }, resolve);
  await promise;
  return (server.address() as AddressInfo).port;
};

/** Errors from binding `::1` on a machine without IPv6. */
const lacksIPv6 = ["EAFNOSUPPORT", "EADDRNOTAVAIL"];

/**
 * Listens on all addresses or, with `local`, only on 127.0.0.1 and ::1 (if IPv6 is available). `connections` is the
 * connection limit. `handle` must not throw.
 *
 * @throws Error if the port cannot be bound.
 */
export const servePlain = async (
  { local, port: wanted, connections }: { local: boolean; port: number; connections: number },
  handle: (request: IncomingMessage, response: ServerResponse) => void,
): Promise<PlainServer> => {
  const server: Server = http.createServer({
    maxHeaderSize: limits.headers,
    headersTimeout: limits.requestMs,
    requestTimeout: limits.requestMs,
    connectionsCheckingInterval: limits.requestMs,
    keepAliveTimeout: limits.idleMs,
  });
  evictOldest(server, connections);
  server.maxHeadersCount = limits.headerCount;
  server.on("request", (request: IncomingMessage, response: ServerResponse) => {
    request.on("error", () => {});
    response.on("error", () => {});
    response.sendDate = false;
    handle(request, response);
    if (request.listenerCount("data") === 0) discardBody(request);
  });
  server.on("clientError", (_error, socket) => socket.destroy());
  const ipv6Listener = net.createServer((socket) => server.emit("connection", socket));
  let port: number;
  try {
    port = await bind(server, wanted, local ? "127.0.0.1" : undefined);
    if (local)
      await bind(ipv6Listener, port, "::1").catch((error: NodeJS.ErrnoException) => {
        if (!lacksIPv6.includes(error.code ?? "")) throw error;
      });
  } catch (error) {
    server.close();
    const reason = messageOf(error);
    throw new Error(`cannot listen on ${local ? "127.0.0.1" : "*"}:${wanted}: ${reason}`, { cause: error });
  }
  return {
    port,
    close: () =>
      new Promise((resolve) => {
        ipv6Listener.close();
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
};
