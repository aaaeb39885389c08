import { readFile } from "node:fs/promises";
import { createSecureContext } from "node:tls";
import type { Clock } from "../clock.ts";
import type { Logger } from "../logger.ts";
import { messageOf } from "../../core/message.ts";

export interface KeyPair {
  cert: Buffer;
  key: Buffer;
}

/** The source of a serving certificate and its reload interval. */
export interface CertificateSource {
  /** Identifies the certificate and key in messages. */
  name: string;
  pollMs: number;
  /** Rejects with a one-line error that names the unreadable source. */
  read(): Promise<KeyPair>;
}

const readMounted = async (file: string): Promise<Buffer> => {
  try {
    return await readFile(file);
  } catch (error) {
    throw new Error(`cannot read ${file}: ${messageOf(error)}: mount the certificate there`, {
      cause: error,
    });
  }
};

/** Polls file contents, so that symlink swaps and unchanged modification times cannot hide a rotation. */
export const certificateFiles = (certFile: string, keyFile: string): CertificateSource => ({
  name: `${certFile} and ${keyFile}`,
  pollMs: 5000,
  async read() {
    const [cert, key] = await Promise.all([readMounted(certFile), readMounted(keyFile)]);
    return { cert, key };
  },
});

/** Reads a certificate and key. Throws an error that names the source if they are invalid or do not match. */
export const readKeyPair = async (source: CertificateSource): Promise<KeyPair> => {
  const pair = await source.read();
  try {
    createSecureContext(pair);
  } catch (error) {
    throw new Error(`${source.name} are not a matching certificate and key: ${messageOf(error)}`, {
      cause: error,
    });
  }
  return pair;
};

/**
 * Calls `use` with each new key pair until the signal is aborted. An invalid pair is logged once and ignored, so the
 * current one stays in use.
 */
export const followKeyPair = async (
  source: CertificateSource,
  current: KeyPair,
  use: (pair: KeyPair) => void,
  deps: { clock: Clock; log: Logger },
  signal: AbortSignal,
): Promise<void> => {
  let inUse = current;
  let lastError: string | undefined;
  while (!signal.aborted) {
    await deps.clock.sleep(source.pollMs, signal).catch(() => {});
    if (signal.aborted) return;
    try {
      const pair = await readKeyPair(source);
      lastError = undefined;
      if (pair.cert.equals(inUse.cert) && pair.key.equals(inUse.key)) continue;
      use(pair);
      inUse = pair;
      deps.log.info({ source: source.name }, "certificate reloaded");
    } catch (error) {
      if (lastError === messageOf(error)) continue;
      lastError = messageOf(error);
      deps.log.error({ error: lastError }, "new certificate is invalid: the old one stays in use");
    }
  }
};
