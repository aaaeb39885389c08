/** Runs seed ranges, and shrinks and reports failures. */
import { describeFault, type Fault } from "./plan.ts";
import { type Counts, type Simulated, type SimulateOptions, simulate } from "./simulate.ts";

/** The command that replays a seed without the skipped faults. */
const replayCommand = (seed: number, skip: readonly number[]): string =>
  `node test/sim/replay.ts ${seed}${skip.length > 0 ? ` --skip ${skip.join(",")}` : ""}`;

/** Removes the faults at the given indexes. */
export const without = (schedule: readonly Fault[], skip: ReadonlySet<number>): Fault[] =>
  schedule.filter((_, index) => !skip.has(index));

/** Returns the indexes of faults that are not needed to reproduce the violation. `place` must match the original run. */
export const shrink = async (
  { seed, schedule, violations }: Simulated,
  place?: SimulateOptions["place"],
): Promise<number[]> => {
  const broken = violations[0]?.invariant;
  const skip = new Set<number>();
  // Repeat, because removing one fault can make another unnecessary.
  for (let before = -1; before < skip.size; ) {
    before = skip.size;
    for (const index of schedule.keys()) {
      if (skip.has(index)) continue;
      const faults = without(schedule, new Set([...skip, index]));
      const fewer = await simulate({ seed, faults, place });
      if (fewer.violations.some(({ invariant }) => invariant === broken)) skip.add(index);
    }
  }
  return [...skip].toSorted((a, b) => a - b);
};

/** Formats the first violation, its faults and the replay command. */
export const report = ({ seed, violations, schedule }: Simulated, skip: readonly number[]): string => {
  const { invariant, resource, message, at } = violations[0] ?? {};
  return [
    `seed ${seed}: ${invariant} of ${resource} at ${Math.round(at ?? 0)} ms: ${message}`,
    ...without(schedule, new Set(skip)).map((fault) => `  ${describeFault(fault)}`),
    replayCommand(seed, skip),
  ].join("\n");
};

export interface SeedSearch {
  seeds: number;
  seconds: number;
  totals: Counts;
}

const add = (a: Counts, b: Counts): Counts => ({
  operations: a.operations + b.operations,
  granted: a.granted + b.granted,
  renewed: a.renewed + b.renewed,
  released: a.released + b.released,
  forced: a.forced + b.forced,
  takeovers: a.takeovers + b.takeovers,
  accepted: a.accepted + b.accepted,
  staleRefused: a.staleRefused + b.staleRefused,
  requests: a.requests + b.requests,
  virtualMs: a.virtualMs + b.virtualMs,
});

/** Runs seeds `first` to `last`. Throws a report at the first violation. */
export const searchSeeds = async (first: number, last: number): Promise<SeedSearch> => {
  const started = performance.now();
  let totals: Counts | undefined;
  for (let seed = first; seed <= last; seed += 1) {
    const run = await simulate({ seed });
    if (run.violations.length > 0) throw new Error(report(run, await shrink(run)));
    totals = totals === undefined ? run.counts : add(totals, run.counts);
  }
  if (totals === undefined) throw new Error("no seeds");
  return { seeds: last - first + 1, seconds: (performance.now() - started) / 1000, totals };
};

/** Summarizes a search in one line. */
export const describeSearch = ({ seeds, seconds, totals }: SeedSearch): string =>
  `${seeds} seeds, no violations: ${(seeds / seconds).toFixed(1)} seeds/s, ${(totals.virtualMs / 3_600_000).toFixed(1)} virtual hours, ${totals.operations} operations, ${totals.granted} grants, ${totals.staleRefused} stale effects rejected`;
