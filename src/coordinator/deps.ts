import type { Boundaries } from "../boundary/access.ts";
import type { HolderId, HolderNote } from "../core/lease.ts";
import type { ResourceSpec } from "../core/resource.ts";
import type { MonoTime } from "../core/time.ts";
import type { Leases, ResourceName } from "../kube/leases.ts";
import type { RuntimeDeps } from "../runtime/deps.ts";
import type { Metrics } from "../runtime/metrics.ts";
import type { SequenceStore } from "../token-store/port.ts";
import type { LeaseCache } from "./lease-cache.ts";

/** FencedResources as this replica sees them. */
export interface ResourceReader {
  /** From the watch; undefined where it shows none. */
  cached(resource: ResourceName): ResourceSpec | undefined;
  /** Read from the API server now. */
  fresh(resource: ResourceName, signal?: AbortSignal): Promise<ResourceSpec | undefined>;
}

export interface CoordinatorDeps extends RuntimeDeps {
  leases: Leases;
  resources: ResourceReader;
  /** The store that a resource names; undefined where this installation has none of that kind. */
  storeOf(resource: ResourceSpec): SequenceStore | undefined;
  boundaries: Boundaries;
  cache: LeaseCache;
  metrics: Metrics;
}

/** One acquisition on its way. */
export interface Acquisition {
  resource: ResourceSpec;
  me: HolderId;
  note: HolderNote | undefined;
  /** The caller went away: nothing more is committed for it. */
  signal: AbortSignal;
  /** Until when earlier waiters have priority for a resource that became free at `freeSince`; undefined if none has. */
  yieldUntil: (freeSince: MonoTime) => MonoTime | undefined;
}
