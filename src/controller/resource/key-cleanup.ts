/**
 * Deletes the Leases of idle keys and heartbeats, and the marks of keys without a Lease. A Lease is idle once it could have been taken
 * over for `spec.keys.idleSeconds`. The keys of a deleted resource have no idle time.
 */
import { keyOfLabel, leaseAnnotations, resourceLabelValue } from "../../api/names.ts";
import { resourceSpec } from "../../api/crds/resource-spec.ts";
import { recordedBoundary, requireKeyMarks } from "../../boundary/access.ts";
import type { KeyMark, KeyMarks } from "../../boundary/port.ts";
import { bindsKeys } from "../../core/keyed-lease.ts";
import { grantedToken, noHolder } from "../../core/lease.ts";
import { messageOf } from "../../core/message.ts";
import type { Observation } from "../../core/observation.ts";
import type { ResourceSpec } from "../../core/resource.ts";
import { elapsed, type MonoTime } from "../../core/time.ts";
import { noToken, type Token } from "../../core/token.ts";
import { heartbeatOf } from "../../kube/heartbeats.ts";
import { keyOf, leaseRef, lockOfLease, readLease, type ResourceName } from "../../kube/leases.ts";
import { makeQueue, type Reconciled } from "../../kube/work-queue.ts";
import { type ExternalWait, withExternalWait } from "../../runtime/external-wait.ts";
import { cachedLease, type ControllerDeps } from "./context.ts";
import { findIdleLeases } from "./idle-leases.ts";

/** Concurrent requests per resource, which compete with grants and renewals. */
const maxConcurrent = 8;
/** Each mark takes a lock in the boundary. */
const maxMarksPerRemoval = 200;
/** Reading one Lease costs about as much as listing this many. */
const listedPerRead = 20;

/** Waits for the running calls even after a failure, so that a retry never overlaps them. */
export const forEachLimited = async <T>(
  items: readonly T[],
  run: (item: T) => Promise<unknown>,
): Promise<void> => {
  const remaining = items.values();
  const work = async () => {
    for (const item of remaining) await run(item);
  };
  for (const result of await Promise.allSettled(Array.from({ length: maxConcurrent }, work)))
    if (result.status === "rejected") throw result.reason;
};

export const removeMarks = async (
  marks: KeyMarks,
  stale: readonly KeyMark[],
  signal: AbortSignal,
): Promise<void> => {
  for (let start = 0; start < stale.length; start += maxMarksPerRemoval)
    await marks.remove(stale.slice(start, start + maxMarksPerRemoval), signal);
};

/** The advances that a change of boundary skipped: a mark is below a token that was granted before the change. */
const findSkipped = (
  caches: ControllerDeps["caches"],
  { namespace, name }: ResourceName,
  marks: readonly KeyMark[],
  rangeFloor: Token,
) =>
  marks.flatMap(({ key, token: mark }) => {
    const lock = { namespace, name, key };
    const object = mark < rangeFloor ? caches.leases.get(leaseRef(lock)) : undefined;
    if (object === undefined) return [];
    const { view } = readLease(object, lock);
    const token = grantedToken(view);
    return mark < token && token <= rangeFloor ? [{ key, token, holder: view.holder ?? noHolder }] : [];
  });

/**
 * Advances marks that could not be removed, which evicts their transactions. The token is reserved before the
 * Leases are read, so a key that is granted meanwhile gets a higher one.
 */
const evictUnremoved = async (
  deps: ControllerDeps,
  resource: ResourceSpec,
  marks: KeyMarks,
  inUse: readonly KeyMark[],
  signal: AbortSignal,
  wait: ExternalWait,
): Promise<void> => {
  const store = deps.storeOf(resource);
  if (store === undefined) return;
  const reserved = await wait(store.reserve(keyOf(resource), 1n, noToken, signal));
  if (reserved.outcome !== "reserved") throw new Error(`cannot reserve a token: ${reserved.outcome}`);
  const live = await deps.leases.listKeys(resource, signal);
  await forEachLimited(
    inUse.filter((mark) => !live.has(mark.key)),
    ({ key }) => marks.advance(key, reserved.ceiling, noHolder, signal),
  );
};

/** Reads from the API server which of `marks` have a Lease. A list would also return `otherKeys` Leases. */
const readLiveKeys = async (
  { leases }: ControllerDeps,
  { namespace, name }: ResourceName,
  marks: readonly KeyMark[],
  otherKeys: number,
  signal: AbortSignal,
): Promise<Pick<ReadonlySet<string>, "has">> => {
  if (otherKeys < marks.length * listedPerRead) return leases.listKeys({ namespace, name }, signal);
  const live = new Set<string>();
  await forEachLimited(marks, async ({ key }) => {
    if ((await leases.get({ namespace, name, key }, signal))?.view.ours) live.add(key);
  });
  return live;
};

/**
 * Reads the Leases after the marks. A token is committed before it becomes a mark, so one without a Lease has ended.
 * `attempted` has the marks from before a change of boundary that the last sweep tried to remove, and is updated.
 * Returns true if the boundary had no marks.
 */
