/**
 * The CEL rules and unique lists of the CRDs, which the in-memory API server does not evaluate. A test compares these
 * tables with the CRDs. A violation is a warning unless `fenceline dev` has always rejected it.
 */
import { boundaryTypes } from "../api/crds/boundary-spec.ts";
import type { FencedResource } from "../api/crds/fenced-resource.ts";
import { type FencedTask, maxTaskNameLength } from "../api/crds/fenced-task.ts";
import { group } from "../api/names.ts";
import { keyRequirement, maxKeyBytes } from "../core/lock-key.ts";
import { parseToken } from "../core/token.ts";

type Submitted<T extends { spec: object }> = { name: string; spec: T["spec"] };

export interface DevRule<T extends { spec: object }> {
  /** The field and message of the API server's error. The field is empty for a rule on the whole object. */
  field: string;
  message: string;
  isFatal?: boolean;
  /** `old` is the stored object, which `--keep` restores. */
  holds: (object: Submitted<T>, old: T | undefined) => boolean;
}

const uniqueList = (
  field: string,
  listIds: (spec: FencedResource["spec"]) => unknown[] | undefined,
): DevRule<FencedResource> => ({
  field,
  message: "has a duplicate entry: remove it",
  holds({ spec }) {
    const ids = (listIds(spec) ?? []).map((id) => JSON.stringify(id));
    return new Set(ids).size === ids.length;
  },
});

const sections = {
  PostgreSQL: "postgresql",
  Gateway: "gateway",
  Kubernetes: "kubernetes",
  S3: "s3",
} as const;

const boundaryRules: DevRule<FencedResource>[] = [
  ...boundaryTypes.map(
    (type): DevRule<FencedResource> => ({
      field: `spec.boundary.${sections[type]}`,
      message: `must be set if and only if type is ${type}: set both or neither`,
      isFatal: type !== "Kubernetes",
      holds: ({ spec: { boundary } }) =>
        (boundary.type === type) === (boundary[sections[type]] !== undefined),
    }),
  ),
  {
    field: "spec.boundary.postgresql.connectionTokens",
    message: "requires mode Hold and advance OnGrant: change those fields, or remove this one",
    holds: ({ spec: { boundary } }) =>
      !boundary.postgresql?.connectionTokens ||
      (boundary.postgresql.mode === "Hold" && boundary.advance === "OnGrant"),
  },
  {
    field: "spec.boundary.advance",
    message: "must be OnGrant with type Kubernetes, because a write cannot raise the high-water mark",
    holds: ({ spec: { boundary } }) => boundary.type !== "Kubernetes" || boundary.advance === "OnGrant",
  },
  {
    field: "spec.boundary.advance",
    message: "must be OnGrant with type S3",
    holds: ({ spec: { boundary } }) => boundary.type !== "S3" || boundary.advance === "OnGrant",
  },
  {
    field: "spec.boundary.postgresql.adminSecretRef",
    message: "must be set if and only if manage is true: set both or neither",
    holds: ({ spec: { boundary } }) =>
      (boundary.postgresql?.manage === true) === (boundary.postgresql?.adminSecretRef !== undefined),
  },
  {
    field: "spec.boundary.postgresql.transactionRoles",
    message: "requires advance OnGrant: change that field, or remove this one",
    isFatal: true,
    holds: ({ spec: { boundary } }) =>
      boundary.postgresql?.transactionRoles === undefined || boundary.advance === "OnGrant",
  },
  {
    field: "spec.boundary.postgresql.tables",
    message:
      "is required: list the tables to guard, or set transactionRoles to fence only the transactions that present a token",
    isFatal: true,
    holds: ({
      spec: {
        boundary: { postgresql },
      },
    }) => postgresql === undefined || (postgresql.tables ?? postgresql.transactionRoles) !== undefined,
  },
  {
    field: "spec.boundary.postgresql.tables",
    message:
      "is required with roles, enforcement or connectionTokens: list the tables, or remove those fields",
    isFatal: true,
    holds: ({
      spec: {
        boundary: { postgresql },
      },
    }) =>
      postgresql?.tables !== undefined ||
      !(postgresql?.roles ?? postgresql?.enforcement ?? postgresql?.connectionTokens),
  },
  {
    field: "spec.boundary.kubernetes.objects",
    message: "Jobs, Leases and Fenceline's own kinds cannot be guarded: remove this entry",
    holds: ({ spec: { boundary } }) =>
      !boundary.kubernetes?.objects.some(
        ({ apiVersion, resource }) =>
          [group, "coordination.k8s.io"].some((each) => apiVersion.startsWith(`${each}/`)) ||
          (apiVersion === "batch/v1" && resource === "jobs"),
      ),
  },
  uniqueList("spec.boundary.postgresql.roles", ({ boundary }) => boundary.postgresql?.roles),
  uniqueList(
    "spec.boundary.postgresql.transactionRoles",
    ({ boundary }) => boundary.postgresql?.transactionRoles,
  ),
  uniqueList("spec.boundary.postgresql.tables", ({ boundary }) =>
    boundary.postgresql?.tables?.map(({ schema, name }) => [schema, name]),
  ),
  uniqueList("spec.boundary.gateway.rejectedStatuses", ({ boundary }) => boundary.gateway?.rejectedStatuses),
  uniqueList(
    "spec.boundary.gateway.undecidedStatuses",
    ({ boundary }) => boundary.gateway?.undecidedStatuses,
  ),
  uniqueList("spec.boundary.kubernetes.objects", ({ boundary }) => boundary.kubernetes?.objects),
];

