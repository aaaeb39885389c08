/**
 * Decides when certificates are renewed and which CA signs them.
 *
 * | CA | role | transition |
 * | --- | --- | --- |
 * | next | trusted, does not sign | promoted once it has been trusted everywhere for long enough |
 * | signing | signs the serving certificate | its successor is created at two thirds of its lifetime |
 * | retired | trusted, does not sign | removed when it expires |
 *
 * A client that trusts the bundle therefore always accepts the serving certificate, including an older one on another
 * replica. The serving certificate is renewed at two thirds of its own lifetime.
 */
import { type WallTime, wallTime } from "../core/time.ts";
import { type Certificate, type Pair, readCertificate, splitBundle } from "../runtime/tls/x509.ts";

/** Certificate lifetimes. */
export interface CertificateLifetimes {
  servingSeconds: number;
  authoritySeconds: number;
}

/** The contents of the Secret. */
export interface Keys {
  serving: Pair | undefined;
  authority: Pair | undefined;
  next: Pair | undefined;
  /** The PEM bundle of all trusted CAs. */
  trusted: string;
}

export type RotationStep =
  | { step: "nothing" }
  /** No CA can sign: create one and use it immediately. */
  | { step: "found" }
  /** Create the next CA and add it to the bundle. */
  | { step: "announce" }
  /** Start signing with the next CA. */
  | { step: "promote"; authority: Pair }
  /** Sign a serving certificate. */
  | { step: "sign"; authority: Pair }
  /** Remove expired CAs from the bundle. */
  | { step: "retire" };

const seconds = (time: WallTime, more: number): WallTime =>
  wallTime(time + BigInt(Math.round(more * 1_000_000)));

/** Allowance for clients whose clocks are behind. */
export const backdateSeconds = (lifetimeSeconds: number): number =>
  Math.floor(Math.min(300, lifetimeSeconds / 20));

/** How long a new CA is trusted before it signs. Must exceed the time kubelets need to update every pod. */
const announceSeconds = ({ authoritySeconds }: CertificateLifetimes): number =>
  Math.min(86_400, authoritySeconds / 12);

const twoThirds = ({ from, until }: Certificate): WallTime => wallTime(from + ((until - from) * 2n) / 3n);

/** Interval between rotation checks. */
export const rotationCheckIntervalMs = ({ servingSeconds }: CertificateLifetimes): number =>
  Math.min(60_000, servingSeconds * 50);

/** Adds CAs to the bundle and removes expired ones. */
export const mergeBundle = (trusted: string, more: readonly (Pair | undefined)[], now: WallTime): string => {
  const all = [
    ...splitBundle(trusted),
    ...more.flatMap((pair) => (pair === undefined ? [] : splitBundle(pair.cert))),
  ];
  return [...new Set(all)].filter((pem) => (readCertificate(pem)?.until ?? now) > now).join("");
};

/** A validity period of the given number of seconds, backdated from `now`. */
export const validity = (now: WallTime, lifetimeSeconds: number): { from: WallTime; until: WallTime } => {
  const from = seconds(now, -backdateSeconds(lifetimeSeconds));
  return { from, until: seconds(from, lifetimeSeconds) };
};

/**
 * Returns the rotation step that is due. `spread` is true once the bundle is published everywhere. `names` are the
 * required subject alternative names.
 */
export const nextStep = (
  keys: Keys,
  now: WallTime,
  { lives, names, spread }: { lives: CertificateLifetimes; names: readonly string[]; spread: boolean },
): RotationStep => {
  const { authority, next, serving } = keys;
  const signing = authority && readCertificate(authority.cert);
  const nextCertificate = next && readCertificate(next.cert);
  const expired = signing === undefined || signing.until <= now;
  if (next !== undefined && nextCertificate !== undefined && nextCertificate.until > now) {
    const trustedSince = seconds(nextCertificate.from, backdateSeconds(lives.authoritySeconds));
    const maySign = spread && now >= seconds(trustedSince, announceSeconds(lives));
    if (expired || maySign) return { step: "promote", authority: next };
  }
  if (authority === undefined || expired) return { step: "found" };
  if (nextCertificate === undefined && now >= twoThirds(signing)) return { step: "announce" };
  const servingCertificate = serving && readCertificate(serving.cert);
  if (
    servingCertificate === undefined ||
    now >= twoThirds(servingCertificate) ||
    !servingCertificate.signedBy(authority.cert) ||
    !names.every((name) => servingCertificate.isFor(name))
  )
    return { step: "sign", authority };
  return mergeBundle(keys.trusted, [authority, next], now) === keys.trusted
    ? { step: "nothing" }
    : { step: "retire" };
};
