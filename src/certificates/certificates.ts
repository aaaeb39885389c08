/** The leader's work on certificates: keep our own authority, or follow somebody else's, and publish it to whom it concerns. */
import type { ControllerConfig } from "../api/config.ts";
import type { FencedResource } from "../api/fenced-resource.ts";
import { webhookName } from "../api/injection.ts";
import { secretKind } from "../kube/kinds.ts";
import type { KubeClient } from "../kube/types.ts";
import { type CertificateSource, certificateFiles } from "../runtime/tls/certificate.ts";
import type { RuntimeDeps } from "../runtime/deps.ts";
import { makeAuthority } from "./authority.ts";
import { checkMs } from "./rotation.ts";
import { makeTrust, type Trust } from "./trust.ts";
import { messageOf } from "../core/message.ts";

export interface Certificates {
  /** Where a server of ours finds its certificate. */
  readonly source: CertificateSource;
  /** Makes what is missing, so that a server can start. Any replica may do it. */
  prepare(): Promise<void>;
  /** A FencedResource, or a pod that opted in, is in this namespace. */
  changed(namespace: string): void;
  /** The leader's part, until `signal` is aborted. */
  run(signal: AbortSignal): Promise<void>;
}

const drainMs = 2_000;

/** A kubernetes.io/tls Secret, read again every `pollMs`. */
const certificateSecret = (
  client: KubeClient,
  ref: { namespace: string; name: string },
  pollMs: number,
): CertificateSource => ({
  name: `tls.crt and tls.key of Secret ${ref.namespace}/${ref.name}`,
  pollMs,
  async read() {
    const found = await client.get(secretKind, ref);
    const half = (key: string) => {
      const text = found.outcome === "found" ? found.object.data?.[key] : undefined;
      if (text === undefined)
        throw new Error(
          `Secret ${ref.namespace}/${ref.name} has no ${key}: make it of type kubernetes.io/tls`,
        );
      return Buffer.from(text, "base64");
    };
    return { cert: half("tls.crt"), key: half("tls.key") };
  },
});

export const makeCertificates = (
  deps: RuntimeDeps & {
    client: KubeClient;
    config: Pick<ControllerConfig, "certificate" | "namespace">;
    resources: { list(): readonly FencedResource[] };
  },
): Certificates => {
  const { client, config, resources, clock, random, log } = deps;
  const { certificate } = config;
  const secret = "secret" in certificate ? certificate.secret : undefined;
  const managed = "secret" in certificate ? certificate.managed : undefined;
  const ref = { namespace: config.namespace, name: secret ?? "" };
  const authority =
    managed === undefined
      ? undefined
      : makeAuthority({ client, ref, names: managed.names, lives: managed, clock, log });
  const pollMs = managed === undefined ? 60_000 : checkMs(managed);
  let trust: Trust | undefined;

  /** The CA bundle in a Secret that is not ours to write; undefined where it has none. */
  const foreign = async (signal: AbortSignal): Promise<string | undefined> => {
    const found = await client.get(secretKind, ref, signal);
    const text = found.outcome === "found" ? found.object.data?.["ca.crt"] : undefined;
    return text === undefined || text === "" ? undefined : Buffer.from(text, "base64").toString();
  };

  /** Those that `changed` was called with since this process started. */
  const heard = new Set<string>();
  const namespaces = (): Set<string> =>
    new Set([...heard, ...resources.list().map(({ metadata }) => metadata.namespace ?? "")]);

  return {
    source:
      "secret" in certificate
        ? certificateSecret(client, ref, pollMs)
        : certificateFiles(certificate.certFile, certificate.keyFile),
    async prepare() {
      await authority?.rotate(undefined);
    },
    changed(namespace) {
      heard.add(namespace);
      trust?.changed(namespace);
    },
    async run(signal) {
      if (secret === undefined) return;
      const webhook = managed === undefined ? undefined : webhookName;
      const published = makeTrust({ client, webhook, namespaces, clock, random, log });
      trust = published;
      let spread: string | undefined;
      let complaint: string | undefined;
      while (!signal.aborted) {
        try {
          const bundle = await (authority?.rotate(spread, signal) ?? foreign(signal));
          if (bundle !== undefined) spread = (await published.publish(bundle, signal)) ? bundle : undefined;
          complaint = undefined;
        } catch (error) {
          const text = messageOf(error);
          if (!signal.aborted && text !== complaint)
            log.error({ error: text }, "certificates not looked after");
          complaint = text;
        }
        await clock.sleep(pollMs, signal).catch(() => {});
      }
      trust = undefined;
      const bound = new AbortController();
      const cancel = clock.timer(drainMs, () => bound.abort());
      await published.drain(bound.signal);
      cancel();
    },
  };
};
