import type { ConditionReason } from "../api/names.ts";
import type { LeaseView } from "../core/lease.ts";
import type { ResourceSpec } from "../core/resource.ts";
import type { Boundary, KeyMarks, Servers } from "./port.ts";

/** Why a boundary is unusable, as reported in the BoundaryGuarded condition. */
export interface BoundaryFailure {
  reason: ConditionReason<"BoundaryGuarded">;
  message: string;
}

/**
 * This replica's current access to a resource's boundary.
 *
 * - `none`: the resource has no boundary, so there is nothing to guard.
 * - `ready`: `hash` covers the Lease's uid, the boundary spec and the credential in use.
 * - `unready`: this replica cannot reach the boundary.
 */
export type BoundaryAccess =
  | { kind: "none"; hash: undefined }
  | { kind: "ready"; hash: string; onGrant: boolean; boundary: Boundary; servers?: Servers | undefined }
  | ({ kind: "unready" } & BoundaryFailure);

export type ReadyBoundary = Extract<BoundaryAccess, { kind: "ready" }>;

export type UsableBoundary = Exclude<BoundaryAccess, { kind: "unready" }>;

/** The boundary on the server that the resource's Lease records. [R] */
export const recordedBoundary = (
  { boundary, servers }: ReadyBoundary,
  lease: LeaseView | undefined,
): Boundary =>
  servers === undefined || lease?.servers === undefined
    ? boundary
    : servers.boundaryOn(lease.servers.current.id);

/** @throws if the type does not support keys. The registry never reports such a boundary as ready for a keyed resource. */
export const requireKeyMarks = ({ keys }: Boundary): KeyMarks => {
  if (keys === undefined) throw new Error("this boundary type does not support keys");
  return keys;
};

export interface FindOptions {
  /** Read the credential again instead of using the cached one. */
  fresh?: boolean;
  /** No request waits for the calls, so those of an idle resource may queue behind other resources. */
  background?: boolean;
  signal?: AbortSignal;
}

/** Finds the boundary of a resource. One per process; drivers keep their connections. */
export interface Boundaries {
  find(resource: ResourceSpec, leaseUid: string, options?: FindOptions): Promise<BoundaryAccess>;
}
