/** Prepares one level and runs it in Vitest. */
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { installPythonPackages } from "../../../examples/demo/python.ts";
import { python } from "../../applications/installed.ts";
import { buildReleasedImages } from "../local-cluster/released-image.ts";
import { describeMissing, type Missing } from "../local-cluster/requirements.ts";
import { cacheSiteGenerator, installReleaseTools } from "../local-registry/install.ts";
import { installSeaweed } from "../seaweedfs/install.ts";
import { buildBundle } from "./bundle.ts";
import { runCommand } from "./command.ts";
import { type Level, root } from "./levels.ts";
import { installPackages } from "./packages.ts";
import { countsOf, listFailures, type Result, type VitestReport } from "./report.ts";

let bundle: string | undefined;

/** Builds the bundle once per run. If that fails, the tests start the sources and report their own errors. */
const bundleEnv = (): NodeJS.ProcessEnv => {
  try {
    return { FENCELINE_TEST_PROGRAM: (bundle ??= buildBundle()) };
  } catch {
    console.log("cannot build the CLI (see npm run build); using the sources");
    return {};
  }
};

const readReport = async (file: string): Promise<VitestReport | undefined> => {
  try {
    return JSON.parse(await readFile(file, "utf8")) as VitestReport;
  } catch {
    return undefined;
  }
};

/** Runs `files`, unless the machine lacks a prerequisite of the whole level. */
export const runLevel = async (
  level: Level,
  files: readonly string[],
  lacking: readonly Missing[],
  env: NodeJS.ProcessEnv,
): Promise<Result> => {
  const emptyResult = { name: level.name, seconds: 0, passed: 0, failed: 0, skipped: 0 };
  const blocking = lacking.filter(({ isPartial }) => !isPartial);
  if (blocking.length > 0) return { ...emptyResult, notRun: describeMissing(blocking) };
  const start = performance.now();
  // Most files do not use these packages, so the level still runs without them.
  const setupFailures: string[] = [];
  for (const directory of level.packages ?? [])
    if (!(await installPackages(directory, env)))
      setupFailures.push(`cannot install the packages of ${directory}`);
  // The sandbox has no network. If this fails, so does the test that needs the packages.
  if (level.name === "e2e")
    for (const install of [
      installSeaweed,
      () => installPythonPackages("langgraph", python),
      ...(env["FENCELINE_LONG"] === "1"
        ? [installReleaseTools, cacheSiteGenerator, buildReleasedImages]
        : []),
    ])
      await install().catch((error: Error) => console.log(error.message));
  const directory = await mkdtemp(join(tmpdir(), "fenceline-test-"));
  try {
    const report = join(directory, "report.json");
    // Pods run in an isolated sandbox, so their tests must run there too.
    const sandbox = level.name === "e2e" ? ["node", "test/harness/local-cluster/cli.ts", "run"] : [];
    const reporters = ["--reporter=default", "--reporter=json", `--outputFile.json=${report}`];
    const command = [...sandbox, "vitest", "run", "--project", level.name, ...reporters, ...files];
    const { code } = await runCommand(command, "shown", { ...env, ...(level.usesBundle && bundleEnv()) });
    const seconds = (performance.now() - start) / 1000;
    const found = await readReport(report);
    const counts = countsOf(found, code);
    return {
      ...emptyResult,
      seconds,
      ...counts,
      failed: counts.failed + setupFailures.length,
      failures: [...setupFailures, ...listFailures(found, root)],
      ...(lacking.length > 0 && { note: `missing: ${lacking.map(({ name }) => name).join(", ")}` }),
    };
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
};
