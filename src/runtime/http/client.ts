/** JSON over HTTPS with kept connections, on node:https alone: small enough for an agent. */
import { Agent, request as httpsRequest, type RequestOptions } from "node:https";
import type { Duplex } from "node:stream";
import { connect } from "node:tls";
import { machineAuthorities } from "../tls/authorities.ts";
import { fs } from "../builtin.ts";
import type { Clock } from "../clock.ts";
import { messageOf } from "../../core/message.ts";

/** No whole answer: the request may or may not have been done. */
export class NoAnswer extends Error {
  override readonly name = "NoAnswer";
}

export interface JsonAnswer {
  status: number;
  headers: Record<string, string>;
  /** What the JSON says; undefined where the body is empty. */
  body: unknown;
}

export interface JsonRequest {
  method: "GET" | "POST";
  /** Absolute path with query, already encoded. */
  path: string;
  body?: unknown;
  headers?: Record<string, string>;
  /** From the call to the whole answer. */
  timeoutMs: number;
  /** Not on a connection that lay idle. */
  anew?: boolean;
}

export interface HttpClient {
  /** Throws {@link NoAnswer}; every answer, also one that refuses, is a value. Redirects are not followed. */
  send(request: JsonRequest, signal?: AbortSignal): Promise<JsonAnswer>;
  close(): void;
}

export interface HttpClientOptions {
  /** `https://host:port`. */
  server: string;
  /** Certificates to trust, PEM; read again when it changed. Left out: those that this machine trusts. */
  caFile?: string | undefined;
  /** The same as a text. */
  ca?: string | undefined;
  /** Where the way to the server leads through something else: a connection to it. */
  dial?: (() => Promise<Duplex>) | undefined;
  /** The bearer token; read again when it changed. */
  bearerFile?: string | undefined;
  /** Instead of a file: asked for the bearer token before each request; may throw {@link NoAnswer}. */
  bearer?: (() => Promise<string>) | undefined;
  clock: Clock;
}

/** Answers of the coordinator are a few hundred bytes; what is larger comes from somebody else. */
const largestAnswer = 1024 * 1024;

/** One word that a header can hold, or nothing: an empty file is one that is being written. */
export const bearerPattern = /^[!-~]*$/;

/** The content of a file that others replace now and then; of a pipe, what came out of it once. */
const follow = (file: string | undefined, what: string): (() => string | undefined) => {
  let known: { version: string; text: string } | undefined;
  return () => {
    if (file === undefined) return undefined;
    try {
      const found = fs.statSync(file);
      const version = found.isFIFO() ? "pipe" : `${found.mtimeMs}/${found.ino}/${found.size}`;
      if (known?.version !== version) known = { version, text: fs.readFileSync(file, "utf8").trim() };
    } catch (error) {
      const why = messageOf(error);
      throw new NoAnswer(`cannot read the ${what} ${file}: ${why}`, { cause: error });
    }
    return known.text;
  };
};

export const makeHttpClient = (options: HttpClientOptions): HttpClient => {
  const { server, caFile, bearerFile, clock, dial } = options;
  const readBearer = options.bearer ?? follow(bearerFile, "token file");
  const readCa = options.ca === undefined ? follow(caFile, "CA file") : () => options.ca;
  const base = new URL(server);
  if (base.protocol !== "https:") throw new Error(`${server} is no https:// address`);
  let agent: { ca: string | undefined; pool: Agent } | undefined;

  /** One pool per CA: connections made under an old one are given up with it. */
  const poolFor = (ca: string | undefined): Agent => {
    if (agent && agent.ca === ca) return agent.pool;
    const old = agent?.pool;
    agent = {
      ca,
      // Without a limit on what is under way: a renewal must not queue behind those that wait for other resources.
      pool: new Agent({
        keepAlive: true,
        maxFreeSockets: 8,
        minVersion: "TLSv1.2",
        ca: ca || machineAuthorities(),
      }),
    };
    if (dial !== undefined)
      agent.pool.createConnection = (given, callback) => {
        const connected = callback as (error: Error | null, socket?: Duplex) => void;
        dial().then((socket) => connected(null, connect({ ...(given as object), socket })), connected);
        return undefined;
      };
    old?.destroy();
    return agent.pool;
  };

  const send = async (given: JsonRequest, signal?: AbortSignal): Promise<JsonAnswer> => {
    const ca = readCa();
    const bearer = await readBearer();
    if (bearer !== undefined && !bearerPattern.test(bearer))
      throw new NoAnswer(`${bearerFile ?? "what names the caller"} holds no bearer token`);
    const body = given.body === undefined ? undefined : JSON.stringify(given.body);
    const pool = poolFor(ca);
    if (given.anew) dropIdle(pool);
    const options: RequestOptions = {
      agent: pool,
      method: given.method,
      host: base.hostname.replace(/^\[|\]$/g, ""),
      port: base.port || 443,
      path: `${base.pathname.replace(/\/$/, "")}${given.path}`,
      headers: {
        accept: "application/json",
        ...(body === undefined
          ? {}
          : { "content-type": "application/json", "content-length": Buffer.byteLength(body) }),
        ...(bearer ? { authorization: `Bearer ${bearer}` } : {}),
        ...given.headers,
      },
    };
    try {
      return await exchange(options, body, given.timeoutMs, clock, signal);
    } catch (error) {
      if (!signal?.aborted) dropIdle(pool);
      throw error;
    }
  };

  return { send, close: () => agent?.pool.destroy() };
};

/** Where one connection was dead, those that lie idle beside it are not tried one after the other. */
const dropIdle = (pool: Agent): void => {
  for (const sockets of Object.values(pool.freeSockets)) for (const socket of sockets ?? []) socket.destroy();
};

const exchange = (
  options: RequestOptions,
  body: string | undefined,
  timeoutMs: number,
  clock: Clock,
  signal: AbortSignal | undefined,
): Promise<JsonAnswer> => {
  const { promise, resolve, reject } = Promise.withResolvers<JsonAnswer>();
  if (signal?.aborted)
    return Promise.reject(new NoAnswer("aborted before it was sent", { cause: signal.reason }));
  const where = `${options.host}:${options.port}`;
  const request = httpsRequest(options);
  const fail = (message: string, cause?: unknown): void => {
    reject(new NoAnswer(`${where}: ${message}`, { cause }));
    request.destroy();
  };
  const cancelTimer = clock.timer(timeoutMs, () => fail(`no answer within ${timeoutMs} ms`));
  const abort = (): void => fail("aborted", signal?.reason);
  signal?.addEventListener("abort", abort, { once: true });
  const finish = (): void => {
    cancelTimer();
    signal?.removeEventListener("abort", abort);
  };

  request.on("error", (error) => fail(error.message, error));
  request.on("response", (response) => {
    let text = "";
    response.setEncoding("utf8");
    response.on("data", (part: string) => {
      text += part;
      if (text.length > largestAnswer) fail(`the answer is longer than ${largestAnswer} characters`);
    });
    response.on("aborted", () => fail("the answer broke off"));
    response.on("error", (error) => fail(error.message, error));
    response.on("end", () => {
      if (!response.complete) return fail("the answer broke off");
      try {
        const headers: Record<string, string> = {};
        for (const [name, value] of Object.entries(response.headers))
          headers[name] = Array.isArray(value) ? value.join(", ") : (value ?? "");
        resolve({ status: response.statusCode ?? 0, headers, body: text ? JSON.parse(text) : undefined });
      } catch (error) {
        fail(`status ${response.statusCode} with a body that is no JSON: is this the coordinator?`, error);
      }
    });
  });
  request.end(body);
  return promise.finally(finish);
};
