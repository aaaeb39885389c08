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

it("isAlive rejects a PID that a test failed to parse", async () => {
  await expect(isAlive(Number.NaN)).rejects.toThrow(/pid/);
});
