/**
 * The target labels that identify an installation in a shared Prometheus, as in the Kubernetes monitoring mixins. Either
 * may be absent.
 */
export const installationLabels = ["cluster", "namespace"] as const;
