import type { ConditionReason } from "../api/names.ts";
import type { ResourceSpec } from "../core/resource.ts";
import type { Boundary } from "./port.ts";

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
  | { kind: "ready"; hash: string; onGrant: boolean; boundary: Boundary }
  | ({ kind: "unready" } & BoundaryFailure);

export type ReadyBoundary = Extract<BoundaryAccess, { kind: "ready" }>;

export interface FindOptions {
  /** Read the credential again instead of using the cached one. */
  fresh?: boolean;
  signal?: AbortSignal;
}

/** Finds the boundary of a resource. One per process; drivers keep their connections. */
export interface Boundaries {
  find(resource: ResourceSpec, leaseUid: string, options?: FindOptions): Promise<BoundaryAccess>;
}
