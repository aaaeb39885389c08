/** Draws the rare faults of a run. */
import type { Dice } from "../dice.ts";
import { type Fault, rogueCalls } from "../plan.ts";
import type { FaultContext } from "./common.ts";

export const drawRareFault = (dice: Dice, cast: FaultContext): Fault => {
  const atMs = dice.int(2_000, cast.untilMs);
  const resource = dice.int(0, cast.resources.length - 1);
  const guarded = cast.resources[resource]?.boundary === "OnGrant";
  const remembered = guarded && cast.restores === "none";
  const index = dice.int(0, cast.replicas - 1);
  const forMs = dice.int(500, 6_000);
  const rogueCall = (): Fault => ({ atMs, kind: "rogue-call", resource, call: dice.pick(...rogueCalls) });
  const mark = (): Fault => {
    const also = dice.pick("nothing", "nothing", "move", "delete", "snatch", "lose", "twin", "shut");
    const how = also === "nothing" ? dice.pick("near", "far", "chased") : "near";
    return { atMs, kind: "mark", resource, how, also };
  };
  const sequence = (): Fault => {
    // Losing sequence state is recoverable only if the boundary retains its high-water mark.
    const forgets = remembered ? (["gone", "lower"] as const) : [];
    return {
      atMs,
      kind: "sequence",
      resource,
      how: dice.pick("sealed", "foreign", "copied", ...forgets),
      forMs,
    };
  };
  const denied = (): Fault => {
    const [verb, what] = dice.pick<[string, string]>(
      ["update", "leases"],
      ["create", "leases"],
      ["update", "fencedsequences/status"],
      ["patch", "fencedresources/status"],
    );
    return {
      atMs,
      kind: "denied",
      resource,
      verb,
      what,
      reason: dice.pick("Forbidden", "TooManyRequests"),
      forMs,
    };
  };
  const reset = (): Fault => {
    const also = dice.pick("nothing", "termless", ...(guarded ? (["move", "move"] as const) : []));
    const [holdMs, times] = [dice.int(0, 3_000), dice.pick(1, 1, 3)];
    return { atMs, kind: "reset", resource, of: dice.pick("grant", "other"), also, holdMs, times };
  };
  const change = (): Fault => {
    const unsupported = guarded ? (["unsupported"] as const) : [];
    return {
      atMs,
      kind: "rare-spec",
      resource,
      change: dice.pick("store", "interval", ...unsupported),
      forMs,
    };
  };
  const kinds: [() => Fault, ...(() => Fault)[]] = [
    rogueCall,
    rogueCall,
    rogueCall,
    rogueCall,
    rogueCall,
    rogueCall,
    sequence,
    sequence,
    denied,
    denied,
    reset,
    reset,
    change,
    ...(guarded ? [mark, mark, mark, (): Fault => ({ atMs, kind: "boundary-issuer", resource, forMs })] : []),
    () => ({ atMs, kind: "churn", times: dice.int(5, 12), forMs }),
    () => ({ atMs, kind: "slow-delete", what: dice.pick("lease", "resource", "leader"), resource, forMs }),
    () => ({ atMs, kind: "unseen-delete", resource, againMs: dice.int(100, 3_000) }),
    () => ({ atMs, kind: "edit-lease", resource, how: dice.pick("termless", "huge") }),
    () => ({ atMs, kind: "bare-leader" }),
    () => ({ atMs, kind: "bug", resource, forMs }),
    () => ({ atMs, kind: "unusable", index, forMs }),
    () => ({ atMs, kind: "resume", index: dice.int(0, cast.workers - 1), restartMs: dice.int(50, 4_000) }),
    () => (dice.chance(0.3) ? { atMs, kind: "exhaust", resource } : rogueCall()),
  ];
  return dice.pick(...kinds)();
};
