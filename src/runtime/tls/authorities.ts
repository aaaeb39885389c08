// By its default export: an older Node, which is named in one line, would stumble over a name that it has not.
import tls from "node:tls";

/** Certificates of the authorities that this machine trusts, PEM. A container without any has those that come with Node. */
export const machineAuthorities = (): string[] => {
  const system = tls.getCACertificates("system");
  return system.length > 0 ? system : [...tls.rootCertificates];
};
