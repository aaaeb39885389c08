// Use the default export: on older Node versions, a missing named import would fail before the version check runs.
import tls from "node:tls";

/** The system's CA certificates as PEM, or Node's bundled ones if the container has none. */
export const systemCaCertificates = (): string[] => {
  const system = tls.getCACertificates("system");
  return system.length > 0 ? system : [...tls.rootCertificates];
};
