/**
 * Replays one seed of the task simulation and prints its trace. Exits with 1 on a violation.
 *
 *     node test/sim/replay-tasks.ts SEED
 */
import { simulateTasks } from "./tasks.ts";

const { violations, counts } = await simulateTasks(Number(process.argv[2]), (at, what) =>
  console.log(`${at.toFixed(3)} ${what}`),
);
console.log(JSON.stringify(counts));
for (const { invariant, message } of violations) console.log(`${invariant}: ${message}`);
process.exitCode = violations.length > 0 ? 1 : 0;
