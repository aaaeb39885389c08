/**
 * Tells active resources, whose boundaries the leader polls, from idle ones.
 *
 * A grant commits its Lease before it advances the boundary. The leader therefore learns from its Lease watch of every
 * acquire that meets a closed boundary, with or without a key, on any replica of any version.
 */
import type { FencedResource } from "../api/crds/fenced-resource.ts";
import type { LeaseView } from "../core/lease.ts";
import { elapsed, type MonoTime } from "../core/time.ts";
import { keyOf, type LockName, type ResourceName } from "../kube/leases.ts";
import type { Clock } from "../runtime/clock.ts";
import { expiresAt, type LeaseCache } from "./lease-cache.ts";

export interface ResourceUse {
  /** Call for each watched version of a Lease, so that a grant counts however briefly it is held. */
  record(lock: LockName, lease: LeaseView): void;
  /** Whether the resource or one of its keys has an unexpired holder or a reported waiter, or had one just now. */
  isActive(resource: `${string}/${string}`): boolean;
  /** The number of resources whose last use is remembered. */
  size(): number;
}

interface ResourceUseDeps {
  clock: Pick<Clock, "mono">;
  cache: Pick<LeaseCache, "get" | "keys">;
  resources: { get(resource: ResourceName): FencedResource | undefined };
}

/** Covers the late writes of a previous holder, and the retries of a caller that released an unfinished grant. */
const activeAfterUseMs = 10_000;
/** A resource can have thousands of keys, so a recent result is reused. */
const recheckAfterMs = 1_000;

export const makeResourceUse = ({ clock, cache, resources }: ResourceUseDeps): ResourceUse => {
  /** Oldest first. */
  const usedAt = new Map<string, MonoTime>();

  /** Also drops old entries, because `isActive` is never called for most resources, or on a standby. */
  const markUsed = (resource: string): void => {
    const now = clock.mono();
    usedAt.delete(resource);
    usedAt.set(resource, now);
    for (const [other, at] of usedAt) {
      if (elapsed(at, now) < activeAfterUseMs) break;
      usedAt.delete(other);
    }
  };

  const isHeld = (lock: LockName): boolean => {
    const known = cache.get(lock);
    return known?.lease.view.holder !== undefined && clock.mono() < expiresAt(known);
  };

  const isInUse = (resource: ResourceName): boolean =>
    isHeld(resource) ||
    Object.keys(resources.get(resource)?.status?.waitersByReplica ?? {}).length > 0 ||
    [...cache.keys(resource)].some((key) => isHeld({ ...resource, key }));

  return {
    record(lock, { holder }) {
      if (holder !== undefined) markUsed(keyOf(lock));
    },
    isActive(resource) {
      const last = usedAt.get(resource);
      const unusedMs = last === undefined ? Infinity : elapsed(last, clock.mono());
      if (unusedMs < recheckAfterMs) return true;
      const [namespace = "", name = ""] = resource.split("/");
      if (isInUse({ namespace, name })) markUsed(resource);
      else if (unusedMs >= activeAfterUseMs) usedAt.delete(resource);
      return usedAt.has(resource);
    },
    size: () => usedAt.size,
  };
};
