/** Names and formats that the Kubernetes boundary shares with its admission policies and the CLI. */
import { group, resourceLabelValue } from "./names.ts";

/** Labels of a guarded object. Annotations would not work, because `kubectl rollout undo` restores old ones. */
export const guardLabels = {
  /** The {@link resourceLabelValue} of the FencedResource, which is in the object's namespace. */
  resource: `${group}/guarded-by`,
  /** The high-water mark, as `v1.TOKEN.ATTEMPT_HASH`. */
  mark: `${group}/mark`,
  /** The labels count only on the object with this uid. Backups and controllers copy labels to other objects. */
  uid: `${group}/guarded-uid`,
} as const;

/** Records the removal of a guard as `USER: REASON`, and prevents Fenceline from guarding the object again. */
export const unguardedAnnotation = `${group}/unguarded`;

/** The impersonation extra that carries fencing tokens. */
export const tokenExtra = `${group}/token`;

/** The ClusterRole that allows sending {@link tokenExtra}. */
export const tokenSenderRole = "fenceline-token-sender";

/** A value of {@link tokenExtra} for the resource `namespace/name`. */
export const formatTokenExtra = (resource: string, token: bigint): string => {
  const [namespace, name = ""] = resource.split("/");
  return `${namespace}/${resourceLabelValue(name)}:${token}`;
};

/** The codes with which the policy's messages begin. */
export const objectDenials = { stale: "stale_fencing_token", missing: "missing_fencing_token" } as const;

/** Short names of the policy that compares tokens and of the policy that lists the chart's `guardedKinds`. */
export const objectPolicyNames = { guard: "guarded-objects", ownMarks: "own-marks" } as const;
