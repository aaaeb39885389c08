import type { ResourceSpec } from "../../core/resource.ts";
import { defaultRenewInterval } from "../../core/timing.ts";
import { noToken, parseToken } from "../../core/token.ts";
import type { FencedResource } from "./fenced-resource.ts";
import { selectBlockingFields } from "./lost-fields.ts";

const boundaryName = (boundary: FencedResource["spec"]["boundary"]): string => {
  const secrets = Object.values(boundary).flatMap((section) =>
    typeof section === "object" && "secretRef" in section ? [`Secret ${section.secretRef.name}`] : [],
  );
  return [boundary.type, ...secrets].join(", ");
};

const connectionId = ({ postgresql, s3 }: FencedResource["spec"]["boundary"]): string | undefined =>
  s3
    ? `${s3.endpoint}/${s3.bucket}`
    : postgresql && `${postgresql.secretRef.name}/${postgresql.secretRef.key}`;

const findBoundaryError = (status: FencedResource["status"]): string | undefined => {
  const guarded = status?.conditions?.find(({ type }) => type === "BoundaryGuarded");
  return guarded?.status === "False" && !["NoBoundary", "BoundaryOpen"].includes(guarded.reason)
    ? guarded.message
    : undefined;
};

/** Converts a FencedResource to the protocol's view of it, with defaults applied. */
export const resourceSpec = ({ metadata, spec, status, lostFields }: FencedResource): ResourceSpec => ({
  namespace: metadata.namespace,
  name: metadata.name,
  uid: metadata.uid,
  deleted: metadata.deletionTimestamp !== undefined,
  suspended: spec.suspend,
  durationSeconds: spec.lease.durationSeconds,
  renewIntervalSeconds: spec.lease.renewIntervalSeconds ?? defaultRenewInterval(spec.lease.durationSeconds),
  lockDelaySeconds: spec.lease.lockDelaySeconds,
  outageToleranceSeconds: spec.lease.outageToleranceSeconds,
  tokenFloor: parseToken(spec.tokens.floor) ?? noToken,
  reserve: BigInt(spec.tokens.reserve),
  store: spec.tokens.store,
  guarantee: status?.guarantee ?? "Advisory",
  keys: spec.keys,
  lostFields: selectBlockingFields(lostFields),
  boundary: {
    type: spec.boundary.type,
    advance: spec.boundary.advance,
    connectionTokens: spec.boundary.postgresql?.connectionTokens,
    fencedTransactions: spec.boundary.postgresql?.transactionRoles === undefined ? undefined : true,
    text: JSON.stringify(spec.boundary),
    name: boundaryName(spec.boundary),
    connection: connectionId(spec.boundary),
    failure: findBoundaryError(status),
  },
});
