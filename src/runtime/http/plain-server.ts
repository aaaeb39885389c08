/** A small HTTP server without TLS and without a framework: for an agent beside every pod. */
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { AddressInfo, Server as NetServer } from "node:net";
import { http, net } from "../builtin.ts";
import { evictOldest } from "./connection-limit.ts";
import { messageOf } from "../../core/message.ts";

export interface PlainServer {
  /** The port that it listens on. */
  port: number;
  /** Ends open connections too. */
  close(): Promise<void>;
}

/** Requests are small and from near: what is slow or large is cut off. Milliseconds, bytes. */
const limits = { requestMs: 5000, idleMs: 65_000, headers: 4096, headerCount: 32, body: 1024 };

/**
 * The body, for a handler that wants it and calls this first; undefined where it is longer than `most` characters. The rest is
 * taken off the wire all the same, so that its sender comes to read the answer.
 */
export const readBody = (request: IncomingMessage, most: number): Promise<string | undefined> => {
  const { promise, resolve } = Promise.withResolvers<string | undefined>();
  let text = "";
  request.setEncoding("utf8");
  request.on("data", (part: string) => {
    if (text.length <= most) text += part;
  });
  request.on("end", () => resolve(text.length <= most ? text : undefined));
  return promise;
};

/** Nobody wants the body: it is taken off the wire up to a limit, and forgotten. Most requests have none. */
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

/** What a machine without IPv6 says to `::1`. */
const lacksIPv6 = ["EAFNOSUPPORT", "EADDRNOTAVAIL"];

/**
 * Binds and serves every address, or with `local` this machine's own alone: 127.0.0.1, and ::1 where there is IPv6.
 * `connections`: how many are kept at a time. Throws one line that says which port cannot be had. `handle` must not throw.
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
  const beside = net.createServer((socket) => server.emit("connection", socket));
  let port: number;
  try {
    port = await bind(server, wanted, local ? "127.0.0.1" : undefined);
    if (local)
      await bind(beside, port, "::1").catch((error: NodeJS.ErrnoException) => {
        if (!lacksIPv6.includes(error.code ?? "")) throw error;
      });
  } catch (error) {
    server.close();
    const said = messageOf(error);
    throw new Error(`cannot listen on ${local ? "127.0.0.1" : "*"}:${wanted}: ${said}`, { cause: error });
  }
  return {
    port,
    close: () =>
      new Promise((resolve) => {
        beside.close();
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
};
