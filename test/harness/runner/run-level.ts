/** Prepares one level and runs it in Vitest. */
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { installPythonPackages } from "../../../examples/demo/python.ts";
import { python } from "../../applications/installed.ts";
import { ClusterError } from "../local-cluster/config.ts";
import { buildReleasedImages } from "../local-cluster/released-image.ts";
import { cacheSiteGenerator, installReleaseTools } from "../local-registry/install.ts";
import { installSeaweed } from "../seaweedfs/install.ts";
import { buildBundle } from "./bundle.ts";
import { runCommand } from "./command.ts";
import { type Level, listFiles, root } from "./levels.ts";
import { checkPrerequisites, type Machine } from "./machine.ts";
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

/** Runs the files whose path contains one of `filters`. */
export const runLevel = async (
  level: Level,
  filters: readonly string[],
  machine: Machine,
  env: NodeJS.ProcessEnv,
): Promise<Result> => {
  const emptyResult = { name: level.name, seconds: 0, passed: 0, failed: 0, skipped: 0 };
  const files = listFiles(level).filter((file) => filters.some((text) => file.includes(text)));
  if (files.length === 0) return { ...emptyResult, note: "no test files" };
  try {
    const reason = level.needs && (await checkPrerequisites(level.needs, machine, console.log));
    if (reason !== undefined) return { ...emptyResult, notRun: reason };
  } catch (error) {
    // An external test cluster is configured incorrectly.
    if (error instanceof ClusterError) return { ...emptyResult, failed: 1, note: error.message };
    throw error;
  }
  const start = performance.now();
  for (const directory of level.packages ?? [])
    if (!(await installPackages(directory, env)))
      return { ...emptyResult, failed: 1, note: `cannot install the packages of ${directory}` };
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
    return { ...emptyResult, seconds, ...countsOf(found, code), failures: listFailures(found, root) };
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
};
