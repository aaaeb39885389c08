/** Names of Fenceline's cluster objects, labels, annotations, conditions and events. */
import { createHash } from "node:crypto";
import type { Guarantee } from "../core/resource.ts";

export const group = "fenceline.dev";
export const version = "v1alpha1";
export const apiVersion = `${group}/${version}`;

/** Audience of the bearer tokens that the coordinator accepts. */
export const audience = "fenceline";

/** Custom RBAC verbs on `fencedresources.fenceline.dev`, checked by SubjectAccessReviews and admission policies. */
export type Verb = "acquire" | "create-task" | "force" | "reconcile";

/** Default namespace of the controller. */
export const systemNamespace = "fenceline-system";
/** Default ServiceAccount of the controller and coordinator. */
export const systemAccount = "fenceline-controller";
/** Default Service of the coordinator and webhook. */
export const systemService = "fenceline";
/** Default Service of the gateway. */
export const gatewayService = "fenceline-gateway";

/** The leader election Lease in the system namespace. It cannot collide with a resource's Lease name. */
export const leaderLease = "controller.fenceline.dev";

/** On the leader election Lease: the `renewTime` of the last write by a replica that was recovering from an outage. */
export const recoveringAnnotation = "fenceline.dev/recovering";

/** Labels a Lease with its resource's {@link resourceLabelValue}. Only Fenceline may set or remove it. */
export const resourceLabel = "fenceline.dev/resource";

/** Set only on the Leases of keys, to the same value as {@link resourceLabel}. */
export const keyOfLabel = "fenceline.dev/key-of";

/** Set only on heartbeat Leases, to the same value as {@link resourceLabel}. They also have {@link keyOfLabel}. */
export const heartbeatOfLabel = "fenceline.dev/heartbeat-of";

/** Labels the Lease of a bound key with the UID of its heartbeat. */
export const boundToLabel = "fenceline.dev/bound-to";

/** Protocol state stored in a Lease, as separate annotations so that admission policies and operators can read it. */
export const leaseAnnotations = {
  /** Full name of the resource, which the label may truncate. */
  resource: "fenceline.dev/resource",
  /** The key, percent-encoded. Absent from the resource's own Lease. */
  key: "fenceline.dev/key",
  /** Highest token granted by this Lease. */
  token: "fenceline.dev/token",
  /** End of the reserved token range. Higher tokens need a new reservation from the sequence. */
  ceiling: "fenceline.dev/token-ceiling",
  /** The Lease's uid when token and ceiling were written. They are invalid under any other uid. */
  reservedRangeUid: "fenceline.dev/credit-uid",
  /** The last ended attempts, each with its reason. */
  ended: "fenceline.dev/ended",
  /** `unclean` after a forced release. */
  loss: "fenceline.dev/loss",
  /** Hash of the boundary that was guarded and advanced for this Lease. */
  boundary: "fenceline.dev/boundary",
  /** The database server that was opened last, and its predecessors. */
  servers: "fenceline.dev/servers",
  /** Version of this layout. */
  format: "fenceline.dev/format",
  /** Pod of the holder. */
  holderPod: "fenceline.dev/holder-pod",
  /** Display name supplied by the holder. */
  holderLabel: "fenceline.dev/holder-label",
  /** Who force-released the Lease, and why. Cleared by the next grant. */
  forced: "fenceline.dev/forced",
  /** The heartbeat that renews this key, and the key's real duration. */
  heartbeat: "fenceline.dev/heartbeat",
} as const;

/** Must equal a FencedSequence's `spec.resource`, or a CRD's name, before admission allows its deletion. */
export const confirmDelete = "fenceline.dev/confirm-delete";

/** On a FencedResource: permits the return to a former primary. The condition `FormerPrimary` gives the value. */
export const confirmPrimary = "fenceline.dev/confirm-primary";

/** On a FencedResource: the codes of accepted `fenceline doctor` findings. */
export const acceptAnnotation = "fenceline.dev/accept";

/** Whether an object's {@link acceptAnnotation} lists this code. */
export const acceptsWarning = (
  metadata: { annotations?: Record<string, string> | undefined } | undefined,
  code: string | undefined,
): boolean => (metadata?.annotations?.[acceptAnnotation] ?? "").split(/[\s,]+/).some((one) => one === code);

const hash = (text: string): string => createHash("sha256").update(text).digest("hex");

/** Length of the hash suffix of a truncated name: 160 bits in hexadecimal. */
const hashDigits = 40;

/**
 * Returns `prefix + name` if it is shorter than `limit`. Otherwise returns exactly `limit` characters ending in a hash.
 * The lengths differ, so truncated and untruncated names cannot collide.
 */
const fitName = (prefix: string, name: string, limit: number): string => {
  if (prefix.length + name.length < limit) return prefix + name;
  const head = name.slice(0, limit - prefix.length - hashDigits - 1);
  // A DNS label must not end in a dot or a dash.
  const clean = head.replace(/[.-]+$/, (end) => "x".repeat(end.length));
  return `${prefix}${clean}-${hash(name).slice(0, hashDigits)}`;
};

/** Name of the Lease of a resource, in the resource's namespace: `fenceline-<name>`, hashed from 243 characters on. */
export const leaseName = (name: string): string => fitName("fenceline-", name, 253);

/** Name of the Lease of one key. Its prefix differs from that of every {@link leaseName}. */
export const keyLeaseName = (name: string, key: string): string =>
  `fenceline.key-${hash(`${name}/${key}`).slice(0, hashDigits)}`;

/** Name of the heartbeat Lease that one identity uses under `id` for the keys of a resource. */
export const heartbeatLeaseName = (name: string, identity: string, id: string): string =>
  `fenceline.heartbeat-${hash(`${name}/${identity}/${id}`).slice(0, hashDigits)}`;

