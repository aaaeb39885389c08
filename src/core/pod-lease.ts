/** Lease decisions that follow from the pod lifecycle in pod.ts. */
import type { LossReason } from "./loss.ts";
import { crashLoop, type PodLifecycle } from "./pod.ts";

/** How long a loss stays visible to an application that keeps running, and how long a crash loop leaves to other pods. */
const cooldownMs = 30_000;

export interface Interruption {
  /** `finished`: the application released the lease itself. */
  reason: LossReason | "finished";
  elapsedMs: number;
  /** Whether a container that ran under the old token is still running. */
  hasSurvivors: boolean;
  /** Whether the kubelet stops every container that receives the token after a loss. */
  stopsOnLoss: boolean;
}

/**
 * Decides whether an agent whose lease has ended contends again.
 *
 * | result | meaning |
 * | --- | --- |
 * | never | the application has ended for good |
 * | wait | a process that is about to be stopped could read the new token, or the pod could not use it |
 * | restart | release the pod's other leases and acquire all of them again |
 * | resume | the application keeps running: let its other leases expire, then acquire all of them again |
 */
export const decideReacquire = (
  { state, cause, running, pending, longRunning }: PodLifecycle,
  { reason, elapsedMs, hasSurvivors, stopsOnLoss }: Interruption,
): "never" | "wait" | "restart" | "resume" => {
  if (state === "Finished" || state === "Draining") return "never";
  const cooledDown = elapsedMs >= cooldownMs;
  // Only another start shows whether a crash loop is over. Other obstacles clear without the lease.
  if (state === "Stuck" && (cause?.reason !== crashLoop || (reason === "forced" && !cooledDown)))
    return "wait";
  if (!hasSurvivors) return pending || running.length > 0 ? "restart" : "wait";
  if (reason === "finished") return state === "Gated" ? "restart" : "wait";
  return !stopsOnLoss && cooledDown && (longRunning || state === "Gated") ? "resume" : "wait";
};

/**
 * Whether a holder has to give up its lease. A pod whose application never started yields even without a waiter: it has
 * nothing to lose, and pods with `wait: Skip` or `Fail` never appear as waiters.
 */
export const mustYield = (
  { state, started }: PodLifecycle,
  { stuckMs, maxStuckMs, waiters }: { stuckMs: number; maxStuckMs: number; waiters: number },
): boolean => state === "Stuck" && stuckMs >= maxStuckMs && (waiters > 0 || !started);
