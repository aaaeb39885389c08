import type { Clock, Random } from "../runtime/clock.ts";

/** Where output goes. */
export interface Out {
  write(text: string): unknown;
  isTTY?: boolean | undefined;
  /** Width of the terminal, where it is one. */
  columns?: number | undefined;
}

/** Of `fenceline dev`: any free port, and the lease of a cluster. */
export const devDefaults = { port: "0", lease: "15" };

/** Flags of `fenceline dev`. */
export interface DevFlags {
  profiles?: string;
  file?: readonly string[];
  recursive?: boolean;
  namespace?: string;
  keep?: string;
  port: string;
  lease: string;
  databaseUrlFile?: string;
  postgres?: boolean;
  output?: string;
}

/** What commands need of the process they run in. */
export interface CliProcess {
  readonly pid: number;
  on(event: NodeJS.Signals, listener: (signal: NodeJS.Signals) => void): unknown;
  off(event: NodeJS.Signals, listener: (signal: NodeJS.Signals) => void): unknown;
  /** As `process.kill`: a negative `pid` names a process group; throws where there is none. */
  kill(pid: number, signal: NodeJS.Signals | 0): unknown;
}

export interface CliDeps {
  /** Without node and script. */
  argv: readonly string[];
  /** Called as `kubectl fence`. */
  plugin: boolean;
  env: Readonly<Record<string, string | undefined>>;
  stdout: Out;
  stderr: Out;
  clock: Clock;
  random: Random;
  process: CliProcess;
  version: string;
  /** Starts the controller, and throws where it cannot even begin. */
  controller: (options: { config: string }) => Promise<void>;
  /** Starts the gateway, and throws where it cannot even begin. */
  gateway: (options: { config: string }) => Promise<void>;
  /** Starts Fenceline on this machine. */
  dev: (flags: DevFlags) => Promise<void>;
}
