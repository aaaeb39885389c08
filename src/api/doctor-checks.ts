/**
 * The checks of `fenceline doctor`. Conditions, events, alerts and reference pages take their codes from this list. A
 * code never changes its meaning.
 */
import type {
  blockedCondition,
  ConditionType,
  EventReason,
  evidenceCondition,
  reconciliationCondition,
  taskConditionTypes,
} from "./names.ts";

type AnyCondition =
  | ConditionType
  | typeof blockedCondition.type
  | typeof evidenceCondition.type
  | typeof reconciliationCondition.type
  | (typeof taskConditionTypes)[number];

interface CheckText {
  group: string;
  /** Describes the healthy state. */
  title: string;
  /** The data that the check reads. */
  reads: string;
  /** Conditions whose message starts with this code while they report a problem. */
  conditions?: readonly AnyCondition[];
  /** Events whose message starts with this code. */
  events?: readonly EventReason[];
  /** When the check runs: with `--pre`, always, with `--as`, or with `--database-url-file`. Default: without `--pre`. */
  when?: "before" | "always" | "worker" | "database";
}

export const checks = {
  FL001: {
    group: "Cluster",
    title: "the API server is reachable and its version is supported",
    reads: "`/version`",
    when: "always",
  },
  FL002: {
    group: "Cluster",
    title: "you have permission to install Fenceline",
    reads: "your own permissions",
    when: "before",
  },
  FL003: {
    group: "Cluster",
    title: "the clocks of nodes, coordinators and this machine agree with the API server's",
    reads: "Lease timestamps",
    when: "always",
  },
  FL004: {
    group: "Installation",
    title: "the CRDs are installed and have every field of this version",
    reads: "CustomResourceDefinitions",
  },
  FL005: {
    group: "Installation",
    title: "the admission policies are enforced and match this version",
    reads: "ValidatingAdmissionPolicies and their bindings",
  },
  FL006: {
    group: "Installation",
    title: "the controller has the required permissions",
    reads: "SubjectAccessReviews for its service account",
  },
  FL007: {
    group: "Installation",
    title: "a controller replica is ready for each IP family of its Service",
    reads: "Service and EndpointSlices",
  },
  FL008: {
    group: "Installation",
    title: "the webhook is registered, and the API server trusts its certificate",
    reads: "the webhook's configuration, certificates in the Secret `fenceline-tls`",
  },
  FL009: {
    group: "Installation",
    title: "the worker may acquire resources in its namespace",
    reads: "SubjectAccessReviews for that service account",
    when: "worker",
  },
  FL010: {
    group: "Resources",
    title: "no resource is suspended or has an invalid spec",
    reads: "FencedResources",
    conditions: ["Ready"],
  },
  FL011: {
    group: "Resources",
    title: "no free resource has waiters",
    reads: "FencedResources and their Leases",
  },
  FL012: {
    group: "Resources",
    title: "every resource has a Lease written only by Fenceline",
    reads: "labels and managed fields of Leases",
    conditions: ["LeaseBound"],
  },
  FL013: {
    group: "Resources",
    title: "every token sequence exists and is not a restored copy",
    reads: "FencedSequences",
    conditions: ["TokensConsistent"],
  },
  FL014: {
    group: "Resources",
    title: "no side effect or task needs an operator",
    reads: "FencedResources and FencedTasks",
    conditions: ["NeedsReconciliation", "Complete"],
    events: [
      "NeedsReconciliation",
      "JobRefused",
      "PodMissing",
      "PodNotRunning",
      "ResourceMissing",
      "ResourceNotReady",
      "KeyMismatch",
      "AccessDenied",
      "AgentBlocked",
      "BoundaryUnreachable",
      "EffectOnItsWay",
    ],
  },
  FL015: {
    group: "Installation",
    title: "the API server reaches the webhook and admits injected pods",
    reads: "a dry-run pod creation (`--dry-run=server`), in each namespace with resources",
  },
  FL016: {
    group: "Resources",
    title: "workers may write to guarded tables and present a token",
    reads: "privileges of database roles",
    when: "database",
  },
  FL017: {
    group: "Installation",
    title: "the installation and the CLI have the same minor version",
    reads: "labels of the Service",
  },
  FL018: {
    group: "Resources",
    title: "every configured boundary rejects stale writes",
    reads: "FencedResources",
    conditions: ["BoundaryGuarded"],
    events: ["BoundaryClosed"],
  },
  FL019: {
    group: "Resources",
    title: "no previous holder is still writing",
    reads: "when boundaries last rejected a stale write",
    events: ["StaleWriteRejected"],
  },
  FL020: {
    group: "Resources",
    title: "every pod that holds a resource can run its application",
    reads: "FencedResources and injected pods",
  },
  FL021: {
    group: "Resources",
    title: "every S3 resource has a prefix of its own",
    reads: "FencedResources",
  },
  FL022: {
    group: "Resources",
    title: "every object store is reached over TLS or on loopback",
    reads: "FencedResources",
  },
  FL023: {
    group: "Installation",
    title: "every guarded Kubernetes object is listed by its resource",
    reads: "labels of the kinds in the chart value `guardedKinds`",
  },
  FL024: {
    group: "Installation",
    title: "the worker can send tokens to guarded Kubernetes objects, and cannot scale them",
    reads: "SubjectAccessReviews for that service account",
    when: "worker",
  },
  FL025: {
    group: "Installation",
    title: "the controller and gateway pods run the build that matches the chart and the CRDs",
    reads: "`fenceline_build_info` of each pod (`pods/proxy`), annotations of the Service and the CRDs",
  },
  FL026: {
    group: "Resources",
    title: "no resource or task has lost a spec field, or has an unknown one",
    reads: "specs and managed fields of FencedResources and FencedTasks",
    events: ["FieldsLost"],
  },
  FL027: {
    group: "Resources",
    title: "no database session blocks a worker",
    reads: "FencedResources",
    conditions: ["WorkerBlocked"],
    events: ["WorkerBlocked"],
  },
  FL028: {
    group: "Resources",
    title: "no three consecutive grants have ended without presenting their token",
    reads: "FencedResources",
    conditions: ["TokenNotPresented"],
    events: ["TokenNotPresented"],
  },
  FL029: {
    group: "Installation",
    title: "the active label is maintained on the pods that request it",
    reads: "pods, FencedResources, the policy `own-pods`, access reviews",
    events: ["ActiveLabelFailed"],
  },
  FL030: {
    group: "Resources",
    title: "every opted-in workload can create its pods",
    reads: "`FailedCreate` events, and their Jobs, ReplicaSets, StatefulSets and DaemonSets",
  },
  FL031: {
    group: "Resources",
    title: "every waiting pod names resources that exist and that it may acquire",
    reads: "injected pods, SubjectAccessReviews for their service accounts",
  },
  FL032: {
    group: "Resources",
    title: "no guard creates MultiXacts",
    reads: "the guard's version and settings, default isolation levels",
    when: "database",
  },
  FL033: {
    group: "Resources",
    title: "the controller's connections cannot fill the database server",
    reads: "`max_connections`, the login roles in `fenceline_issuer`, the controller's Deployment",
    when: "database",
  },
} as const satisfies Record<`FL${string}`, CheckText>;

