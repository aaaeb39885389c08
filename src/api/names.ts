/** Every name that Fenceline gives to something in a cluster, and every word that its status and events use. */
import { createHash } from "node:crypto";
import type { Guarantee } from "../core/resource.ts";

export const group = "fenceline.dev";
export const version = "v1alpha1";
export const apiVersion = `${group}/${version}`;

/** Audience of the bearer tokens that the coordinator accepts. */
export const audience = "fenceline";

/** Verbs of our own on `fencedresources.fenceline.dev`, asked by SubjectAccessReview and by policies. */
export type Verb = "acquire" | "force" | "reconcile";

/** Where the controller lives unless the installation says otherwise. */
export const systemNamespace = "fenceline-system";
/** The service account of controller and coordinator unless the installation says otherwise. */
export const systemAccount = "fenceline-controller";
/** The Service of coordinator and webhook unless the installation says otherwise. */
export const systemService = "fenceline";
/** That of the gateway. */
export const gatewayService = "fenceline-gateway";

/** The leader-election Lease in the system namespace: no resource's Lease can be called like this. */
export const leaderLease = "controller.fenceline.dev";

/** On Leases: which resource this one belongs to. Carries {@link resourceLabelValue}; only we may set or remove it. */
export const resourceLabel = "fenceline.dev/resource";

/** What the protocol keeps in a Lease. Flat, so that admission rules and people can read it. */
export const leaseAnnotations = {
  /** Full name of the resource, also where the label had to be shortened. */
  resource: "fenceline.dev/resource",
  /** Highest token granted by this Lease. */
  token: "fenceline.dev/token",
  /** Last token that may be spent without asking the sequence. */
  ceiling: "fenceline.dev/token-ceiling",
  /** The Lease's own uid when token and ceiling were written; they count under no other. */
  creditUid: "fenceline.dev/credit-uid",
  /** The last ended attempts, each with its reason. */
  ended: "fenceline.dev/ended",
  /** `unclean` after a forced release. */
  loss: "fenceline.dev/loss",
  /** Hash of the boundary that was guarded and advanced for this Lease. */
  boundary: "fenceline.dev/boundary",
  /** Version of this layout. */
  format: "fenceline.dev/format",
  /** Pod of the holder. */
  holderPod: "fenceline.dev/holder-pod",
  /** The holder's own words about itself. */
  holderLabel: "fenceline.dev/holder-label",
  /** Who took the Lease away by force, and why; until the next grant. */
  forced: "fenceline.dev/forced",
} as const;

/** On a FencedSequence: must repeat `spec.resource` before a DELETE is let through. */
export const confirmDelete = "fenceline.dev/confirm-delete";

/** On a FencedResource: codes of findings of `fenceline doctor` that its owner knows and accepts. */
export const acceptAnnotation = "fenceline.dev/accept";

const hash = (text: string): string => createHash("sha256").update(text).digest("hex");

/** Hexadecimal digits of the hash that stands for the cut part of a name: 160 bits. */
const hashDigits = 40;

/**
 * `prefix` and `name` in fewer than `limit` characters, or, where that is too long, in exactly `limit` with a hash at
 * the end. As no whole name is as long as a cut one, the two can never meet.
 */
const fitted = (prefix: string, name: string, limit: number): string => {
  if (prefix.length + name.length < limit) return prefix + name;
  const head = name.slice(0, limit - prefix.length - hashDigits - 1);
  // A name's part may not end in a dot or a dash.
  const clean = head.replace(/[.-]+$/, (end) => "x".repeat(end.length));
  return `${prefix}${clean}-${hash(name).slice(0, hashDigits)}`;
};

/** Name of the Lease of a resource, in the resource's namespace: `fenceline-<name>`, hashed from 243 characters on. */
export const leaseName = (name: string): string => fitted("fenceline-", name, 253);

/** Value of {@link resourceLabel}: the resource's name, hashed from 63 characters on. */
export const resourceLabelValue = (name: string): string => fitted("", name, 63);

/** Name of the cluster-scoped FencedSequence of `namespace/name`. */
export const sequenceName = (resource: `${string}/${string}`): string => hash(resource);

/** What each guarantee means, for people who read no manual. */
export const guaranteeMeaning: Readonly<Record<Guarantee, string>> = {
  Fenced: "stale writes are refused at the boundary",
  Idempotent: "each effect happens once per key",
  Advisory: "reduces overlap, does not exclude it",
};

export const conditionTypes = ["Ready", "LeaseBound", "BoundaryGuarded", "TokensConsistent"] as const;
export type ConditionType = (typeof conditionTypes)[number];

/** A condition that is there only while it is true: nobody knows what became of some effects outside. */
export const reconciliationCondition = { type: "NeedsReconciliation", reason: "EffectUnknown" } as const;

/** Why a condition stands as it stands. The first of each list is the one of `True`. */
export const conditionReasons = {
  Ready: ["Ready", "Suspended", "InvalidSpec", "LeaseNotBound", "BoundaryNotGuarded", "TokensNotConsistent"],
  LeaseBound: ["Bound", "LeaseMissing", "ForeignLease", "NewerFormat", "LeaseRefused"],
  BoundaryGuarded: [
    "Guarded",
    "NoBoundary",
    "BoundaryNotSupported",
    "BoundaryNotInstalled",
    "BoundaryUnreachable",
    "BoundaryClosed",
    "BoundaryOpen",
    "SecretForbidden",
    "SecretMissing",
    "SecretInvalid",
    "LoginForbidden",
    "IssuerMismatch",
  ],
  TokensConsistent: [
    "Consistent",
    "TokenRegression",
    "ImplausibleMark",
    "SequenceMissing",
    "SequenceCopied",
    "SequenceSealed",
    "TokensExhausted",
    "IssuerMismatch",
    "StoreNotSupported",
    "StoreUnavailable",
  ],
} as const satisfies Record<ConditionType, readonly string[]>;
export type ConditionReason<T extends ConditionType = ConditionType> = (typeof conditionReasons)[T][number];

/** Of a FencedTask; `kubectl wait --for=condition=Complete` and Argo CD know the first two from Jobs. */
export const taskConditionTypes = ["Complete", "Failed", "NeedsReconciliation"] as const;

/** On a pod, its Job, or the template of either: the FencedTask, in the same namespace, that it is an attempt at. */
export const taskLabel = "fenceline.dev/task";

/** The API server puts it on each pod of a Job. */
export const jobNameLabel = "batch.kubernetes.io/job-name";

/** Reasons of the events on a FencedResource or FencedTask, and whether an operator should look at them. */
export const eventTypes = {
  TokenGranted: "Normal",
  LeaseReleased: "Normal",
  LeaseExpired: "Warning",
  LeaseForced: "Warning",
  OwnershipTransferred: "Normal",
  StaleWriteRejected: "Warning",
  BoundaryAdvanced: "Normal",
  BoundaryClosed: "Warning",
  BoundaryReopened: "Normal",
  BoundaryUnreachable: "Warning",
  TokenFloorRaised: "Warning",
  GuaranteeChanged: "Normal",
  Waiting: "Normal",
  InjectionRefused: "Warning",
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
  InterruptedExit: "Warning",
  TaskRestored: "Warning",
  EffectOnItsWay: "Normal",
} as const satisfies Record<string, "Normal" | "Warning">;
export type EventReason = keyof typeof eventTypes;
