/**
 * Step 4 of a run: the guarantee. It is `Fenced` only while the last trial of the guard, at most a minute old, saw it
 * refuse an old token and found no bypass.
 *
 * | last trial | its age | guarantee |
 * | --- | --- | --- |
 * | proven, and the boundary learns of each grant | up to 60 s | Fenced; Idempotent where it is a gateway |
 * | a way around it is open | any | Advisory, and which |
 * | none, or not answered since | more than 60 s | Advisory, and why |
 */
import type { Guarantee } from "../../core/resource.ts";
import type { BoundaryAccess, ReadyBoundary } from "../../boundary/access.ts";
import { elapsed } from "../../core/time.ts";
import type { Findings } from "./conditions.ts";
import type { ReconcileContext } from "./context.ts";
import type { PendingEvent } from "./events.ts";

export interface Proof {
  guarantee: Guarantee;
  /** Why it is not more, where the guard is in place all the same. */
  open: string | undefined;
  events: readonly PendingEvent[];
}

/** A guard is tried this often. */
const tryMs = 30_000;
/** A proof is good for this long, where the next trial gets no answer. */
const proofValidMs = 60_000;
/** The same bypass is closed at most this often: it takes the table owner's login. */
const repairMs = 300_000;
/** The status is written at most this often for a new `verifiedTime` alone. */
const shownMs = 600_000;

const unproven: Proof = { guarantee: "Advisory", open: undefined, events: [] };

/** Tries the guard, and repairs it where that is ours to do. */
const tryGuard = async (
  { deps, memory, signal }: ReconcileContext,
  { boundary }: ReadyBoundary,
): Promise<{
  found: Awaited<ReturnType<typeof boundary.verify>>;
  events: readonly PendingEvent[];
}> => {
  const found = await boundary.verify(signal);
  if (found.outcome !== "open" || boundary.install === undefined) return { found, events: [] };
  const now = deps.clock.mono();
  const { repaired: last } = memory.proof;
  if (last?.message === found.message && elapsed(last.at, now) < repairMs) return { found, events: [] };
  memory.proof.repaired = { message: found.message, at: now };
  const installed = await boundary.install(signal);
  if (installed.outcome === "failed")
    return {
      found: { outcome: "open", message: `${found.message} (it cannot be repaired: ${installed.message})` },
      events: [],
    };
  return {
    found: await boundary.verify(signal),
    events: [{ reason: "GuaranteeChanged", note: `the guard stood open and was repaired: ${found.message}` }],
  };
};

export const reconcileGuarantee = async (
  context: ReconcileContext,
  access: BoundaryAccess,
  findings: Findings["boundary"],
): Promise<Proof> => {
  const { deps, memory } = context;
  const { proof } = memory;
  if (access.kind !== "ready" || findings !== "guarded") return unproven;
  let events: readonly PendingEvent[] = [];
  const before = proof.last?.hash === access.hash ? proof.last : undefined;
  let last = before;
  if (before === undefined || elapsed(before.at, deps.clock.mono()) >= tryMs) {
    const tried = await tryGuard(context, access);
    const at = deps.clock.mono();
    events = tried.events;
    if (tried.found.outcome === "proven")
      last = { hash: access.hash, at, open: undefined, guarantee: tried.found.guarantee };
    else if (tried.found.outcome === "open") last = { hash: access.hash, at, open: tried.found.message };
    else if (before === undefined || elapsed(before.at, at) >= proofValidMs)
      // Not counted as a trial: the next look tries again.
      return { ...unproven, open: `the guard could not be tried: ${tried.found.message}`, events };
    proof.last = last;
  }
  if (last?.open !== undefined) return { ...unproven, open: last.open, events };
  if (
    last !== before &&
    (proof.shownAt === undefined || elapsed(proof.shownAt, deps.clock.mono()) >= shownMs)
  ) {
    proof.shownAt = deps.clock.mono();
    memory.observations.verified = true;
  }
  return {
    guarantee: access.onGrant ? (last?.guarantee ?? "Fenced") : "Advisory",
    open: undefined,
    events,
  };
};
