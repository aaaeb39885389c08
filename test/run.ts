/**
 * `npm test` and `npm run test:integration`. See `--help`.
 *
 * A selected test that cannot run is a failure. A failure does not stop the run. The last line, `N passed, N failed`,
 * counts all tests plus one per check.
 */
import { constants, tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { ClusterError, childEnvironment } from "./harness/local-cluster/config.ts";
import { describeMissing, missing } from "./harness/local-cluster/requirements.ts";
import { checks, runCheck } from "./harness/runner/checks.ts";
import { forwardSignals, prebuildCluster, runCommand } from "./harness/runner/command.ts";
import { levels, root, selectFiles } from "./harness/runner/levels.ts";
import { installPrerequisites } from "./harness/runner/machine.ts";
import { help, integrationLevels, parseOptions, type RunOptions } from "./harness/runner/options.ts";
import {
  closingLine,
  countFailures,
  describeResult,
  exitCode,
  type Result,
} from "./harness/runner/report.ts";
import { forgetPass, hashSourceTree, readPass, recordPass } from "./harness/runner/resume.ts";
import { runLevel } from "./harness/runner/run-level.ts";

interface Step {
  name: string;
  run(): Promise<Result>;
}

const receivedSignal = forwardSignals();

const watch = async ({ filter = [] }: RunOptions, env: NodeJS.ProcessEnv): Promise<number> => {
  const projects = levels.filter(({ isFast }) => isFast).map(({ name }) => `--project=${name}`);
  return (await runCommand(["vitest", "watch", ...projects, ...filter], "shown", env)).code ?? 1;
};

/** Runs a step and updates its record. A filtered step can lose its record, but never gains one. */
const runStep = async (step: Step, options: RunOptions, env: NodeJS.ProcessEnv): Promise<Result> => {
  const tree = options.filter ? undefined : hashSourceTree();
  if (!options.filter) forgetPass(step.name, env);
  const result = await step.run();
  if (countFailures(result) > 0) forgetPass(step.name, env);
  if (receivedSignal() === undefined) recordPass(result, tree, env);
  return result;
};

/** Installs the prerequisites that it can, and prints the others, before any test starts. */
const prepareLevels = async (options: RunOptions, env: NodeJS.ProcessEnv): Promise<Step[]> => {
  const selected = levels.filter(
    (level) => options.steps.includes(level.name) && selectFiles(level, options).length > 0,
  );
  await installPrerequisites(selected.flatMap(({ needs }) => needs ?? []));
  const steps: Step[] = [];
  for (const level of selected) {
    const lacking = level.needs ? await missing(level.needs) : [];
    if (lacking.length > 0) {
      const extent = lacking.every(({ isPartial }) => isPartial) ? "Some tests of the" : "The";
      console.log(`${extent} ${level.name} level will fail without these prerequisites:`);
      console.log(`  ${describeMissing(lacking, "\n  ")}`);
    }
    steps.push({ name: level.name, run: () => runLevel(level, selectFiles(level, options), lacking, env) });
  }
  return steps;
};

const runSteps = async (options: RunOptions, env: NodeJS.ProcessEnv): Promise<number> => {
  const steps: Step[] = [
    ...checks
      .filter(({ name }) => options.steps.includes(name))
      .map((check) => ({ name: check.name, run: () => runCheck(check, env) })),
    ...(await prepareLevels(options, env)),
  ];
  const needsCluster = steps.some(({ name }) => name === "cluster" || name === "e2e");
  const cancelPrebuild = needsCluster ? prebuildCluster(env) : undefined;

  const results: Result[] = [];
  for (const step of steps) {
    console.log(`\n== ${step.name}`);
    const earlier = options.resume ? readPass(step.name, env) : undefined;
    const result = earlier ?? (await runStep(step, options, env));
    const signal = receivedSignal();
    if (signal !== undefined) {
      cancelPrebuild?.();
      return 128 + constants.signals[signal];
    }
    results.push(result);
    console.log(describeResult(result));
  }
  cancelPrebuild?.();
  const failures = results.flatMap((result) => result.failures ?? []);
  if (failures.length > 0) console.log(`\n== failed tests\n${failures.join("\n")}`);
  console.log(`\n== all\n${results.map(describeResult).join("\n")}`);
  if (!options.level && !options.integration && !options.long)
    console.log(`\nnpm run test:integration runs these levels: ${integrationLevels.join(", ")}`);
  console.log(`\n${closingLine(results)}`);
  const levelNames = levels.map(({ name }) => name);
  return exitCode(results, levelNames);
};

const main = async (): Promise<number> => {
  let options: RunOptions;
  try {
    options = parseOptions();
  } catch (error) {
    console.error(error instanceof Error ? error.message : String(error));
    return 2;
  }
  if (options.help) {
    console.log(help);
    return 0;
  }
  const env = childEnvironment({
    PATH: `${join(root, "node_modules/.bin")}${delimiter}${process.env["PATH"] ?? ""}`,
    // Hundreds of tests start the CLI from source. The compile cache halves its startup time.
    NODE_COMPILE_CACHE: join(tmpdir(), "fenceline-compile-cache"),
    // The control planes, kubectl and Helm are Go programs. A larger heap saves much of their garbage collection.
    GOGC: process.env["GOGC"] ?? "400",
    ...(options.long && { FENCELINE_LONG: "1" }),
  });
  return options.watch ? watch(options, env) : runSteps(options, env);
};

process.exitCode = await main().catch((error: unknown) => {
  // An external test cluster is configured incorrectly.
  if (!(error instanceof ClusterError)) throw error;
  console.error(error.message);
  return 2;
});
