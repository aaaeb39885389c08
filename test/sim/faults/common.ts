/** Generates common faults and worker behavior. */
import type { Dice } from "../dice.ts";
import type { LinkFaults } from "../network.ts";
import type { Fault, ResourcePlan, Trigger, Turn } from "../plan.ts";

export const drawTurn = (dice: Dice, durationMs: number): Turn => ({
  thinkMs: dice.int(0, 3_000),
  waitMs: dice.chance(0.3) ? dice.int(0, 8_000) : undefined,
  effects: dice.many(dice.int(1, 4), () => ({
    afterMs: dice.int(10, dice.chance(0.2) ? durationMs : 1_200),
    transactionMs: dice.chance(0.25) ? dice.int(1, 4_000) : 0,
  })),
  stale: dice.chance(0.6) ? dice.int(1, 3) : 0,
  end: dice.pick("release", "release", "release", "crash", "abandon"),
});

/** A short hold. Frequent ownership transfers make replicas race on the Lease and the sequence. */
export const drawQuickTurn = (dice: Dice): Turn => ({
  thinkMs: dice.int(0, 100),
  waitMs: dice.chance(0.1) ? dice.int(0, 1_000) : undefined,
  effects: [{ afterMs: dice.int(1, 150), transactionMs: dice.chance(0.1) ? dice.int(1, 500) : 0 }],
  stale: dice.chance(0.5) ? 1 : 0,
  end: dice.chance(0.9) ? "release" : dice.pick("crash", "abandon"),
});

const someTrouble = (dice: Dice): Partial<LinkFaults> =>
  dice.pick<Partial<LinkFaults>>(
    { cutThere: true, cutBack: true },
    { cutThere: true },
    { cutBack: true },
    { refused: true },
    { loses: 0.3 },
    { losesAnswers: 0.4 },
    { doubles: 0.5 },
    { slowMs: dice.int(100, 4_000) },
    { loses: 0.1, losesAnswers: 0.2, doubles: 0.2, slowMs: 500 },
  );

/** Kinds with many variants are repeated to give them more weight. */
export const faultKinds = [
  ...(["pause", "pause", "crash", "crash", "crash", "trouble", "trouble", "trouble", "trouble"] as const),
  ...(["hold", "hold", "wall", "rate", "watches", "force", "delete-lease", "delete-resource"] as const),
  ...(["put-back", "put-back", "bare-write"] as const),
  ...(["delete-namespace", "edit-lease", "spec", "move", "restore", "boundary-restart", "roll"] as const),
  "second-leader",
] as const;
type FaultKind = (typeof faultKinds)[number];

export interface FaultContext {
  /** Contended runs repeat a few kinds, which makes rare combinations more likely. */
  kinds: [FaultKind, ...FaultKind[]];
  replicas: number;
  workers: number;
  resources: ResourcePlan[];
  untilMs: number;
  /** A run may restore etcd or the boundary. Restoring both is unrecoverable. */
  restores: "etcd" | "boundary" | "none";
}

/** Draws a timed fault or one triggered by a protocol step, because most races occur between steps. */
export const drawFault = (dice: Dice, cast: FaultContext): Fault => {
  const fault = timedFault(dice, cast);
  if (!dice.chance(0.4)) return fault;
  const index = "who" in fault && fault.who === "replica" ? fault.index : dice.int(0, cast.replicas - 1);
  return { ...fault, trigger: drawTrigger(dice, index) };
};

export const drawTrigger = (dice: Dice, index: number): Trigger => {
  const when = dice.pick<Trigger["when"]>("read", "there", "back", "advance", "advanced", "reopen");
  const holdMs = dice.pick(0, dice.int(1, 500), dice.int(500, 6_000), 11_000);
  const of = dice.pick<Trigger["of"]>("anything", "leases", "grants", "makes");
  return { index, when, of, holdMs, late: dice.chance(0.3), reset: dice.chance(0.5) };
};

const timedFault = (dice: Dice, cast: FaultContext): Fault => {
  const atMs = dice.int(500, cast.untilMs);
  const who = dice.pick("replica", "worker");
  const index = dice.int(0, (who === "replica" ? cast.replicas : cast.workers) - 1);
  const resource = dice.int(0, cast.resources.length - 1);
  const lasting = () => dice.int(500, dice.chance(0.5) ? 4_000 : 25_000);
  const guarded = cast.resources[resource]?.boundary === "OnGrant";
  const kind = dice.pick(...cast.kinds);
  switch (kind) {
    case "pause":
      return { atMs, kind, who, index, forMs: lasting() };
    case "crash":
      return {
        atMs,
        kind,
        who,
        index,
        restartMs: dice.int(50, 4_000),
      };
    case "trouble": {
      const on = dice.pick("replica-api", "replica", "worker", "worker-boundary", "boundary", "store", "api");
      const of = {
        "replica-api": cast.replicas,
        replica: cast.replicas,
        worker: cast.workers,
        "worker-boundary": cast.workers,
        boundary: cast.resources.length,
        store: 1,
        api: 1,
      }[on];
      return { atMs, kind, on, index: dice.int(0, of - 1), trouble: someTrouble(dice), forMs: lasting() };
    }
    case "hold": {
      const on = dice.pick("replica-api", "worker", "worker-boundary");
      const of = on === "replica-api" ? cast.replicas : cast.workers;
      const forMs = dice.chance(0.2) ? 1_000_000 : lasting();
      return { atMs, kind, on, index: dice.int(0, of - 1), phase: dice.pick("there", "back"), forMs };
    }
    case "wall":
      return { atMs, kind, who, index, ms: dice.pick(-3_600_000, 3_600_000, -1_000) };
    case "rate":
      return { atMs, kind, who, index, rate: dice.pick(0.5, 0.9, 1.1, 2), forMs: lasting() };
    case "watches":
      return {
        atMs,
        kind,
        index: dice.int(0, cast.replicas - 1),
        how: dice.pick("cut", "silent", "compacted"),
      };
    case "force":
    case "delete-lease":
      return { atMs, kind, resource };
    case "put-back":
      return { atMs, kind, resource, backMs: dice.int(0, 8_000), forced: dice.chance(0.2) };
    case "bare-write":
      return { atMs, kind, resource };
    case "delete-resource":
      return { atMs, kind, resource, againMs: dice.int(100, 6_000) };
    case "delete-namespace":
      return { atMs, kind, againMs: dice.int(3_000, 6_000) };
    case "edit-lease": {
      // Admission policies forbid lowering or invalidating the token. Only a resource with a boundary survives it.
      const how = guarded
        ? dice.pick("holder", "nobody", "time", "lower", "void", "unlabelled", "format")
        : dice.pick("holder", "nobody", "time", "format");
      return { atMs, kind, resource, how };
    }
    case "move":
      if (guarded) return { atMs, kind, resource, back: false };
      return { atMs, kind: "force", resource };
    case "spec": {
      return {
        atMs,
        kind,
        resource,
        change: dice.pick("floor", "duration", "suspend"),
        forMs: lasting(),
      };
    }
    case "restore":
      if (cast.restores === "etcd")
        return { atMs, kind: "etcd-restore", backMs: dice.int(500, 15_000), noticed: dice.chance(0.5) };
      if (cast.restores === "boundary" && guarded)
        return { atMs, kind: "boundary-restore", resource, backMs: dice.int(500, 15_000) };
      return { atMs, kind: "boundary-restart", resource };
    case "boundary-restart":
      return { atMs, kind, resource };
    case "roll":
      return { atMs, kind, index: dice.int(0, cast.replicas - 1) };
    case "second-leader":
      return { atMs, kind };
  }
};
