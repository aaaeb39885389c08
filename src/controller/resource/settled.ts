/** Recognizes renewals that need no reconcile. They are most of the changes that the controller observes. */
import { isDeepStrictEqual } from "node:util";
import type { LeaseView } from "../../core/lease.ts";
import type { MonoTime } from "../../core/time.ts";

/** A held Lease of a healthy resource. The expiry timer of the last reconcile causes the next one. */
export interface Settled {
  /** The last observed version. */
  view: LeaseView;
  /** When the next periodic check is due. */
  until: MonoTime;
}

/** Returns the updated state if `view` is only a renewal of the settled Lease, otherwise undefined. */
export const afterRenewal = (
  settled: Settled | undefined,
  view: LeaseView | undefined,
  now: MonoTime,
): Settled | undefined => {
  if (settled === undefined || view === undefined || now >= settled.until) return undefined;
  const { renewTime, resourceVersion } = view;
  const isRenewal =
    renewTime !== settled.view.renewTime &&
    isDeepStrictEqual({ ...settled.view, renewTime, resourceVersion }, view);
  return isRenewal ? { ...settled, view } : undefined;
};