/** Value of {@link resourceLabel}: the resource's name, hashed from 63 characters on. */
export const resourceLabelValue = (name: string): string => fitName("", name, 63);

/** Name of the cluster-scoped FencedSequence of `namespace/name`. */
export const sequenceName = (resource: `${string}/${string}`): string => hash(resource);

/** A short user-facing explanation of each guarantee. */
export const guaranteeMeaning: Readonly<Record<Guarantee, string>> = {
  Fenced: "stale writes are rejected at the boundary",
  Transactional: "transactions with a stale token are rejected, writes without a token are not",
  Idempotent: "each effect happens once per key",
  Advisory: "reduces overlap, does not exclude it",
};

export const conditionTypes = ["Ready", "LeaseBound", "BoundaryGuarded", "TokensConsistent"] as const;
export type ConditionType = (typeof conditionTypes)[number];

/** Present only while true: at least one side effect has an unknown outcome. */
export const reconciliationCondition = { type: "NeedsReconciliation", reason: "EffectUnknown" } as const;

/** Present only while another database session blocks a worker of a held resource. */
export const blockedCondition = { type: "WorkerBlocked", reason: "DatabaseLock" } as const;

/** Present only while consecutive grants have ended without presenting their token to the boundary. */
export const evidenceCondition = { type: "TokenNotPresented", reason: "ConsecutiveGrants" } as const;

/** Every condition type that Fenceline writes to a FencedResource. */
export const ownConditionTypes = [
  ...conditionTypes,
  reconciliationCondition.type,
  blockedCondition.type,
  evidenceCondition.type,
] as const;

/** The reasons of each condition. The first in each list applies when it is `True`. */
export const conditionReasons = {
  Ready: [
    "Ready",
    "Suspended",
    "InvalidSpec",
    "FieldsLost",
    "LeaseNotBound",
    "BoundaryNotGuarded",
    "TokensNotConsistent",
  ],
  LeaseBound: ["Bound", "LeaseMissing", "ForeignLease", "NewerFormat", "LeaseRefused"],
  BoundaryGuarded: [
    "Guarded",
    "NoBoundary",
    "BoundaryNotSupported",
    "BoundaryNotInstalled",
    "BoundaryUnreachable",
    "BoundaryClosed",
    "FormerPrimary",
    "BoundaryOpen",
    "AdvanceDenied",
    "SecretForbidden",
    "SecretMissing",
    "SecretInvalid",
    "LoginForbidden",
    "IssuerMismatch",
    "FieldsLost",
  ],
  TokensConsistent: [
    "Consistent",
    "TokenRegression",
    "ImplausibleMark",
    "SequenceMissing",
    "SequenceCopied",
    "SequenceSealed",
    "StoreChanging",
    "TokensExhausted",
    "IssuerMismatch",
    "StoreNotSupported",
    "StoreUnavailable",
  ],
} as const satisfies Record<ConditionType, readonly string[]>;
export type ConditionReason<T extends ConditionType = ConditionType> = (typeof conditionReasons)[T][number];

/** FencedTask conditions. The first two match a Job's, for `kubectl wait`, and the last two are those of kstatus. */
export const taskConditionTypes = [
  "Complete",
  "Failed",
  "NeedsReconciliation",
  "Reconciling",
  "Stalled",
] as const;

/** Marks a pod, a Job or their template as an attempt of the named FencedTask in the same namespace. */
export const taskLabel = "fenceline.dev/task";

/** On the Job of an attempt: a hash of the `spec.jobTemplate` that it was created from. */
export const templateHashAnnotation = "fenceline.dev/template-hash";

/** Set by the API server for each pod of a Job. */
export const jobNameLabel = "batch.kubernetes.io/job-name";

/** The type of each event on a FencedResource or FencedTask, by reason. */
export const eventTypes = {
  TokenGranted: "Normal",
  LeaseReleased: "Normal",
  LeaseExpired: "Warning",
  LeaseForced: "Warning",
  OwnershipTransferred: "Normal",
  StaleWriteRejected: "Warning",
  SessionTerminated: "Warning",
  WorkerBlocked: "Warning",
  TokenNotPresented: "Warning",
  BoundaryAdvanced: "Normal",
  BoundaryClosed: "Warning",
  BoundaryReopened: "Normal",
  BoundaryUnreachable: "Warning",
  TokenFloorRaised: "Warning",
  GuaranteeChanged: "Normal",
  Waiting: "Normal",
  InjectionRefused: "Warning",
  ActiveLabelFailed: "Warning",
  SecretRestored: "Warning",
  EffectUnknown: "Warning",
  EffectReconciled: "Normal",
  NeedsReconciliation: "Warning",
  Reconciled: "Normal",
  AttemptStarted: "Normal",
  AttemptMoved: "Normal",
  AttemptFailed: "Warning",
  StaleAttemptRefused: "Warning",
  TaskSucceeded: "Normal",
  TaskFailed: "Warning",
  TaskRetried: "Normal",
  JobRefused: "Warning",
  PodMissing: "Warning",
  PodNotRunning: "Warning",
  ResourceMissing: "Warning",
  ResourceNotReady: "Warning",
  KeyMismatch: "Warning",
  AccessDenied: "Warning",
  AgentBlocked: "Warning",
  WaitingForLease: "Normal",
  JobSuspended: "Normal",
  InterruptedExit: "Warning",
  TaskRestored: "Warning",
  FieldsLost: "Warning",
  EffectOnItsWay: "Normal",
} as const satisfies Record<string, "Normal" | "Warning">;
export type EventReason = keyof typeof eventTypes;
