/** Issues and parses X.509 certificates: ECDSA P-256, with only the extensions that TLS peers require. */
import { createPrivateKey, type webcrypto, X509Certificate as NodeCertificate } from "node:crypto";
import { isIP } from "node:net";
import { type WallTime, wallTime } from "../../core/time.ts";

/** A certificate and its private key, as PEM. */
export interface Pair {
  cert: string;
  key: string;
}

/** A certificate's validity period, with a precision of one second. */
export interface Validity {
  from: WallTime;
  until: WallTime;
}

const dateOf = (time: WallTime): Date => new Date(Number(time / 1000n));

const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };

/** Loaded lazily, because it costs 0.5 s and 20 MB and is needed only for issuing. */
const library = async () => {
  await import("reflect-metadata");
  return import("@peculiar/x509");
};
type X509Library = Awaited<ReturnType<typeof library>>;

const pairOf = async (
  x509: X509Library,
  certificate: { toString(format: "pem"): string },
  key: webcrypto.CryptoKey,
): Promise<Pair> => ({
  cert: `${certificate.toString("pem")}\n`,
  key: `${x509.PemConverter.encode(await crypto.subtle.exportKey("pkcs8", key), "PRIVATE KEY")}\n`,
});

const newKeys = () => crypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);

/** Issues a self-signed CA. `name` must differ from earlier CAs, because certificates refer to their issuer by name. */
export const issueAuthority = async (name: string, { from, until }: Validity): Promise<Pair> => {
  const x509 = await library();
  const keys = await newKeys();
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    name: `CN=${name}`,
    keys,
    notBefore: dateOf(from),
    notAfter: dateOf(until),
    signingAlgorithm: algorithm,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return pairOf(x509, certificate, keys.privateKey);
};

/** Issues a serving certificate for these DNS names and IP addresses. */
export const signServing = async (
  authority: Pair,
  names: readonly string[],
  { from, until }: Validity,
): Promise<Pair> => {
  const x509 = await library();
  const issuer = new x509.X509Certificate(authority.cert);
  const signingKey = await crypto.subtle.importKey(
    "pkcs8",
    x509.PemConverter.decodeFirst(authority.key),
    algorithm,
    false,
    ["sign"],
  );
  const keys = await newKeys();
  const certificate = await x509.X509CertificateGenerator.create({
    subject: "CN=fenceline",
    issuer: issuer.subject,
    notBefore: dateOf(from),
    notAfter: dateOf(until),
    publicKey: keys.publicKey,
    signingKey,
    signingAlgorithm: algorithm,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]),
      new x509.SubjectAlternativeNameExtension(
        names.map((value) => ({ type: isIP(value) === 0 ? "dns" : "ip", value })),
      ),
      await x509.AuthorityKeyIdentifierExtension.create(issuer),
    ],
  });
  return pairOf(x509, certificate, keys.privateKey);
};

/** A well-formed PKCS #10 request, as PEM, whose private key is discarded. */
export const createUnusableSigningRequest = async (): Promise<string> => {
  const x509 = await library();
  const request = await x509.Pkcs10CertificateRequestGenerator.create({
    name: "CN=fenceline-operator",
    keys: await newKeys(),
    signingAlgorithm: algorithm,
  });
  return request.toString("pem");
};

/** A parsed certificate. */
export interface Certificate extends Validity {
  subject: string;
  names: readonly string[];
  /** Whether the certificate is valid for this DNS name or IP address, in any notation. */
  isFor(name: string): boolean;
  /** Whether the given CA, as PEM, signed the certificate. */
  signedBy(authority: string): boolean;
}

const microseconds = (date: Date): WallTime => wallTime(BigInt(date.getTime()) * 1000n);

export const readCertificate = (pem: string): Certificate | undefined => {
  try {
    const read = new NodeCertificate(pem);
    return {
      subject: read.subject,
      from: microseconds(read.validFromDate),
      until: microseconds(read.validToDate),
      names: (read.subjectAltName ?? "")
        .split(", ")
        .map((name) => name.replace(/^(DNS|IP Address):/, ""))
        .filter((name) => name !== ""),
      isFor: (name) =>
        (isIP(name) === 0
          ? read.checkHost(name, { subject: "never", wildcards: false })
          : read.checkIP(name)) !== undefined,
      signedBy: (authority) => {
        try {
          return read.verify(new NodeCertificate(authority).publicKey);
        } catch {
          return false;
        }
      },
    };
  } catch {
    return undefined;
  }
};

/** Whether the certificate and private key are valid and match. */
export const isMatchingPair = ({ cert, key }: Pair): boolean => {
  try {
    return new NodeCertificate(cert).checkPrivateKey(createPrivateKey(key));
  } catch {
    return false;
  }
};

/** The certificates of a bundle, each as PEM. */
export const splitBundle = (pem: string): string[] =>
  (pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []).map((one) => `${one}\n`);
