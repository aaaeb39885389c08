/** Runs the `wait: Skip` wrapper in the shells that are common in container images. */
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { skipGuard } from "./patch-parts.ts";

const directory = mkdtempSync(join(tmpdir(), "fenceline-skip-"));
afterAll(() => rmSync(directory, { recursive: true }));

const note = join(directory, "pod_skipped");
const [, ...rest] = skipGuard(note);
const shells = ["/usr/bin/dash", "/usr/bin/bash", "/usr/bin/busybox"].filter((path) => existsSync(path));

/** Invokes the shell as `/bin/sh`, as in a container. */
const run = (shell: string, command: readonly string[], env = {}) =>
  spawnSync(shell, [...rest, ...command], {
    argv0: "/bin/sh",
    env: { PATH: process.env["PATH"], ...env },
    encoding: "utf8",
    input: "from outside",
  });

const echoScript = `process.stdout.write(JSON.stringify([process.argv.slice(1), process.env.ODD, require("fs").readFileSync(0, "utf8")]))`;
const odd = [
  "",
  " ",
  "a b",
  "*",
  "$HOME",
  "$(JOB)",
  "`id`",
  "'",
  '"',
  "\\",
  "\\n",
  "a\nb",
  "-n",
  "--",
  "ü",
  "exit 1;",
];

test("at least one shell is installed", () => {
  expect(shells).not.toEqual([]);
});

describe.each(shells)("%s", (shell) => {
  test("preserves arguments, environment and stdin", () => {
    const { stdout, stderr } = run(shell, [process.execPath, "-e", echoScript, "--", ...odd], {
      ODD: odd.join("|"),
    });
    expect(stderr).toBe("");
    expect(JSON.parse(stdout)).toEqual([odd, odd.join("|"), "from outside"]);
  });

  test("preserves the command's exit code and terminating signal", () => {
    for (const code of [0, 1, 137]) expect(run(shell, ["sh", "-c", `exit ${code}`]).status).toBe(code);
    expect(run(shell, [process.execPath, "-e", "process.kill(process.pid, 'SIGTERM')"]).signal).toBe(
      "SIGTERM",
    );
    expect(run(shell, [join(directory, "nothing")]).status).toBe(127);
  });

  test("prints the reason and exits 0 without running a skipped command", () => {
    const why = String.raw`fenceline: this run is skipped: "a" \n %s has it`;
    writeFileSync(note, `${why}\n`);
    expect(run(shell, ["sh", "-c", "echo started; exit 1"])).toMatchObject({ status: 0, stdout: `${why}\n` });
    rmSync(note);
  });
});

test("avoids kubelet variable expansion and uses a marker name that no resource can have", () => {
  expect(skipGuard().join(" ")).not.toMatch(/\$[($]/);
  expect(skipGuard().join(" ")).toContain("/var/run/fenceline/pod_skipped");
});
