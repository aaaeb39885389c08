/** Prompts the reopening of a boundary for a request that commits no Lease, such as a read of a task's ledger. */
import { keyOf, type ResourceName } from "../../kube/leases.ts";
import type { Clock } from "../../runtime/clock.ts";
import type { WaiterStatus } from "./waiter-status.ts";

interface ReopeningDeps {
  clock: Pick<Clock, "timer">;
  waiters: Pick<WaiterStatus, "note">;
  /** Whether this replica has waiting acquires, which report themselves. */
  hasWaiters: (resource: ResourceName) => boolean;
}

/** Long enough for the status write, and for the leader's next poll. */
const reportMs = 5_000;

/** The returned function briefly reports a waiter, so that the leader polls the resource's boundary. */
export const makeReopeningPrompt = ({ clock, waiters, hasWaiters }: ReopeningDeps) => {
  const reported = new Set<string>();
  return (resource: ResourceName): void => {
    const id = keyOf(resource);
    if (reported.has(id) || hasWaiters(resource)) return;
    reported.add(id);
    waiters.note(id, 1);
    clock.timer(reportMs, () => {
      reported.delete(id);
      if (!hasWaiters(resource)) waiters.note(id, 0);
    });
  };
};
