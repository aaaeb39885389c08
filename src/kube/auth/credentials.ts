/**
 * Headers and TLS material for the next request.
 *
 * Files are looked at (not read) before each request and read again when one of them changed, so that a rotated token
 * or certificate counts from the next request on. What the file says itself goes before a plugin, as with kubectl.
 */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import { machineAuthorities } from "../../runtime/tls/authorities.ts";
import type { Clock } from "../../runtime/clock.ts";
import { KubeError } from "../errors.ts";
import type { Plugin, PluginCredential } from "./plugin.ts";
import { messageOf } from "../../core/message.ts";

/** Fields as a message names them. */
export interface FieldNames {
  server: string;
  ca: string;
  serverName: string;
  certificate: string;
  key: string;
  token: string;
  user: string;
}

export type Headers = Record<string, string | string[]>;

export interface Tls {
  ca?: string | string[] | undefined;
  cert?: string | undefined;
  key?: string | undefined;
  rejectUnauthorized?: boolean | undefined;
  servername?: string | undefined;
}

export interface Credential {
  headers: Headers;
  tls: Tls;
  /** Equal for equal TLS material: a connection made with other material may not be used again. */
  tlsKey: string;
}

export interface Credentials {
  /** Throws a KubeError `bad_config`, or `unauthorized` where a plugin gives none. */
  current(): Promise<Credential>;
  /** The server did not take them: read everything again. */
  forget(): void;
  /** What is wrong with them, as far as it can be seen here; for the line that reports a 401. */
  complaint(): string;
}

/** PEM: the text itself, or the file that holds it. */
export type Pem = { text: string } | { file: string } | undefined;

export interface CredentialSource {
  /** Left out: the authorities that this machine trusts. */
  ca: Pem;
  /** Any certificate will do. */
  insecure?: boolean | null | undefined;
  serverName?: string | undefined;
  certificate?: Pem;
  key?: Pem;
  token?: string | undefined;
  /** Goes before `token` as long as it can be read. */
  tokenFile?: string | undefined;
  basic?: { username: string; password: string } | undefined;
  /** Sent with each request, whoever asks. */
  headers?: Headers;
  plugin?: Plugin | undefined;
  names: FieldNames;
  clock: Clock;
}

/** Why a file cannot be read, in words. */
export const fileTrouble = (error: unknown): string => {
  const code = error instanceof Error && "code" in error ? error.code : undefined;
  switch (code) {
    case "ENOENT":
      return "there is no such file";
    case "EACCES":
      return "this user may not read it";
    case "EISDIR":
      return "it is a folder";
    default:
      return messageOf(error);
  }
};

const bad = (message: string, cause?: unknown) => new KubeError("bad_config", message, { cause });

const read = (pem: Pem): string | undefined => {
  if (pem === undefined) return undefined;
  return "text" in pem ? pem.text : readFileSync(pem.file, "utf8");
};

export const makeCredentials = (source: CredentialSource): Credentials => {
  const { names, clock, token, tokenFile, basic } = source;
  const files: [field: string, path: string][] = (
    [
      [names.ca, source.ca],
      [names.certificate, source.certificate],
      [names.key, source.key],
    ] as const
  ).flatMap(([field, pem]) => (pem !== undefined && "file" in pem ? [[field, pem.file]] : []));
  if (tokenFile !== undefined) files.push([names.token, tokenFile]);
  const own = [token, tokenFile, basic, source.certificate].some((one) => one !== undefined);
  const plugin = own ? undefined : source.plugin;

  /** What shows that a file is another one; a mounted Secret is swapped by a symbolic link, which changes the inode. */
  const look = (): string =>
    files
      .map(([field, path]) => {
        try {
          const { ino, mtimeMs, size } = statSync(path);
          return `${ino}:${mtimeMs}:${size}`;
        } catch (error) {
          if (path === tokenFile && token !== undefined) return "none";
          throw bad(`${field} names ${path}: ${fileTrouble(error)}`, error);
        }
      })
      .join();

  const bearer = (): string | undefined => {
    if (tokenFile === undefined) return token;
    try {
      const text = readFileSync(tokenFile, "utf8").trim();
      if (text !== "") return text;
    } catch (error) {
      if (token === undefined) throw bad(`${names.token} names ${tokenFile}: ${fileTrouble(error)}`, error);
    }
    if (token === undefined) throw bad(`${names.token} names ${tokenFile}: it is empty`);
    return token;
  };

  const check = ({ ca, cert, key }: Tls) => {
    const certificate = (field: string, pem: string) => {
      try {
        return new X509Certificate(pem);
      } catch (error) {
        throw bad(`${field} holds no certificate in PEM form`, error);
      }
    };
    if (typeof ca === "string") certificate(names.ca, ca);
    if (cert === undefined && key === undefined) return;
    if (cert === undefined) throw bad(`${names.certificate} is missing: there is a client-key without it`);
    if (key === undefined) throw bad(`${names.key} is missing: there is a client-certificate without it`);
    const own = certificate(names.certificate, cert);
    try {
      if (own.checkPrivateKey(createPrivateKey(key))) return;
    } catch (error) {
      throw bad(`${names.key} holds no private key in PEM form`, error);
    }
    throw bad(`${names.key} does not belong to the certificate of client-certificate`);
  };

  const load = (given: PluginCredential | undefined): Credential => {
    const bearerToken = given?.token ?? bearer();
    const authorization =
      bearerToken !== undefined
        ? `Bearer ${bearerToken}`
        : basic && `Basic ${Buffer.from(`${basic.username}:${basic.password}`).toString("base64")}`;
    const headers = { ...source.headers, ...(authorization === undefined ? {} : { authorization }) };
    // Anything else would be taken for a second header, or refused without a word of where it came from.
    if (
      Object.values(headers)
        .flat()
        .some((value) => /[^\t\x20-\x7e]/.test(value))
    )
      throw bad(`${names.token} holds characters that no header can carry`);
    const ca = read(source.ca);
    const cert = given?.cert ?? read(source.certificate);
    const key = given?.key ?? read(source.key);
    const tls: Tls = {
      ca: ca ?? (source.insecure ? undefined : machineAuthorities()),
      cert,
      key,
      rejectUnauthorized: !source.insecure,
      servername: source.serverName,
    };
    check(tls);
    return { headers, tls, tlsKey: [ca, cert, key].map((part) => part ?? "").join("\n") };
  };

  let loaded: { seen: string; given: PluginCredential | undefined; credential: Credential } | undefined;
  return {
    async current() {
      const given = await plugin?.credential();
      const seen = look();
      if (loaded?.seen !== seen || loaded.given !== given) loaded = { seen, given, credential: load(given) };
      return loaded.credential;
    },
    forget() {
      loaded = undefined;
      plugin?.forget();
    },
    complaint() {
      try {
        const { validToDate } = new X509Certificate(read(source.certificate) ?? "");
        if (BigInt(validToDate.getTime()) * 1000n < clock.wall())
          return `${names.certificate} expired at ${validToDate.toISOString()}: get a new one`;
      } catch {
        // No certificate to speak of.
      }
      return token === undefined && tokenFile === undefined ? `check ${names.user}` : `check ${names.token}`;
    },
  };
};
