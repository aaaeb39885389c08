/** The prefix keeps `kubectl apply` away from the application's own objects. */
export const objectName = (resourceName: string, purpose: "issuer" | "worker"): string =>
  `fenceline-${resourceName}-${purpose}`;