const keysRules: DevRule<FencedResource>[] = [
  {
    field: "spec.keys",
    message: "cannot be added or removed: stop the holders, delete the FencedResource and create it again",
    holds: ({ spec }, old) =>
      old === undefined || (spec.keys === undefined) === (old.spec.keys === undefined),
  },
  {
    field: "spec.keys",
    message:
      "is not supported by this boundary type: use None or PostgreSQL or Gateway, or one FencedResource per key",
    holds: ({ spec }) =>
      spec.keys === undefined || ["None", "PostgreSQL", "Gateway"].includes(spec.boundary.type),
  },
  {
    field: "spec.keys",
    message: "requires boundary.advance OnGrant: only a grant creates the high-water mark of a key",
    isFatal: true,
    holds: ({ spec }) => spec.keys === undefined || spec.boundary.advance === "OnGrant",
  },
  {
    field: "spec.keys",
    message: "requires boundary.postgresql.mode Hold: use a checkpoint to apply work once",
    isFatal: true,
    holds: ({ spec }) => spec.keys === undefined || spec.boundary.postgresql?.mode !== "Once",
  },
  {
    field: "spec.boundary.postgresql.tables",
    message: "keyColumn must be set on every table if spec.keys is set, and on none otherwise",
    isFatal: true,
    holds: ({ spec: { keys, boundary } }) =>
      !boundary.postgresql?.tables?.some(
        ({ keyColumn }) => (keyColumn === undefined) !== (keys === undefined),
      ),
  },
];

export const resourceRules: DevRule<FencedResource>[] = [
  ...boundaryRules,
  ...keysRules,
  {
    field: "spec.lease.renewIntervalSeconds",
    message: "leaves no room for two lost renewals: give at most a third of durationSeconds, or leave it out",
    holds: ({ spec: { lease } }) => 3 * (lease.renewIntervalSeconds ?? 0) <= lease.durationSeconds,
  },
  {
    field: "spec.tokens.floor",
    message: "must not exceed the maximum token, 9223372036854775807",
    holds: ({ spec }) => parseToken(spec.tokens.floor) !== undefined,
  },
  {
    field: "spec.tokens.floor",
    message: "cannot decrease: tokens must keep increasing",
    holds: ({ spec }, old) => BigInt(spec.tokens.floor) >= BigInt(old?.spec.tokens.floor ?? 0),
  },
  {
    field: "spec.tokens.store",
    message:
      "cannot be changed until status.tokens.store is set: configure the installation's database, upgrade its schema, and wait for the resource to become Ready",
    holds: ({ spec }, old) =>
      old === undefined ||
      spec.tokens.store === old.spec.tokens.store ||
      old.status?.tokens?.store !== undefined,
  },
];

export const taskRules: DevRule<FencedTask>[] = [
  {
    field: "",
    message: `metadata.name: give at most ${maxTaskNameLength} characters, to leave room for the suffix of its Job names`,
    holds: ({ name }) => name.length <= maxTaskNameLength,
  },
  {
    field: "spec.resource",
    message: "cannot be changed: create a new FencedTask for another resource",
    holds: ({ spec }, old) => old === undefined || spec.resource === old.spec.resource,
  },
  {
    field: "spec.key",
    message: "cannot be changed: create a new FencedTask for another key",
    holds: ({ spec }, old) => old === undefined || spec.key === old.spec.key,
  },
  {
    field: "spec.key",
    message: `is not a valid key: give ${keyRequirement}`,
    holds: ({ spec: { key = "" } }) => Buffer.byteLength(key) <= maxKeyBytes && !key.includes("\0"),
  },
];

/**
 * Returns the errors that an API server would report.
 * @throws Error for a fatal one.
 */
export const checkRules = <T extends { spec: object }>(
  rules: readonly DevRule<T>[],
  object: Submitted<T>,
  old: T | undefined,
): string[] =>
  rules.flatMap(({ field, message, isFatal, holds }) => {
    if (holds(object, old)) return [];
    const text = field === "" ? message : `${field}: ${message}`;
    if (isFatal) throw new Error(text);
    return [text];
  });
