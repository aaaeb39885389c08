/** Checks that the protocol model satisfies its invariants and that every rule is necessary. */
import { readFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { describe, expect, it } from "vitest";
import { removalRow, rules, scenarioRow } from "../harness/model-checker/page.ts";
import { removals, scenarios } from "../harness/model-checker/scenarios.ts";
import { check, modelFile } from "../harness/model-checker/spin.ts";

const says = await rules();
const long = process.env["FENCELINE_LONG"] !== undefined;
const published = await readFile(join(dirname(modelFile), "README.md"), "utf8");

// A search of the long run may use gigabytes of memory, so those run one at a time.
const options = { concurrent: !long };

describe("with all rules", options, () => {
  it.each(scenarios)("satisfies the invariants: $name", async (scenario) => {
    const verdict = await check(long ? scenario.bounds : scenario.quick, { quick: !long });
    expect(verdict.broken).toBeUndefined();
    expect(verdict.states).toBeGreaterThan(10_000);
    expect(published).toContain(long ? scenarioRow(scenario, verdict) : scenario.name);
  });
});

describe("without a rule", options, () => {
  // The model rarely changes, so the default run samples the rules and the long run checks all of them.
  it.each(removals.filter((_, at) => long || at % 12 === 0))(
    "finds the documented violation: $rule",
    async (removal) => {
      const verdict = await check(removal.bounds, { removed: removal.rule, search: removal.search });
      expect(published).toContain(removalRow(removal, says.get(removal.rule) ?? "", verdict));
    },
  );

  it("lists exactly one removal for each rule", () => {
    expect(removals.map(({ rule }) => rule).toSorted()).toEqual([...says.keys()].toSorted());
  });
});

it("the protocol documentation and the model name the same rules", async () => {
  const protocol = await readFile(join(dirname(modelFile), "../protocol.md"), "utf8");
  const named = [...protocol.matchAll(/\[R (\w+)\]/g)].map(([, rule]) => rule);
  expect(new Set(named)).toEqual(new Set(says.keys()));
});
