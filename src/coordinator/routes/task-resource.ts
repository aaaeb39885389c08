/** Checks who holds a task's resource, and reads side effects and checkpoints from its boundary. */
import { additionalLocksAnnotation } from "../../api/crds/additional-locks.ts";
import { recordedBoundary } from "../../boundary/access.ts";
import type { Boundary } from "../../boundary/port.ts";
import { findDefinition } from "../../boundary/registry.ts";
import { type HolderId, holderId, renewal } from "../../core/lease.ts";
import { stringField } from "../../core/unknown.ts";
import { messageOf } from "../../core/message.ts";
import type { ResourceSpec } from "../../core/resource.ts";
import { type BoundaryActivity, noActivity } from "../../core/task-retry.ts";
import type { AttemptSender } from "../../core/task.ts";
import { wallTime } from "../../core/time.ts";
import type { Token } from "../../core/token.ts";
import { keyOf, type LockName, type ResourceName } from "../../kube/leases.ts";
import type { ProblemError } from "../../runtime/http/server.ts";
import { problemError } from "../../runtime/problem-error.ts";
import type { Caller } from "../grants/responses.ts";
import type { CoordinatorDeps } from "../deps.ts";
import { type CachedLease, readFresh } from "../lease-cache.ts";

export interface TaskResources {
  /**
   * Checks whether the Lease names this attempt and token. An expired lease counts until another attempt acquires it.
   * `fresh` bypasses the cache. `released` lists the holders that released the lease recently.
   */
  speaker(
    resource: LockName,
    caller: Caller,
    token: Token,
    options?: { fresh: boolean },
  ): Promise<AttemptSender & { name: string | undefined; released: readonly HolderId[] }>;
  /**
   * Unresolved side effects and checkpoints behind the resource's boundary. Checkpoints accumulate with every task, and
   * matter only when an attempt ends without success, so `withCheckpoints` can skip them.
   *
   * @throws ProblemError if the ledger cannot be read or, with `mustExist`, the resource was deleted.
   */
  activity(resource: LockName, withCheckpoints?: boolean, mustExist?: boolean): Promise<BoundaryActivity>;
  /** Number of distinct side effects completed under these tokens, or undefined if the boundary has no ledger. */
  adoptedEffects(resource: ResourceName, tokens: readonly Token[]): Promise<number | undefined>;
  /** How long ago a checkpoint was committed together with data behind the boundary, in milliseconds. */
  checkpointMs(resource: LockName): Promise<number | undefined>;
}

const boundaryUnreachableError = (
  name: ResourceName,
  message: string,
  reason = "BoundaryUnreachable",
): ProblemError =>
  problemError(
    "outcome_unknown",
    `cannot read unresolved side effects from the boundary of ${keyOf(name)} (${message}): retry`,
    { condition: `BoundaryGuarded/${reason}`, retryAfterMs: 1000 },
  );

const mayHaveLedger = ({ boundary, lostFields }: ResourceSpec): boolean =>
  lostFields !== undefined || findDefinition(boundary.type)?.hasLedger === true;

/** `onClosed` is called if a ledger cannot be read until the controller has reopened its boundary. */
export const makeTaskResources = (
  deps: Pick<CoordinatorDeps, "leases" | "cache" | "log" | "resources" | "boundaries">,
  onClosed?: (resource: ResourceName) => void,
): TaskResources => {
  /** Returns undefined if the resource has no boundary, and throws if its ledger may exist but cannot be read. */
  const findBoundary = async (lock: LockName, mustExist = false): Promise<Boundary | undefined> => {
    const name = { namespace: lock.namespace, name: lock.name };
    const resource = deps.resources.cached(name) ?? (await deps.resources.fresh(name));
    if (resource === undefined && mustExist)
      throw boundaryUnreachableError(
        name,
        `the FencedResource was deleted: apply it again, cancel the task, or check its side effects and remove the task's annotation ${additionalLocksAnnotation}`,
      );
    if (resource === undefined) return undefined;
    // The UID only affects the boundary's hash, which is not used here.
    const view = deps.cache.get(name)?.lease.view;
    const access = await deps.boundaries.find(resource, view?.uid ?? "");
    if (access.kind === "unready" && mayHaveLedger(resource))
      throw boundaryUnreachableError(name, access.message, access.reason);
    return access.kind === "ready" ? recordedBoundary(access, view) : undefined;
  };

  return {
    async speaker(resource, { identity, attempt }, token, { fresh } = { fresh: false }) {
      const owner = holderId(identity, attempt);
      const isNamed = (known: CachedLease | undefined): boolean =>
        known !== undefined && renewal(known.lease.view, owner, token).kind === "renew";
      const cached = deps.cache.get(resource);
      const known = fresh || !isNamed(cached) ? await readFresh(deps, resource) : cached;
      const { note, renewTime, durationSeconds = 0 } = known?.lease.view ?? {};
      const leaseEnds =
        renewTime === undefined ? undefined : wallTime(renewTime + BigInt(durationSeconds) * 1_000_000n);
      const released = (known?.lease.view.ended ?? []).flatMap(({ holder, reason }) =>
        reason === "released" ? [holder] : [],
      );
      return { owner, holds: isNamed(known), leaseEnds, name: note?.label ?? note?.pod, released };
    },

    async activity(name, withCheckpoints, mustExist) {
      const boundary = await findBoundary(name, mustExist);
      const activity = await boundary?.taskActivity?.(name.key, withCheckpoints).catch((error: unknown) => {
        if (stringField(error, "sqlstate") === "FNC07")
          onClosed?.({ namespace: name.namespace, name: name.name });
        throw boundaryUnreachableError(name, messageOf(error));
      });
      return activity ?? noActivity;
    },

    adoptedEffects: async (name, tokens) => (await findBoundary(name))?.adoptedEffects?.(tokens),
    checkpointMs: async (name) => (await findBoundary(name))?.checkpointMs?.(undefined, name.key),
  };
};
