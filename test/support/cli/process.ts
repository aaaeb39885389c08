import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { expect } from "vitest";
import type { ScriptedCoordinator } from "./coordinator.ts";
import { script } from "./script.ts";

/** All that a subprocess inherits. `npm test` sets the compile cache, which halves the startup time of the CLI. */
export const inheritedEnv = {
  PATH: process.env["PATH"],
  NODE_COMPILE_CACHE: process.env["NODE_COMPILE_CACHE"],
};

export interface Run {
  child: ChildProcess;
  pid: number;
  stdout: () => string;
  stderr: () => string;
  /** Resolves when `text` appears on stdout or stderr. */
  waitForOutput: (text: string) => Promise<void>;
  /** Exit code, or the signal that ended it. */
  ended: Promise<number | NodeJS.Signals>;
}

const live = new Set<ChildProcess>();

/** Kills processes that a failed test left running. */
export const killAllRuns = (): void => {
  for (const child of live) child.kill("SIGKILL");
};

/** Spawns the CLI as a real process. */
export const fenceline = (
  args: readonly string[],
  env: Record<string, string> = {},
  launcher: readonly string[] = [],
  program = script,
): Run => {
  const [file = "", ...words] = [...launcher, process.execPath, program, ...args];
  const child = spawn(file, words, {
    env: { ...inheritedEnv, HOME: "/nonexistent", ...env },
    stdio: [launcher.length === 0 ? "ignore" : "pipe", "pipe", "pipe"],
  });
  live.add(child);
  let stdout = "";
  let stderr = "";
  child.stdout?.on("data", (chunk: Buffer) => (stdout += chunk.toString()));
  child.stderr?.on("data", (chunk: Buffer) => (stderr += chunk.toString()));
  const ended = once(child, "close").then(([code, signal]) => {
    live.delete(child);
    return (code ?? signal) as number | NodeJS.Signals;
  });
  return {
    child,
    pid: child.pid ?? 0,
    stdout: () => stdout,
    stderr: () => stderr,
    waitForOutput: async (text) => {
      await expect.poll(() => stdout + stderr, { timeout: 30_000, interval: 20 }).toContain(text);
    },
    ended,
  };
};

/** `fenceline exec` on shop/orders against `coordinator`. */
export const exec = (
  coordinator: ScriptedCoordinator,
  command: readonly string[],
  flags: readonly string[] = [],
  launcher: readonly string[] = [],
): Run =>
  fenceline(
    [
      "exec",
      "--resource",
      "shop/orders",
      "--server",
      coordinator.server,
      "--ca-file",
      coordinator.caFile,
      "--token-file",
      coordinator.tokenFile,
      ...flags,
      "--",
      ...command,
    ],
    {},
    launcher,
  );

/** Empty if the process does not exist. A minimal Linux has no `ps`, and macOS has no /proc. */
const readState = (pid: number): Promise<string> =>
  readFile(`/proc/${pid}/stat`, "utf8").then(
    (stat) => stat.slice(stat.lastIndexOf(")") + 2),
    () => spawnSync("ps", ["-o", "state=", "-p", String(pid)], { encoding: "utf8" }).stdout?.trim() ?? "",
  );

/**
 * Whether a process exists. An orphan is a zombie until the init process reaps it, and a zombie counts as exited.
 * @throws Error if `pid` is not a valid PID, or if neither /proc nor `ps` shows the state of its process.
 */
export const isAlive = async (pid: number): Promise<boolean> => {
  const state = await readState(pid);
  try {
    process.kill(pid, 0);
    if (state === "") throw new Error(`cannot read the state of process ${pid}: install ps, or mount /proc`);
    return !/^[ZX]/.test(state);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ESRCH") return false;
    throw error;
  }
};
