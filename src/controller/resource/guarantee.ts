/**
 * Reconcile step 4: determines the guarantee. It is `Fenced` only if the last probe is at most a minute old, saw a
 * stale token rejected, and found no bypass.
 *
 * | last probe | age | guarantee |
 * | --- | --- | --- |
 * | passed, on an OnGrant boundary | up to 60 s | Fenced; Transactional with transaction roles; Idempotent for a gateway |
 * | found a bypass | any | Advisory, with the bypass; Transactional if it affects only guarded tables |
 * | none, or later probes got no response | more than 60 s | Advisory, with the cause |
 */
import type { Guarantee } from "../../core/resource.ts";
import type { BoundaryAccess, ReadyBoundary } from "../../boundary/access.ts";
import type { RoleScope } from "../../boundary/port.ts";
import { elapsed } from "../../core/time.ts";
import type { Findings } from "./conditions.ts";
import type { ReconcileContext } from "./context.ts";
import type { PendingEvent } from "./events.ts";
import type { ProbeMemory } from "./memory/probe.ts";

export interface Proof {
  guarantee: Guarantee;
  /** Why the guarantee is lower than the spec requests, although the guard is installed. */
  open: string | undefined;
  /** `open` without its remedy, if the boundary separates the two. */
  openCause?: string | undefined;
  consequence?: string | undefined;
  scope?: RoleScope | undefined;
  /** A probe has just passed, and `verifiedTime` is due for an update. */
  verified?: boolean;
  events: readonly PendingEvent[];
}

/** Interval between probes of a guard. */
const probeIntervalMs = 30_000;
/** How long a successful probe stays valid if later probes get no response. */
const proofValidMs = 60_000;

const unproven: Proof = { guarantee: "Advisory", open: undefined, events: [] };

/** Probes the guard, and repairs it if the controller manages it. */
const probeGuard = async (
  { deps, object, signal }: ReconcileContext,
  memory: ProbeMemory,
  { boundary }: ReadyBoundary,
): Promise<{
  found: Awaited<ReturnType<typeof boundary.verify>>;
  events: readonly PendingEvent[];
}> => {
  const found = await boundary.verify(signal);
  if (found.outcome !== "open" || found.intended === true || boundary.install === undefined)
    return { found, events: [] };
  // A changed spec applies immediately, such as a second return to audit mode.
  const cause = `${object.metadata.generation}/${found.message}`;
  const installed = memory.admitRepair(cause, deps.clock.mono()) ? await boundary.install(signal) : undefined;
  if (installed?.outcome === "failed") memory.recordRepairFailure(installed.message);
  if (installed?.outcome !== "ok") {
    const { repairError } = memory;
    const failure = repairError === undefined ? "" : ` (repair failed: ${repairError})`;
    return { found: { ...found, message: found.message + failure }, events: [] };
  }
  const after = await boundary.verify(signal);
  // Installing cannot close every bypass, such as excess permissions.
  if (after.outcome === "open" && after.message === found.message) return { found, events: [] };
  return {
    found: after,
    events: [
      { reason: "GuaranteeChanged", note: `a guard bypass was repaired: ${found.cause ?? found.message}` },
    ],
  };
};

/**
 * Reports a guarded boundary that would deny the next advance. The guarantee is unaffected, and coordinators still try
 * every advance, so a dry run that differs from the real write blocks nothing.
 */
export const checkAdvance = async (
  { deps: { clock }, signal }: ReconcileContext,
  memory: ProbeMemory,
  access: BoundaryAccess,
  findings: Findings["boundary"],
): Promise<Findings["boundary"]> => {
  if (access.kind !== "ready" || findings !== "guarded" || access.boundary.probeAdvance === undefined)
    return findings;
  const { hash, boundary } = access;
  let last = memory.lastAdvance(hash);
  if (last === undefined || elapsed(last.at, clock.mono()) >= probeIntervalMs) {
    const found = await boundary.probeAdvance?.(signal);
    last = { hash, denial: found?.outcome === "denied" ? found.message : undefined, at: clock.mono() };
    memory.recordAdvance(last);
  }
  return last.denial === undefined ? findings : { reason: "AdvanceDenied", message: last.denial };
};

export const reconcileGuarantee = async (
  context: ReconcileContext,
  memory: ProbeMemory,
  access: BoundaryAccess,
  findings: Findings["boundary"],
): Promise<Proof> => {
  const { deps } = context;
  if (access.kind !== "ready" || findings !== "guarded") return unproven;
  let events: readonly PendingEvent[] = [];
  const before = memory.last(access.hash);
  let last = before;
  if (before === undefined || elapsed(before.at, deps.clock.mono()) >= probeIntervalMs) {
    const tried = await probeGuard(context, memory, access);
    const at = deps.clock.mono();
    events = tried.events;
    if (tried.found.outcome === "proven")
      last = {
        hash: access.hash,
        at,
        open: undefined,
        guarantee: tried.found.guarantee,
        scope: tried.found.scope,
      };
    else if (tried.found.outcome === "open")
      last = {
        hash: access.hash,
        at,
        open: tried.found.message,
        openCause: tried.found.cause,
        consequence: tried.found.consequence,
        guarantee: tried.found.guarantee,
        scope: tried.found.scope,
      };
    else if (before === undefined || elapsed(before.at, at) >= proofValidMs)
      // The result is not cached, so the next reconcile probes again.
      return { ...unproven, open: `the guard could not be verified: ${tried.found.message}`, events };
    memory.record(last);
  }
  if (last?.open !== undefined)
    return {
      guarantee: access.onGrant ? (last.guarantee ?? "Advisory") : "Advisory",
      open: last.open,
      openCause: last.openCause,
      consequence: last.consequence,
      scope: last.scope,
      events,
    };
  const verified = last !== before && memory.admitVerifiedTime(deps.clock.mono());
  return {
    guarantee: access.onGrant ? (last?.guarantee ?? "Fenced") : "Advisory",
    open: undefined,
    scope: last?.scope,
    verified,
    events,
  };
};
