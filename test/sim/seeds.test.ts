import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { makeDurableBoundary } from "./boundary.ts";
import { describeSearch, searchSeeds, report, shrink, without } from "./seed-search.ts";
import { isLong, searchTimeout } from "./long-run.ts";
import type { Fault } from "./plan.ts";
import { makeUncheckedBoundary } from "./baselines.ts";
import { simulate } from "./simulate.ts";

test("invariants hold for the first seed range", {
  timeout: searchTimeout,
}, async () => {
  const seeds = isLong ? 10_000 : 100;
  const found = await searchSeeds(1, seeds);
  console.log(describeSearch(found));
  // The search is meaningful only if it exercised stale writes and takeovers.
  expect(found.totals.staleRefused).toBeGreaterThan(seeds * 2);
  expect(found.totals.takeovers).toBeGreaterThan(seeds * 7);
});

test("produces an identical trace for the same seed", async () => {
  const [once, twice] = [await simulate({ seed: 7 }), await simulate({ seed: 7 })];
  expect(twice.traceHash).toBe(once.traceHash);
  expect((await simulate({ seed: 8 })).traceHash).not.toBe(once.traceHash);
  // The trace must not depend on the process, time zone or locale.
  const { stdout } = await promisify(execFile)("node", [join(import.meta.dirname, "replay.ts"), "7"], {
    env: { ...process.env, TZ: "Pacific/Auckland", LANG: "tr_TR.UTF-8" },
    maxBuffer: 2 ** 28,
  });
  expect(stdout).toContain(`trace ${once.traceHash}`);
});

test("reports a failing seed with a replay command that omits unnecessary faults", async () => {
  // A boundary that ignores tokens accepts a stale write, which needs only some of this seed's faults.
  const run = await simulate({ seed: 93, place: makeUncheckedBoundary });
  const skip = await shrink(run, makeUncheckedBoundary);
  const needed = without(run.schedule, new Set(skip));
  expect(skip.length).toBeGreaterThan(0);
  expect(needed.length).toBeGreaterThan(0);
  const invariants = async (faults: readonly Fault[]) =>
    (await simulate({ seed: 93, place: makeUncheckedBoundary, faults })).violations.map(
      ({ invariant }) => invariant,
    );
  expect(await invariants(needed)).toContain("I4");
  expect(await invariants([])).not.toContain("I4");
  const lines = report(run, skip).split("\n");
  expect(lines).toHaveLength(needed.length + 2);
  expect(lines[0]).toMatch(/^seed 93: I4 of shop\/\w+ at \d+ ms: an effect under token /);
  expect(lines.at(-1)).toBe(`node test/sim/replay.ts 93 --skip ${skip.join(",")}`);
});

test("a finished run can be garbage collected", {
  timeout: 120_000,
}, async () => {
  const left: WeakRef<object>[] = [];
  for (const seed of [1, 2, 3, 4])
    await simulate({
      seed,
      place(options, deps) {
        left.push(new WeakRef(deps.recorder));
        return makeDurableBoundary(options, deps);
      },
    });
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  expect(left.length).toBeGreaterThan(2);
  // One collection is not enough: a background compilation or a pending finalizer can keep a run alive for a while.
  const survivors = async () => {
    // `deref` keeps its target alive until the end of the current turn of the event loop.
    await new Promise((resolve) => void setImmediate(resolve));
    collect();
    return left.filter((each) => each.deref() !== undefined).length;
  };
  await expect.poll(survivors, { timeout: 60_000, interval: 250 }).toBe(0);
});
