import { execFileSync, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { trackDescendants } from "../../../src/cli/commands/exec/process/descendants.ts";
import {
  granted,
  rejection,
  type ScriptedCoordinator,
  startCoordinator,
} from "../../support/cli/coordinator.ts";
import { killAllRuns, exec, isAlive, type Run } from "../../support/cli/process.ts";

const timeout = 60_000;
let coordinator: ScriptedCoordinator;

beforeEach(async () => {
  coordinator = await startCoordinator();
  const lease = { leaseDurationMs: 60_000, renewAfterMs: 200 };
  coordinator.on["acquire"] = () => granted("42", lease);
  coordinator.on["renew"] = () => ({ status: 200, body: lease });
});
afterEach(async () => {
  killAllRuns();
  await coordinator[Symbol.asyncDispose]();
});

/** Runs its arguments on a pseudo-terminal; what the test writes to stdin is typed there. */
const terminal = [
  "python3",
  "-c",
  "import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))",
];
const idle = "echo ready; while :; do sleep 0.05; done";
const printedPids = (run: Run): number[] =>
  [...run.stdout().matchAll(/pid (\d+)/g)].map(([, pid]) => Number(pid));
const loseLease = (): void => {
  coordinator.on["renew"] = () => rejection("lost", { reason: "superseded" });
};

describe("exec after losing the lease", { timeout }, () => {
  it.each([
    ["with redirected streams", []],
    ["on a terminal", terminal],
  ])("stops descendants in other groups and sessions %s", async (_, launcher) => {
    const script = `
      worker='trap "" HUP TERM; echo "pid $$"; exec sleep 50 >/dev/null 2>&1'
      timeout 50 sh -c "$worker" &
      env -i setsid sh -c "$worker" &
      (setsid sh -c "$worker" &)
      wait`;
    const run = exec(coordinator, ["sh", "-c", script], ["--grace", "0.2"], launcher);
    await expect.poll(() => printedPids(run), { timeout }).toHaveLength(3);
    loseLease();
    expect(await run.ended).toBe(122);
    expect(await Promise.all(printedPids(run).map(isAlive))).toEqual([false, false, false]);
  });

  it("spares the other processes of its pipeline", async () => {
    const pipeline = [...terminal, "sh", "-c", '"$@" | { cat && echo spared; }', "sh"];
    const run = exec(coordinator, ["sh", "-c", idle], [], pipeline);
    await run.waitForOutput("ready");
    loseLease();
    await run.ended;
    expect(run.stdout()).toContain("spared");
  });

  it("skips the rest of the grace period on SIGINT", async () => {
    const run = exec(coordinator, ["sh", "-c", `trap "echo ignored" TERM INT; ${idle}`], ["--grace", "3600"]);
    await run.waitForOutput("ready");
    loseLease();
    await run.waitForOutput("ignored");
    run.child.kill("SIGINT");
    expect(await run.ended).toBe(122);
  });

  it("finds a daemon through ps, as on systems without /proc", async () => {
    const marker = randomUUID();
    const shell = spawn("sh", ["-c", "setsid sleep 50 & echo $!"], { env: { ...process.env, marker } });
    const daemon = Number(String(await once(shell.stdout, "data")));
    const list = trackDescendants(shell.pid ?? -1, marker, "ps");
    await expect.poll(() => list().map(({ pid }) => pid), { timeout }).toEqual([daemon]);
    process.kill(daemon);
  });
});

describe("exec on a terminal", { timeout }, () => {
  it("gives the command /dev/tty and SIGWINCH", async () => {
    const script = `echo password; read line </dev/tty; trap 'echo "got $line"; exit 5' WINCH; stty cols 99; ${idle}`;
    const run = exec(coordinator, ["sh", "-c", script], [], terminal);
    await run.waitForOutput("password");
    run.child.stdin?.write("secret\n");
    expect(await run.ended).toBe(5);
    expect(run.stdout()).toContain("got secret");
  });

  it("delivers each Ctrl-C once, and also a SIGINT sent to exec alone", async () => {
    const script = `n=0; trap 'n=$((n+1)); echo "int $n"' INT; trap 'exit $n' TERM; echo "pid $PPID"; ${idle}`;
    const run = exec(coordinator, ["sh", "-c", script], [], terminal);
    await run.waitForOutput("ready");
    const [pid = Number.NaN] = printedPids(run);
    for (const count of [1, 2, 3]) {
      if (count < 3) run.child.stdin?.write("\x03");
      else process.kill(pid, "SIGINT");
      await run.waitForOutput(`int ${count}`);
      const renewals = coordinator.count("renew");
      await expect.poll(() => coordinator.count("renew"), { timeout }).toBeGreaterThan(renewals + 1);
    }
    process.kill(pid, "SIGTERM");
    expect(await run.ended).toBe(3);
  });

  it("supports Ctrl-Z and fg", async () => {
    const shell = [...terminal, "bash", "-mc", '"$@"; echo suspended; fg', "bash"];
    const run = exec(coordinator, ["sh", "-c", "echo ready; read code; exit $code"], [], shell);
    await run.waitForOutput("ready");
    run.child.stdin?.write("\x1a");
    await run.waitForOutput("suspended");
    run.child.stdin?.write("6\n");
    expect(await run.ended).toBe(6);
  });
});

describe("exec as a wrapper", { timeout }, () => {
  it.each([
    ["from a shell", ["bash", "-c", 'nohup "$@"; exit', "bash"], "trap true EXIT"],
    ["from another program", ["nohup"], "true"],
  ])("keeps the command running after SIGHUP when nohup is started %s", async (_, launcher, setup) => {
    const script = `${setup}; trap 'exit 4' TERM; echo "pid $PPID"; ${idle}`;
    const run = exec(coordinator, ["bash", "-c", script], [], launcher);
    await run.waitForOutput("ready");
    const [pid = Number.NaN] = printedPids(run);
    process.kill(pid, "SIGHUP");
    const renewals = coordinator.count("renew");
    await expect.poll(() => coordinator.count("renew"), { timeout }).toBeGreaterThan(renewals + 1);
    process.kill(pid, "SIGTERM");
    expect(await run.ended).toBe(4);
  });

  it("SIGTSTP stops the command too, and SIGCONT continues both", async () => {
    coordinator.on["acquire"] = () => granted("42", { leaseDurationMs: 60_000, renewAfterMs: 20_000 });
    // Use a single process: a shell that is stopped while starting a child waits for it in state D.
    const run = exec(coordinator, ["sh", "-c", 'echo "me $$"; exec sleep 60']);
    await run.waitForOutput("me ");
    const pid = Number(/me (\d+)/.exec(run.stdout())?.[1]);
    const stateOf = async (of: number) => /\) (\S)/.exec(await readFile(`/proc/${of}/stat`, "utf8"))?.[1];
    run.child.kill("SIGTSTP");
    await expect.poll(() => stateOf(run.pid)).toBe("T");
    await expect.poll(() => stateOf(pid)).toBe("T");
    run.child.kill("SIGCONT");
    await expect.poll(() => stateOf(pid)).not.toBe("T");
    run.child.kill("SIGTERM");
    expect(await run.ended).toBe(143);
  });

  it("passes inherited file descriptors and none of its event loop", async () => {
    const file = join(coordinator.directory, "three");
    const script = "echo three >&3; cat <&7; ls -l /proc/$$/fd";
    const redirect = ["-c", 'echo seven | "$@" 3>"$0" 7<&0', file];
    const run = exec(coordinator, ["sh", "-c", script], [], ["sh", ...redirect]);
    expect(await run.ended).toBe(0);
    expect(await readFile(file, "utf8")).toBe("three\n");
    expect(run.stdout()).toMatch(/^seven\n/);
    const direct = execFileSync("sh", [...redirect, "sh", "-c", script], { encoding: "utf8" });
    const pipes = /\d+(?= -> (pipe|anon_inode))/g;
    expect(run.stdout().match(pipes)).toEqual(direct.match(pipes));
  });

  it.each([
    ["#!/bin/sh\r\ntrue\r\n", "Windows (CRLF) line endings"],
    ["#!/no/python\n", "its interpreter /no/python does not exist"],
  ])("explains why the script %j cannot start", async (text, message) => {
    const file = join(coordinator.directory, "script");
    await writeFile(file, text, { mode: 0o755 });
    const run = exec(coordinator, [file]);
    expect(await run.ended).toBe(120);
    expect(run.stderr()).toContain(message);
  });
});