export type CheckCode = keyof typeof checks;
export const checkList = Object.entries(checks) as [CheckCode, CheckText][];

const indexCodes = (
  names: (check: CheckText) => readonly string[] | undefined,
): ReadonlyMap<string, CheckCode> =>
  new Map(checkList.flatMap(([code, check]) => (names(check) ?? []).map((name) => [name, code])));
const byCondition = indexCodes(({ conditions }) => conditions);
const byEvent = indexCodes(({ events }) => events);

export const findConditionCode = (type: string): CheckCode | undefined => byCondition.get(type);
/** `BoundaryUnreachable` occurs on both tasks and resources, and takes the code of that object's condition. */
export const findEventCode = (reason: EventReason, kind: string): CheckCode | undefined =>
  reason === "BoundaryUnreachable" && kind === "FencedResource"
    ? findConditionCode("BoundaryGuarded")
    : byEvent.get(reason);

/** The code is a prefix because some messages end with a command that users copy. */
export const withCode = (code: CheckCode | undefined, message: string): string =>
  code === undefined ? message : `[${code}] ${message}`;

/** Inverse of {@link withCode}. Messages from older controllers have no code. */
export const splitCode = (text: string): { code: string | undefined; message: string } => {
  const [, code, message = text] = /^\[(FL\d{3})\] ([^]*)$/.exec(text) ?? [];
  return { code, message };
};
