import type { BoundarySnapshot } from "./boundary-read.ts";
import { describeLock } from "../../core/lock-key.ts";
import type { ReconcileContext } from "./context.ts";

/** Counts side effects with an unknown outcome. Returns the previous count if the boundary was not checked. */
export const countUnknownEffects = async (
  { deps, memory, signal }: ReconcileContext,
  { access, check }: BoundarySnapshot,
): Promise<number> => {
  const now =
    access.kind === "ready" && check?.kind === "marks"
      ? (await access.boundary.openEffects?.({ signal }))?.unknown
      : access.kind === "none"
        ? 0
        : undefined;
  if (now === undefined) return memory.unknownEffects;
  const decisions = access.kind === "ready" ? await access.boundary.takeDecisions?.(signal) : undefined;
  for (const { name, id, decision } of decisions ?? [])
    memory.pendingEvents = [
      ...memory.pendingEvents,
      {
        reason: "EffectReconciled",
        note: `${describeLock(`${name}/${id}`, decision.key)} was reconciled as ${decision.state} by ${decision.by}: ${decision.reason}`,
      },
    ];
  deps.metrics.reconciliationPending.inc(now - memory.unknownEffects);
  // The condition change reports the first unknown effect. Further ones need their own event.
  if (memory.unknownEffects > 0 && now > memory.unknownEffects)
    memory.pendingEvents = [
      ...memory.pendingEvents,
      {
        reason: "EffectUnknown",
        note: `${now} effects now have an unknown outcome: see fenceline effects list`,
      },
    ];
  memory.unknownEffects = now;
  return now;
};
