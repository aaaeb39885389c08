import type { LeaseObject } from "../api/lease.ts";
import { leaseAnnotations, leaseName, resourceLabel, resourceLabelValue } from "../api/names.ts";
import type { EndedAttempt, HolderId, LeaseChange, LeaseView } from "../core/lease.ts";
import { leaseFormat } from "../core/lease.ts";
import { parseLossReason } from "../core/loss.ts";
import type { WallTime } from "../core/time.ts";
import { parseToken } from "../core/token.ts";
import { formatMicroTime, parseMicroTime } from "../runtime/microtime.ts";
import { leaseKind } from "./kinds.ts";
import type { Draft, KubeClient, WriteResult } from "./types.ts";

/** The protocol's view of a Lease, plus the original object so that updates preserve unrelated fields. */
export interface FencedLease {
  view: LeaseView;
  object: LeaseObject;
}

/** The resource that a Lease belongs to. */
export interface ResourceName {
  namespace: string;
  name: string;
}

export const keyOf = ({ namespace, name }: ResourceName): `${string}/${string}` => `${namespace}/${name}`;

/** Returns the resource of a labeled Lease, or undefined if the Lease's name or label does not match that resource. */
export const resourceOfLease = ({ metadata }: LeaseObject): ResourceName | undefined => {
  const label = metadata.labels?.[resourceLabel];
  const name = metadata.annotations?.[leaseAnnotations.resource] ?? label;
  if (metadata.namespace === undefined || name === undefined) return undefined;
  return leaseName(name) === metadata.name && resourceLabelValue(name) === label
    ? { namespace: metadata.namespace, name }
    : undefined;
};

const isHolder = (text: string): text is HolderId => text.includes("/");

/**
 * Parses space-separated `holder=reason` pairs, a format readable in kubectl. Malformed entries are foreign and
 * ignored.
 */
const parseEnded = (text: string | undefined): EndedAttempt[] =>
  (text ?? "").split(" ").flatMap((entry) => {
    const cut = entry.lastIndexOf("=");
    const holder = entry.slice(0, Math.max(0, cut));
    const reason = parseLossReason(entry.slice(cut + 1));
    return isHolder(holder) && reason !== undefined ? [{ holder, reason }] : [];
  });

const formatEnded = (ended: readonly EndedAttempt[]): string =>
  ended.map(({ holder, reason }) => `${holder}=${reason}`).join(" ");

/** Parses a Lease. A holder identity in another format is foreign: the Lease is held, but matches no attempt. */
export const readLease = (object: LeaseObject, resource: ResourceName): FencedLease => {
  const { metadata, spec } = object;
  const annotationValues = metadata.annotations ?? {};
  const token = parseToken(annotationValues[leaseAnnotations.token] ?? "");
  const ceiling = parseToken(annotationValues[leaseAnnotations.ceiling] ?? "");
  const uid = annotationValues[leaseAnnotations.creditUid];
  const holder = spec.holderIdentity;
  const pod = annotationValues[leaseAnnotations.holderPod];
  const label = annotationValues[leaseAnnotations.holderLabel];
  return {
    object,
    view: {
      uid: metadata.uid,
      resourceVersion: metadata.resourceVersion,
      ours: metadata.labels?.[resourceLabel] === resourceLabelValue(resource.name),
      terminating: metadata.deletionTimestamp !== undefined,
      format: Number(annotationValues[leaseAnnotations.format] ?? leaseFormat),
      holder:
        holder === undefined || holder === "" ? undefined : isHolder(holder) ? holder : `foreign:${holder}/`,
      durationSeconds: spec.leaseDurationSeconds,
      renewTime: spec.renewTime === undefined ? undefined : parseMicroTime(spec.renewTime),
      transitions: spec.leaseTransitions ?? 0,
      credit:
        token === undefined || ceiling === undefined || uid === undefined
          ? undefined
          : { uid, token, ceiling },
      ended: parseEnded(annotationValues[leaseAnnotations.ended]),
      unclean: annotationValues[leaseAnnotations.loss] === "unclean",
      boundary: annotationValues[leaseAnnotations.boundary],
      note: pod === undefined && label === undefined ? undefined : { pod, label },
      forced: annotationValues[leaseAnnotations.forced],
    },
  };
};

