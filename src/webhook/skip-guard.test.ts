/** The line that goes before a command with `wait: Skip`, run by the shells that images have. */
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { skipGuard } from "./patch-parts.ts";

const folder = mkdtempSync(join(tmpdir(), "fenceline-skip-"));
afterAll(() => rmSync(folder, { recursive: true }));

const note = join(folder, "pod_skipped");
const [, ...rest] = skipGuard(note);
const shells = ["/usr/bin/dash", "/usr/bin/bash", "/usr/bin/busybox"].filter((path) => existsSync(path));

/** As an image has it: the shell is called `/bin/sh`, whichever it is. */
const run = (shell: string, command: readonly string[], env = {}) =>
  spawnSync(shell, [...rest, ...command], {
    argv0: "/bin/sh",
    env: { PATH: process.env["PATH"], ...env },
    encoding: "utf8",
    input: "from outside",
  });

const tell = `process.stdout.write(JSON.stringify([process.argv.slice(1), process.env.ODD, require("fs").readFileSync(0, "utf8")]))`;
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

test("there is a shell to try", () => {
  expect(shells).not.toEqual([]);
});

describe.each(shells)("%s", (shell) => {
  test("the command gets its own arguments, variables and input, as they are", () => {
    const { stdout, stderr } = run(shell, [process.execPath, "-e", tell, "--", ...odd], {
      ODD: odd.join("|"),
    });
    expect(stderr).toBe("");
    expect(JSON.parse(stdout)).toEqual([odd, odd.join("|"), "from outside"]);
  });

  test("its exit code is the command's, and a signal ends the command itself", () => {
    for (const code of [0, 1, 137]) expect(run(shell, ["sh", "-c", `exit ${code}`]).status).toBe(code);
    expect(run(shell, [process.execPath, "-e", "process.kill(process.pid, 'SIGTERM')"]).signal).toBe(
      "SIGTERM",
    );
    expect(run(shell, [join(folder, "nothing")]).status).toBe(127);
  });

  test("where the turn is skipped the command never starts: it prints why, and ends with success", () => {
    const why = String.raw`fenceline: this turn is skipped: "a" \n %s has it`;
    writeFileSync(note, `${why}\n`);
    expect(run(shell, ["sh", "-c", "echo started; exit 1"])).toMatchObject({ status: 0, stdout: `${why}\n` });
    rmSync(note);
  });
});

test("the kubelet finds no variable to fill in, and a resource of any name is another file", () => {
  expect(skipGuard().join(" ")).not.toMatch(/\$[($]/);
  expect(skipGuard().join(" ")).toContain("/var/run/fenceline/pod_skipped");
});
