/** Derives a simulation plan from a seed. */
import { makeDice } from "./dice.ts";
import { clusteredPlanOf } from "./faults/clustered.ts";
import type { Fault, Plan, ResourcePlan, WorkerPlan } from "./plan.ts";
import { drawRareFault } from "./faults/rare.ts";
import { type FaultContext, faultKinds, drawFault, drawQuickTurn, drawTurn } from "./faults/common.ts";

/** Whether the fault switches to a boundary that lacks the current high-water mark. */
const isMove = (fault: Fault): boolean => fault.kind === "move" || ("also" in fault && fault.also === "move");
/** Whether the fault loses token state in the cluster. Recovery then depends on the boundary's high-water mark. */
const losesTokenState = (fault: Fault): boolean =>
  fault.kind === "etcd-restore" ||
  (fault.kind === "edit-lease" && fault.how === "lower") ||
  (fault.kind === "sequence" && (fault.how === "gone" || fault.how === "lower"));

/** Whether the fault rolls back the boundary, including any externally raised high-water mark. */
const isRewind = (fault: Fault): boolean => fault.kind === "boundary-restore";

/** Even seeds use clustered faults; odd seeds draw from all kinds. */
export const makePlan = (seed: number): Plan => {
  const dice = makeDice(seed);
  if (seed % 2 === 0) return clusteredPlanOf(seed, seed / 2, dice);
  const leads = dice.pick("elected", "elected", "elected", "all", "first");
  const replicas = dice.many(dice.pick(2, 2, 3), (index) => ({
    rate: dice.chance(0.2) ? dice.pick(0.95, 1.05) : 1,
    leads:
      leads === "elected"
        ? ("elected" as const)
        : leads === "all" || index === 0
          ? ("always" as const)
          : ("never" as const),
  }));
  const contended = dice.chance(0.5);
  const kinds: FaultContext["kinds"] = contended
    ? [dice.pick(...faultKinds), ...dice.many(dice.int(0, 2), () => dice.pick(...faultKinds))]
    : [...faultKinds];
  const restores = dice.pick<FaultContext["restores"]>("etcd", "boundary", "none", "none");
  const resources = dice.many(
    contended ? 1 : dice.pick(1, 1, 2),
    (index): ResourcePlan => ({
      name: ["orders", "stock"][index] ?? `r${index}`,
      durationSeconds: dice.pick(3, 4, 6, 9),
      lockDelaySeconds: dice.pick(0, 0, 0, 3),
      reserve: contended ? dice.pick(1, 1, 2, 4) : dice.pick(1, 2, 4, 64),
      boundary:
        restores === "etcd" ? "OnGrant" : dice.pick("OnGrant", "OnGrant", "OnGrant", "OnFirstWrite", "None"),
    }),
  );
  const untilMs = dice.int(10_000, 25_000);
  const workers = dice.many(contended ? dice.int(3, 5) : dice.int(2, 4), (): WorkerPlan => {
    const resource = dice.int(0, resources.length - 1);
    const durationMs = (resources[resource]?.durationSeconds ?? 6) * 1000;
    return {
      resource,
      startMs: dice.int(0, 4_000),
      rate: dice.chance(0.2) ? dice.pick(0.95, 1.05) : 1,
      turns: contended
        ? dice.many(dice.int(4, 14), () => drawQuickTurn(dice))
        : dice.many(dice.int(1, 4), () => drawTurn(dice, durationMs)),
    };
  });
  const cast: FaultContext = {
    kinds,
    replicas: replicas.length,
    workers: workers.length,
    resources,
    untilMs,
    restores,
  };
  const common = dice.many(dice.chance(0.1) ? 0 : dice.int(1, contended ? 12 : 7), () =>
    drawFault(dice, cast),
  );
  const rareDice = makeDice(seed + 0.5);
  const rare = rareDice.many(rareDice.pick(0, 2, 3, 4), () => drawRareFault(rareDice, cast));
  const faults = [...common, ...rare]
    .toSorted((a, b) => a.atMs - b.atMs)
    .filter((fault, _, all) => !(losesTokenState(fault) && all.some(isRewind)))
    .filter((fault, _, all) => !(isMove(fault) && all.some(losesTokenState)))
    .filter(({ kind }, _, all) => !(kind === "mark" && all.some(isRewind)));
  const healAtMs = untilMs + 5_000;
  // 75 s covers the longest backoff, the detection of a silent watch and the next boundary check.
  const repairable = faults.every(({ kind }) => kind !== "exhaust");
  const calmAtMs = dice.chance(0.25) && repairable ? healAtMs + 75_000 : undefined;
  const endMs = calmAtMs === undefined ? healAtMs + 5_000 : calmAtMs + 25_000;
  return { seed, replicas, resources, workers, faults, healAtMs, calmAtMs, endMs };
};
