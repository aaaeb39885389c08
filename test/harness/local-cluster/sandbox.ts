import { type StdioOptions, spawn } from "node:child_process";
import { readlinkSync, writeFileSync } from "node:fs";
import path from "node:path";
import { buildCoreDns, findAssets, installHelm } from "./binaries.ts";
import { ClusterError, childEnvironment, moduleDirectory } from "./config.ts";
import { cgroupOf, makeLabDirectory, removeLab } from "./lab-directory.ts";
import { buildDependencyLayer } from "./image.ts";
import { type ProcessId, identify, until } from "./process.ts";
import { describeMissing, missing } from "./requirements.ts";

export const sandboxScript = path.join(moduleDirectory, "sandbox.sh");

/** Directory of the sandbox that this process runs in, if any. */
export const currentSandbox = (): string | undefined => process.env["FENCELINE_SANDBOX"];

export interface SandboxOptions {
  /** Name of the sandbox directory. Default: random. */
  id?: string;
  stdio?: StdioOptions;
  env?: NodeJS.ProcessEnv;
}

/** A sandbox: a command running in its own Linux namespaces. */
export interface Sandbox extends AsyncDisposable {
  folder: string;
  process: ProcessId;
  /** Exit code of the command (128 + n after signal n). */
  exited: Promise<number>;
}

const signals: Record<string, number> = { SIGHUP: 1, SIGINT: 2, SIGKILL: 9, SIGTERM: 15 };

/**
 * Starts a command in a sandbox with its own network, mount, PID and cgroup namespaces. The sandbox ends when the
 * command or the calling thread exits. It has no external network, so dependencies are built first.
 */
export const startSandbox = async (
  command: readonly string[],
  options: SandboxOptions = {},
): Promise<Sandbox> => {
  const lacking = await missing("nodes");
  if (lacking.length > 0) throw new ClusterError(describeMissing(lacking));
  await findAssets();
  await Promise.all([buildCoreDns(), installHelm()]);
  await buildDependencyLayer();
  const folder = await makeLabDirectory(options.id);
  const env = {
    ...childEnvironment(options.env),
    FENCELINE_SANDBOX: folder,
    FENCELINE_CLUSTER_DIR: path.join(folder, "labs"),
    PATH: `${process.env["PATH"] ?? ""}:/usr/sbin:/sbin`,
  };
  const child = spawn(
    "setpriv",
    ["--pdeathsig", "KILL", "--", "bash", sandboxScript, "sandbox", cgroupOf(folder), ...command],
    { env, stdio: options.stdio ?? "inherit" },
  );
  const exited = new Promise<number>((resolve, reject) => {
    child.once("error", reject);
    child.once("exit", (code, signal) => resolve(code ?? 128 + (signals[signal ?? ""] ?? 0)));
  });
  const id = identify(child.pid ?? 0);
  if (!id) throw new ClusterError("the sandbox did not start");
  writeFileSync(path.join(folder, "pids", "sandbox"), JSON.stringify(id));
  return { folder, process: id, exited, [Symbol.asyncDispose]: () => removeLab(folder) };
};

/** Runs a command in a sandbox and returns its exit code. */
export const runInSandbox = async (
  command: readonly string[],
  options: SandboxOptions = {},
): Promise<number> => {
  await using sandbox = await startSandbox(command, options);
  return await sandbox.exited;
};

/** Waits until a process started by sandbox.sh has its own network. */
export const untilIsolated = (id: ProcessId): Promise<true> =>
  until(
    `namespaces of process ${id.pid}`,
    10_000,
    () => {
      const own = readlinkSync("/proc/self/ns/net");
      return readlinkSync(`/proc/${id.pid}/ns/net`) !== own || undefined;
    },
    10,
  );

/** The command line that runs `command` inside the namespaces of a process started by sandbox.sh. */
export const inside = (id: ProcessId, command: readonly string[]): string[] => {
  const namespaces = ["--net", "--mount", "--ipc", "--cgroup", `--pid=/proc/${id.pid}/ns/pid_for_children`];
  return ["nsenter", `--target=${id.pid}`, ...namespaces, "--", ...command];
};
