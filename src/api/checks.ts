/**
 * What `fenceline doctor` looks at. Its codes are those of conditions, events, alerts and reference pages, too, all taken
 * from this list. A code never changes its meaning.
 */
import type { ConditionType, EventReason, reconciliationCondition, taskConditionTypes } from "./names.ts";

type AnyCondition = ConditionType | typeof reconciliationCondition.type | (typeof taskConditionTypes)[number];

interface CheckText {
  group: string;
  /** What is so where all is well. */
  title: string;
  /** What is read for it. */
  reads: string;
  /** Conditions whose message begins with the code, while they say that it is not so. */
  conditions?: readonly AnyCondition[];
  /** Events that begin with it. */
  events?: readonly EventReason[];
  /** With `--pre`, always, with `--as`, or with `--database-url-file`; left out: without `--pre`. */
  when?: "before" | "always" | "worker" | "database";
}

export const checks = {
  FL001: {
    group: "Cluster",
    title: "the API server answers, in a version that Fenceline runs on",
    reads: "`/version`",
    when: "always",
  },
  FL002: {
    group: "Cluster",
    title: "you may install Fenceline",
    reads: "your own rights",
    when: "before",
  },
  FL003: {
    group: "Cluster",
    title: "the clocks of nodes, coordinators and this machine agree with the API server's",
    reads: "when Leases were written, and by which clock",
    when: "always",
  },
  FL004: {
    group: "Installation",
    title: "the definitions are there, with all fields that this version knows",
    reads: "CustomResourceDefinitions",
  },
  FL005: {
    group: "Installation",
    title: "the admission policies are in force, as this version has them",
    reads: "ValidatingAdmissionPolicies and their bindings",
  },
  FL006: {
    group: "Installation",
    title: "the controller has its rights",
    reads: "SubjectAccessReviews for its service account",
  },
  FL007: {
    group: "Installation",
    title: "a replica of the controller is ready, at every kind of address that its Service has",
    reads: "Service and EndpointSlices",
  },
  FL008: {
    group: "Installation",
    title: "the webhook is there, and the API server trusts its certificate",
    reads: "the webhook's configuration, certificates in the Secret `fenceline-tls`",
  },
  FL009: {
    group: "Installation",
    title: "the worker may hold resources of its namespace",
    reads: "SubjectAccessReviews for that service account",
    when: "worker",
  },
  FL010: {
    group: "Resources",
    title: "nothing in a resource's own spec keeps others from it",
    reads: "FencedResources",
    conditions: ["Ready"],
  },
  FL011: {
    group: "Resources",
    title: "nobody waits for what is free",
    reads: "FencedResources and their Leases",
  },
  FL012: {
    group: "Resources",
    title: "every resource has its Lease, as Fenceline wrote it",
    reads: "labels and managed fields of Leases",
    conditions: ["LeaseBound"],
  },
  FL013: {
    group: "Resources",
    title: "every sequence of tokens is there, and no copy",
    reads: "FencedSequences",
    conditions: ["TokensConsistent"],
  },
  FL014: {
    group: "Resources",
    title: "no effect outside and no task waits for a person",
    reads: "FencedResources and FencedTasks",
    conditions: ["NeedsReconciliation", "Complete"],
    events: [
      "NeedsReconciliation",
      "JobRefused",
      "PodMissing",
      "PodNotRunning",
      "ResourceMissing",
      "BoundaryUnreachable",
      "EffectOnItsWay",
    ],
  },
  FL015: {
    group: "Installation",
    title: "the API server reaches the webhook, and lets pods with an agent in",
    reads: "its answer to a pod that is not kept (`--dry-run=server`), in each namespace with resources",
  },
  FL016: {
    group: "Resources",
    title: "workers may write to guarded tables, and show a token",
    reads: "rights of logins in the database",
    when: "database",
  },
  FL017: {
    group: "Installation",
    title: "installation and command are of one version, but for the patch",
    reads: "labels of the Service",
  },
  FL018: {
    group: "Resources",
    title: "every boundary that a resource names refuses stale writes",
    reads: "FencedResources",
    conditions: ["BoundaryGuarded"],
    events: ["BoundaryClosed"],
  },
  FL019: {
    group: "Resources",
    title: "no earlier holder goes on writing",
    reads: "when boundaries last refused a stale write",
    events: ["StaleWriteRejected"],
  },
  FL020: {
    group: "Resources",
    title: "every pod that holds a resource can run its application",
    reads: "FencedResources and injected pods",
  },
} as const satisfies Record<`FL${string}`, CheckText>;

export type CheckCode = keyof typeof checks;
export const checkList = Object.entries(checks) as [CheckCode, CheckText][];

const codesOf = (
  names: (check: CheckText) => readonly string[] | undefined,
): ReadonlyMap<string, CheckCode> =>
  new Map(checkList.flatMap(([code, check]) => (names(check) ?? []).map((name) => [name, code])));
const byCondition = codesOf(({ conditions }) => conditions);
const byEvent = codesOf(({ events }) => events);

export const codeOfCondition = (type: string): CheckCode | undefined => byCondition.get(type);
export const codeOfEvent = (reason: EventReason): CheckCode | undefined => byEvent.get(reason);

/** In front, for some messages end with a command that people copy. */
export const withCode = (code: CheckCode | undefined, message: string): string =>
  code === undefined ? message : `[${code}] ${message}`;

/** Undoes {@link withCode}. Controllers of before wrote no codes. */
export const splitCode = (text: string): { code: string | undefined; message: string } => {
  const [, code, message = text] = /^\[(FL\d{3})\] ([^]*)$/.exec(text) ?? [];
  return { code, message };
};
