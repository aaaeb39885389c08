/** Pooled HTTPS connections to a Fenceline server, with a CA and bearer token that may rotate. */
import { Agent } from "node:https";
import type { Duplex } from "node:stream";
import { connect } from "node:tls";
import { messageOf } from "../../core/message.ts";
import { fs } from "../builtin.ts";
import { machineAuthorities } from "../tls/authorities.ts";

/** No whole answer: the request may or may not have been done. */
export class NoAnswer extends Error {
  override readonly name = "NoAnswer";
}

export interface Destination {
  /** `https://host:port`. */
  server: string;
  /** Opens a tunnel to the server, such as a port-forward. */
  dial?: (() => Promise<Duplex>) | undefined;
  /** Closes a connection that has been idle for this long. Default: when the server closes it. */
  idleMs?: number;
}

export interface CredentialOptions {
  /** PEM certificates to trust, read again when the file changes. Default: the system's CAs. */
  caFile?: string | undefined;
  /** The same as text. */
  ca?: string | undefined;
  /** The bearer token, read again when the file changes. */
  bearerFile?: string | undefined;
  /** Instead of a file: called before each request. May throw {@link NoAnswer}. */
  bearer?: (() => Promise<string>) | undefined;
}

/** Returns the current CA and bearer token. Throws {@link NoAnswer} if they cannot be read. */
export type CredentialSource = () => Promise<{ ca: string | undefined; bearer: string | undefined }>;

export interface Connector {
  /** Returns the options of `https.request` for an encoded path and query, and the bearer token to send. */
  prepare(path: string): Promise<{
    target: { agent: Agent; host: string; port: string | number; path: string };
    bearer: string | undefined;
  }>;
  close(): void;
}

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

export const followCredentials = (options: CredentialOptions): CredentialSource => {
  const { caFile, bearerFile } = options;
  const readBearer = options.bearer ?? follow(bearerFile, "token file");
  const readCa = options.ca === undefined ? follow(caFile, "CA file") : () => options.ca;
  return async () => {
    const ca = readCa();
    const bearer = await readBearer();
    if (bearer !== undefined && !bearerPattern.test(bearer))
      throw new NoAnswer(`${bearerFile ?? "the credential"} holds no bearer token`);
    return { ca, bearer };
  };
};

export const makeConnector = (
  { server, dial, idleMs }: Destination,
  credentials: CredentialSource,
): Connector => {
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
        timeout: idleMs,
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

  return {
    async prepare(path) {
      const { ca, bearer } = await credentials();
      const target = {
        agent: poolFor(ca),
        host: base.hostname.replace(/^\[|\]$/g, ""),
        port: base.port || 443,
        path: `${base.pathname.replace(/\/$/, "")}${path}`,
      };
      return { target, bearer };
    },
    close: () => agent?.pool.destroy(),
  };
};
