import { spawn } from "node:child_process";
import { once } from "node:events";
import { expect, it } from "vitest";
import { isAlive } from "../../support/cli/process.ts";

it("isAlive distinguishes a running process from one that has exited", async () => {
  const child = spawn(process.execPath, ["--eval", "process.stdin.resume()"]);
  const pid = Number(child.pid);
  expect(await isAlive(pid)).toBe(true);
  child.stdin.end();
  await once(child, "exit");
  expect(await isAlive(pid)).toBe(false);
});

it("isAlive counts a zombie as exited", async () => {
  // `cat` replaces the shell and never reaps its child.
  const parent = spawn("sh", ["-c", "sleep 60 & echo $!; exec cat"]);
  const pid = Number(String(await once(parent.stdout, "data")));
  parent.stdin.write("ready\n");
  await once(parent.stdout, "data");
  process.kill(pid, "SIGKILL");
  await expect.poll(() => isAlive(pid), { timeout: 10_000 }).toBe(false);
  expect(process.kill(pid, 0)).toBe(true);
  parent.stdin.end();
});

it("isAlive rejects a PID that a test failed to parse", async () => {
  await expect(isAlive(Number.NaN)).rejects.toThrow(/pid/);
});
