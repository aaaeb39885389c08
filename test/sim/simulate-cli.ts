/**
 * Runs seeds until the first violation, without a test runner:
 *
 *     node test/sim/simulate-cli.ts --seeds 1..500
 *
 * Exit codes: 0 for no violation, 1 for a violation (printed with its seed), 2 for a usage error.
 */
import { parseArgs } from "node:util";
import { describeSearch, searchSeeds } from "./seed-search.ts";

const { values } = parseArgs({ options: { seeds: { type: "string", default: "1..100" } } });
const [, first, last] = /^(\d+)(?:\.\.(\d+))?$/.exec(values.seeds) ?? [];
if (first === undefined) {
  console.error("usage: node test/sim/simulate-cli.ts --seeds FIRST..LAST");
  process.exitCode = 2;
} else
  try {
    console.log(describeSearch(await searchSeeds(Number(first), Number(last ?? first))));
  } catch (error) {
    console.log(error instanceof Error ? error.message : String(error));
    process.exitCode = 1;
  }