/** Seconds from the grant until `end` or expiry, whichever is earlier. Returns 0 if timestamps are missing. */
export const heldSeconds = ({ view, object }: FencedLease, end: WallTime): number => {
  const begun = parseMicroTime(object.spec.acquireTime ?? "");
  if (begun === undefined || view.renewTime === undefined) return 0;
  const durationMicros = BigInt(view.durationSeconds ?? 0) * 1_000_000n;
  const over = view.renewTime + durationMicros < end ? view.renewTime + durationMicros : end;
  return Math.max(0, Number(over - begun) / 1e6);
};

const set = (annotationValues: Record<string, string>, name: string, value: string | undefined) => {
  if (value === undefined || value === "") delete annotationValues[name];
  else annotationValues[name] = value;
};

/** leaseTransitions is an informational int32, so it saturates instead of failing a write. */
const maxTransitions = 2_147_483_647;

/** Builds a PUT body by applying `change` to the object that was read, conditional on its uid and resourceVersion. [R] */
const leaseDraft = ({ object }: FencedLease, change: LeaseChange): Draft<LeaseObject> => {
  const annotationValues = { ...object.metadata.annotations };
  set(annotationValues, leaseAnnotations.format, String(leaseFormat));
  set(annotationValues, leaseAnnotations.token, change.credit?.token.toString());
  set(annotationValues, leaseAnnotations.ceiling, change.credit?.ceiling.toString());
  set(annotationValues, leaseAnnotations.creditUid, change.credit?.uid);
  set(annotationValues, leaseAnnotations.ended, formatEnded(change.ended));
  set(annotationValues, leaseAnnotations.loss, change.unclean ? "unclean" : undefined);
  set(annotationValues, leaseAnnotations.boundary, change.boundary);
  set(annotationValues, leaseAnnotations.holderPod, change.note?.pod);
  set(annotationValues, leaseAnnotations.holderLabel, change.note?.label);
  set(annotationValues, leaseAnnotations.forced, change.forced);
  return {
    ...object,
    metadata: { ...object.metadata, annotations: annotationValues },
    spec: {
      ...object.spec,
      holderIdentity: change.holder ?? "",
      leaseDurationSeconds: change.durationSeconds,
      ...(change.acquireTime === undefined ? {} : { acquireTime: formatMicroTime(change.acquireTime) }),
      renewTime: formatMicroTime(change.renewTime),
      leaseTransitions: Math.min(change.transitions, maxTransitions),
    },
  };
};

/** Fenceline creates a resource's Lease only in this form: without a holder or a reserved token range. [R] */
export const emptyLease = (resource: ResourceName): Draft<LeaseObject> => ({
  metadata: {
    name: leaseName(resource.name),
    namespace: resource.namespace,
    labels: { [resourceLabel]: resourceLabelValue(resource.name) },
    annotations: {
      [leaseAnnotations.resource]: resource.name,
      [leaseAnnotations.format]: String(leaseFormat),
    },
  },
  spec: {},
});

/** Access to the Leases of resources. Reads are uncached; writes are conditional and return typed outcomes. */
export interface Leases {
  get(resource: ResourceName, signal?: AbortSignal): Promise<FencedLease | undefined>;
  create(resource: ResourceName, signal?: AbortSignal): Promise<WriteResult<FencedLease>>;
  write(
    resource: ResourceName,
    read: FencedLease,
    change: LeaseChange,
    signal?: AbortSignal,
  ): Promise<WriteResult<FencedLease>>;
}

const typed = (result: WriteResult<LeaseObject>, resource: ResourceName): WriteResult<FencedLease> =>
  result.outcome === "ok" ? { outcome: "ok", object: readLease(result.object, resource) } : result;

export const makeLeases = (client: KubeClient): Leases => {
  return {
    async get(resource, signal) {
      const ref = { namespace: resource.namespace, name: leaseName(resource.name) };
      const result = await client.get(leaseKind, ref, signal);
      return result.outcome === "found" ? readLease(result.object, resource) : undefined;
    },
    create: async (resource, signal) =>
      typed(await client.create(leaseKind, emptyLease(resource), signal), resource),
    write: async (resource, read, change, signal) =>
      typed(await client.update(leaseKind, leaseDraft(read, change), signal), resource),
  };
};
