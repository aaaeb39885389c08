import { execFile } from "node:child_process";
import { cp, mkdir, mkdtemp, readFile, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { describe, expect, it, type TestContext, vi } from "vitest";
import { allPackages, missing, type Purpose } from "../../harness/local-cluster/requirements.ts";
import {
  closingLine,
  countsOf,
  describeResult,
  exitCode,
  listFailures,
  type Result,
  type VitestReport,
} from "../../harness/runner/report.ts";

const root = join(import.meta.dirname, "../../..");

const result = (name: string, more: Partial<Result> = {}): Result => ({
  name,
  seconds: 1.25,
  passed: 0,
  failed: 0,
  skipped: 0,
  ...more,
});
const file = (status: string, ...tests: string[]) => ({
  status,
  assertionResults: tests.map((one) => ({ status: one })),
});
const report = (more: Partial<VitestReport>): VitestReport => ({
  numPassedTests: 0,
  numFailedTests: 0,
  numPendingTests: 0,
  numTodoTests: 0,
  testResults: [],
  ...more,
});

describe("test counts of a level", () => {
  it("come from the Vitest report", () => {
    const counts = report({ numPassedTests: 7, numFailedTests: 2, numPendingTests: 1, numTodoTests: 1 });
    expect(countsOf(counts, 1)).toEqual({ passed: 7, failed: 2, skipped: 2 });
  });

  it("include a file that fails before its tests run", () => {
    const testResults = [file("failed"), file("failed", "passed", "failed"), file("passed", "passed")];
    expect(countsOf(report({ numPassedTests: 2, numFailedTests: 1, testResults }), 1).failed).toBe(2);
  });

  it("include an abnormal exit, even with no failed test or no report", () => {
    expect(countsOf(report({ numPassedTests: 3 }), 1)).toEqual({ passed: 3, failed: 1, skipped: 0 });
    expect(countsOf(undefined, null)).toEqual({ passed: 0, failed: 1, skipped: 0 });
  });
});

it("the summary names each failed test and broken file on one line", () => {
  const assertionResults = [
    { status: "passed", fullName: "a grant succeeds" },
    { status: "failed", fullName: "a renewal succeeds", failureMessages: ["lost\n  at /repo/a.test.ts:3"] },
  ];
  const testResults = [
    { name: "/repo/a.test.ts", status: "failed", message: "", assertionResults },
    { name: "/repo/b.test.ts", status: "failed", message: "hook timed out", assertionResults: [] },
  ];
  expect(listFailures(report({ testResults }), "/repo")).toEqual([
    "a.test.ts > a renewal succeeds: lost at a.test.ts:3",
    "b.test.ts: hook timed out",
  ]);
});

describe("the closing line and the exit code", () => {
  const lint = result("lint", { passed: 1 });
  const unit = result("unit", { passed: 40 });
  const levels = ["unit", "e2e"];

  it("sum tests over levels, and one for each check", () => {
    expect(closingLine([lint, unit])).toBe("41 passed, 0 failed");
    expect(exitCode([lint, unit], levels)).toBe(0);
  });

  it("count skipped tests as failed", () => {
    const results = [result("lint", { failed: 1 }), result("unit", { passed: 3, skipped: 2 })];
    expect(closingLine(results)).toBe("3 passed, 3 failed");
    expect(exitCode(results, levels)).toBe(1);
  });

  it("fail when no test ran", () => {
    expect(exitCode([lint, result("unit")], levels)).toBe(1);
    expect(exitCode([], levels)).toBe(1);
    expect(exitCode([lint], levels)).toBe(0);
  });

  it("fail for a level that cannot run", () => {
    const e2e = result("e2e", { notRun: "pods need root" });
    expect(describeResult(e2e)).toMatch(/^FAILED .*not run: pods need root/);
    expect(closingLine([unit, e2e])).toBe("40 passed, 1 failed");
    expect(exitCode([unit, e2e], levels)).toBe(1);
  });
});

describe("machine setup", () => {
  it("lists exactly the required packages in .ci/packages", async () => {
    const lines = (await readFile(join(root, ".ci/packages"), "utf8")).split("\n");
    const listed = lines.filter((line) => line !== "" && !line.startsWith("#"));
    expect(listed.toSorted()).toEqual([...allPackages()].toSorted());
  });

  it("requires test-only tools only when running tests", async () => {
    vi.stubEnv("PATH", "/nonexistent");
    const lacking = async (purpose: Purpose) => (await missing(purpose)).map(({ name }) => name);
    try {
      expect(await lacking("cluster")).toEqual(expect.arrayContaining(["openssl", "promtool"]));
      const cluster = await lacking("api");
      expect(cluster).toContain("openssl");
      expect(cluster).not.toContain("promtool");
    } finally {
      vi.unstubAllEnvs();
    }
  });
});

interface RunnerOutput {
  code: number | string;
  lines: string[];
  errors: string;
}

/** Runs `npm test` of a checkout, with an unrelated cluster configured in the environment. */
const npmTest = (args: string[], more: NodeJS.ProcessEnv = {}, checkout = root) =>
  new Promise<RunnerOutput>((resolve) => {
    const { CI: _ci, FENCELINE_LONG: _long, ...env } = process.env;
    execFile(
      process.execPath,
      [join(checkout, "test/run.ts"), ...args],
      { env: { ...env, KUBECONFIG: "/nowhere", KUBERNETES_SERVICE_HOST: "nowhere", ...more } },
      (error, stdout, stderr) =>
        resolve({
          code: error?.code ?? error?.signal ?? 0,
          lines: stdout.trimEnd().split("\n"),
          errors: stderr,
        }),
    );
  });

describe("npm test", () => {
  it("runs a filtered level, ignores inherited cluster settings and prints a summary", async () => {
    const filters = ["--filter", "unit/harness/environment.test.ts"];
    const { code, lines } = await npmTest(["--level", "unit", ...filters]);
    expect(lines.at(-1)).toBe("1 passed, 0 failed");
    expect(code).toBe(0);
  }, 30_000);

  it.for([
    ["no-such-file", "check the path"],
    ["e2e/pods/jobs", "use --level e2e"],
    ["seeds-second-range", "use --long --level sim"],
  ] as const)("rejects the filter %s, which selects no file, beside one that does", async ([filter, fix]) => {
    expect(await npmTest(["unit/harness/environment", filter])).toMatchObject({
      code: 2,
      errors: `--filter ${filter}: no test file of this run matches; ${fix}\n`,
    });
  });

  it("fails when an external test cluster is only partly configured", async () => {
    expect(await npmTest(["--level", "cluster"], { FENCELINE_TEST_CONTEXT: "mine" })).toMatchObject({
      code: 2,
      errors: expect.stringMatching(/^FENCELINE_TEST_CONTEXT is set but/),
    });
  }, 30_000);

  it("rejects an unknown level or option in one line", async () => {
    expect(await npmTest(["--level", "units"])).toMatchObject({
      code: 2,
      errors: expect.stringMatching(/^--level units: .+\n$/),
    });
    expect(await npmTest(["--quick"])).toMatchObject({ code: 2, errors: expect.stringMatching(/--quick/) });
    expect(await npmTest(["--resume", "lease"])).toMatchObject({
      code: 2,
      errors: "--resume cannot be combined with --filter\n",
    });
    expect(await npmTest(["--resume", "--filter", "lease"])).toMatchObject({
      code: 2,
      errors: "--resume cannot be combined with --filter\n",
    });
  }, 30_000);
});

/** A git checkout with this runner and the given files. */
const makeCheckout = async (files: Record<string, string>, { onTestFinished }: TestContext) => {
  const checkout = await mkdtemp(join(tmpdir(), "fenceline-runner-"));
  onTestFinished(() => rm(checkout, { recursive: true }));
  const inside = async (name: string) => {
    await mkdir(dirname(join(checkout, name)), { recursive: true });
    return join(checkout, name);
  };
  const write = async (name: string, text: string) => writeFile(await inside(name), text);
  for (const name of ["package.json", ".gitignore", "vitest.config.ts", "test/run.ts", "test/harness/runner"])
    await cp(join(root, name), await inside(name), { recursive: true });
  const linked = [
    "examples",
    "test/applications",
    "test/harness/local-cluster",
    "test/harness/local-registry",
    "test/harness/seaweedfs",
    "test/support",
    "node_modules/.bin",
    "node_modules/vitest",
  ];
  for (const name of linked) await symlink(join(root, name), await inside(name));
  for (const [name, text] of Object.entries(files)) await write(name, text);
  await promisify(execFile)("git", ["init", "--quiet"], { cwd: checkout });
  return {
    write,
    remove: (name: string) => rm(join(checkout, name)),
    run: (args: string, env: NodeJS.ProcessEnv = {}) => npmTest(args.split(" "), env, checkout),
  };
};

const testFile = (body: string, it = "it") =>
  `import { it } from "vitest";\n${it}("test", async () => { ${body} });`;

it.for(["unit", "contract"])(
  "a %s test that starts a subprocess fails, even if it catches the error",
  { timeout: 60_000 },
  async (level, context) => {
    const { run } = await makeCheckout(
      {
        [`test/${level}/a.test.ts`]: `import { spawn } from "node:child_process";\n${testFile('spawn("true");')}`,
        [`test/${level}/b.test.ts`]: testFile(
          'try { process.getBuiltinModule("child_process").execSync("true"); } catch {}',
        ),
      },
      context,
    );
    const { lines, errors } = await run(`--level ${level}`);
    expect(lines.at(-1)).toBe("0 passed, 2 failed");
    expect(errors).toMatch(/cannot start true: .* move this test to test\/process/);
  },
);

describe("the two test commands", { timeout: 60_000 }, () => {
  const files = Object.fromEntries(
    ["unit", "system", "model"].map((level) => [`test/${level}/a.test.ts`, testFile("")]),
  );
  /** It has neither the levels' programs nor apt-get, so nothing is installed. */
  const bare = { PATH: "/nonexistent" };

  it("npm test needs no other program, and names the levels that it leaves out", async (context) => {
    const { run } = await makeCheckout(files, context);
    const { code, lines } = await run("a.test", bare);
    expect(lines.slice(-3)).toEqual([
      "npm run test:integration runs these levels: system, model, postgres, sdk, s3, cluster, e2e",
      "",
      "1 passed, 0 failed",
    ]);
    expect(code).toBe(0);
  });

  it("the integration run names missing programs first, runs what it can, and fails", async (context) => {
    const { run } = await makeCheckout(files, context);
    const { code, lines } = await run("--integration", bare);
    const [beforeTests] = lines.join("\n").split("\n== ");
    expect(beforeTests).toMatch(
      /Some tests of the system level will fail[^]*python3[^]*The model level will fail[^]*apt-get install spin/,
    );
    expect(lines.at(-1)).toBe("1 passed, 1 failed");
    expect(code).toBe(1);
  });
});

describe("npm test --resume", { timeout: 120_000 }, () => {
  /** The steps that the summary reports as taken from an earlier run. */
  const resumed = ({ lines }: RunnerOutput) =>
    lines
      .slice(lines.indexOf("== all"))
      .flatMap((line) => /^ok +(\S+) .*from the earlier run at \d/.exec(line)?.[1] ?? []);
  const generator = "src/manifests/generate.ts";

  it.for(["SIGINT", "SIGKILL"])("continues with the step that %s interrupted", async (signal, context) => {
    // The parent of Vitest is the runner.
    const config = `if (process.env.SIGNAL && process.argv.includes("contract")) {
  process.kill(process.ppid, process.env.SIGNAL);
  process.exit(1);
}
${await readFile(join(root, "vitest.config.ts"), "utf8")}`;
    const tests = { "test/unit/a.test.ts": testFile(""), "test/contract/a.test.ts": testFile("") };
    const { run } = await makeCheckout({ ...tests, [generator]: "", "vitest.config.ts": config }, context);
    const args = "--long --level generated --level unit --level contract";
    expect((await run(args, { SIGNAL: signal })).code).toBe(signal === "SIGINT" ? 130 : signal);
    const second = await run(`${args} --resume`);
    expect(resumed(second)).toEqual(["generated", "unit"]);
    expect(second.lines.filter((line) => line.includes(" RUN "))).toHaveLength(1);
    expect(second.lines.at(-1)).toBe("3 passed, 0 failed");
    expect(second.code).toBe(0);
  });

  it("repeats a step after a change to the source tree or the options", async (context) => {
    const { run, write, remove } = await makeCheckout({ [generator]: "", "notes.md": "one" }, context);
    const resume = async (more = "", env = {}) =>
      resumed(await run(`--level generated --resume${more}`, env));
    expect(await resume()).toEqual([]);
    expect(await resume()).toEqual(["generated"]);
    expect(resumed(await run("--level generated"))).toEqual([]);
    expect(await resume(" --long")).toEqual([]);
    expect(await resume("", { FENCELINE_RECOVERY: "all" })).toEqual([]);
    await write("ignored.log", "");
    expect(await resume(" --long")).toEqual(["generated"]);
    for (const change of [
      () => write("notes.md", "two"),
      () => write("new.md", ""),
      () => remove("new.md"),
    ]) {
      await change();
      expect(await resume()).toEqual([]);
    }
  });

  it("repeats a step during which the source tree changed, even if the change is reverted", async (context) => {
    const edit = 'if (process.env.EDIT) process.getBuiltinModule("fs").writeFileSync("new.md", "");';
    const { run, remove } = await makeCheckout({ [generator]: edit }, context);
    expect((await run("--level generated", { EDIT: "1" })).code).toBe(0);
    await remove("new.md");
    expect(resumed(await run("--level generated --resume"))).toEqual([]);
  });

  it("repeats a level that was filtered, skipped a test or failed in its latest run", async (context) => {
    const test = testFile('if (process.env.FAIL) throw new Error("failed");', "it.skipIf(process.env.SKIP)");
    const { run } = await makeCheckout(
      { "test/unit/a.test.ts": testFile(""), "test/unit/b.test.ts": test },
      context,
    );
    const resume = async (env = {}) => (await run("--level unit --resume", env)).lines.at(-1);
    expect((await run("--level unit --filter a.test")).lines.at(-1)).toBe("1 passed, 0 failed");
    expect(await resume({ SKIP: "1" })).toBe("1 passed, 1 failed");
    expect(await resume()).toBe("2 passed, 0 failed");
    expect(await resume({ FAIL: "1" })).toBe("2 passed, 0 failed");
    expect((await run("--level unit --filter b.test", { FAIL: "1" })).code).toBe(1);
    expect(await resume({ FAIL: "1" })).toBe("1 passed, 1 failed");
  });
});