const sweepMarks = async (
  deps: ControllerDeps,
  resource: ResourceSpec,
  attempted: Map<string, Token>,
  signal: AbortSignal,
  wait: ExternalWait,
): Promise<boolean> => {
  const { caches, boundaries } = deps;
  const own = cachedLease(caches, resource)?.view;
  if (own === undefined) return false;
  const access = await boundaries.find(resource, own.uid, { background: true, signal });
  if (access.kind !== "ready" || !bindsKeys(own, access.hash)) return false;
  const marks = withExternalWait(requireKeyMarks(recordedBoundary(access, own)), wait);
  const { namespace, name } = resource;
  const listed = await marks.list(signal);
  // The next sweep repeats an advance that failed.
  await forEachLimited(findSkipped(caches, resource, listed, grantedToken(own)), ({ key, token, holder }) =>
    marks.advance(key, token, holder, signal),
  );
  const unwatched = listed.filter(
    ({ key }) => caches.leases.get(leaseRef({ namespace, name, key })) === undefined,
  );
  const previous = new Map(attempted);
  attempted.clear();
  if (unwatched.length === 0) return listed.length === 0;
  const live = await readLiveKeys(deps, resource, unwatched, listed.length - unwatched.length, signal);
  const ended = unwatched.filter(({ key }) => !live.has(key));
  await removeMarks(marks, ended, signal);
  for (const { key, token } of ended) if (token <= grantedToken(own)) attempted.set(key, token);
  const inUse = ended.filter(({ key, token }) => previous.get(key) === token);
  if (inUse.length > 0) await evictUnremoved(deps, resource, marks, inUse, signal, wait);
  return false;
};

/** While a resource has no Leases, only a very late advance can create a mark. */
const emptySweepIntervalMs = 300_000;

const sweepIntervalMs = (idleSeconds = 0): number => Math.min(Math.max(idleSeconds * 250, 1_000), 15_000);

/** Runs on the leader until `signal` is aborted. */
export const startKeyCleanup = (deps: ControllerDeps, signal: AbortSignal) => {
  const { caches, leases, outages, clock, random, log } = deps;
  /** By resource, then by Lease uid. A resource has an entry for as long as it is swept periodically. */
  const observed = new Map<string, Map<string, Observation>>();
  /** By resource, then by key. */
  const attemptedRemovals = new Map<string, Map<string, Token>>();
  /** When each resource was last found without Leases and marks. A change of the resource or a key removes its entry. */
  const emptyAt = new Map<string, MonoTime>();

  const findIdle = (name: ResourceName, resource: ResourceSpec | undefined) => {
    const label = resourceLabelValue(name.name);
    const objects = caches.leases
      .list()
      .filter(
        ({ metadata }) => metadata.namespace === name.namespace && metadata.labels?.[keyOfLabel] === label,
      );
    const previous = observed.get(keyOf(name));
    const found = findIdleLeases({
      objects,
      previous,
      name,
      resource,
      outages,
      epoch: caches.leases.epoch(),
      now: clock.mono(),
    });
    observed.set(keyOf(name), found.observations);
    return found.idle;
  };

  const sweepUnlessEmpty = async (resource: ResourceSpec, wait: ExternalWait): Promise<void> => {
    const id = keyOf(resource);
    const since = emptyAt.get(id);
    if (since !== undefined && elapsed(since, clock.mono()) < emptySweepIntervalMs) return;
    const attempted = attemptedRemovals.get(id) ?? new Map<string, Token>();
    attemptedRemovals.set(id, attempted);
    // Set first, so that a change during the sweep removes it.
    emptyAt.set(id, clock.mono());
    let isEmpty = false;
    try {
      isEmpty = (await sweepMarks(deps, resource, attempted, signal, wait)) && observed.get(id)?.size === 0;
    } finally {
      if (!isEmpty) emptyAt.delete(id);
    }
  };

  const reconcile = async (id: string, wait: ExternalWait): Promise<Reconciled> => {
    const [namespace = "", name = ""] = id.split("/");
    const object = caches.resources.get({ namespace, name });
    const resource = object && resourceSpec(object);
    try {
      await forEachLimited(findIdle({ namespace, name }, resource), async (idle) => {
        signal.throwIfAborted();
        const removed = await (idle.kind === "key"
          ? leases.remove(idle.lease, signal)
          : leases.heartbeats.remove(idle.lease, signal));
        // After a conflict the key is in use again.
        if (removed.outcome !== "ok" && removed.outcome !== "gone" && removed.outcome !== "conflict")
          throw new Error(removed.message);
      });
      if (resource?.keys !== undefined) await sweepUnlessEmpty(resource, wait);
    } catch (error) {
      // Not rethrown: the queue's backoff would let Leases accumulate while only the boundary is down.
      if (!signal.aborted) log.warn({ resource: id, error: messageOf(error) }, "failed to remove idle keys");
    }
    if (resource?.keys !== undefined || observed.get(id)?.size !== 0)
      return { requeueAfterMs: sweepIntervalMs(resource?.keys?.idleSeconds) };
    observed.delete(id);
    attemptedRemovals.delete(id);
    emptyAt.delete(id);
    return {};
  };

  const queue = makeQueue({
    name: "keys",
    reconcile: (id, _, wait) => reconcile(id, wait),
    concurrency: 2,
    laneOf: (id) => id,
    clock,
    random,
    log,
  });

  /** Sweeps the resource for as long as it has `spec.keys` or Leases of keys. */
  const track = (resource: ResourceName): void => {
    const id = keyOf(resource);
    emptyAt.delete(id);
    if (observed.has(id)) return;
    observed.set(id, new Map());
    queue.add(id);
  };

  for (const { metadata, spec } of caches.resources.list()) if (spec.keys !== undefined) track(metadata);
  for (const object of caches.leases.list()) {
    const lock = lockOfLease(object);
    if (lock?.key !== undefined) track(lock);
    const { namespace = "", annotations } = object.metadata;
    const name = annotations?.[leaseAnnotations.resource];
    if (name !== undefined && heartbeatOf(object) !== undefined) track({ namespace, name });
  }
  return { track, drain: () => queue.drain(signal) };
};
