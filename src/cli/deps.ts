import type { Clock, Random } from "../runtime/clock.ts";

/** An output stream. */
export interface Out {
  write(text: string): unknown;
  isTTY?: boolean | undefined;
  /** Terminal width, if the stream is a terminal. */
  columns?: number | undefined;
}

/** Defaults for `fenceline dev`: any free port, and the same lease duration as in a cluster. */
export const devDefaults = { port: "0", lease: "15" };

/** Flags of `fenceline dev`. */
export interface DevFlags {
  keyColumn?: string;
  profiles?: string;
  file?: readonly string[];
  recursive?: boolean;
  namespace?: string;
  keep?: string;
  port: string;
  lease: string;
  databaseUrlFile?: string;
  postgres?: boolean;
  transactions?: boolean;
  output?: string;
}

/** The subset of Node's `process` that commands use. */
export interface CliProcess {
  readonly pid: number;
  on(event: NodeJS.Signals, listener: (signal: NodeJS.Signals) => void): unknown;
  off(event: NodeJS.Signals, listener: (signal: NodeJS.Signals) => void): unknown;
  /** Like `process.kill`: a negative `pid` selects a process group. Throws if the target does not exist. */
  kill(pid: number, signal: NodeJS.Signals | 0): unknown;
}

export interface CliDeps {
  /** Arguments after the Node executable and script path. */
  argv: readonly string[];
  /** Whether the CLI was invoked as `kubectl fence`. */
  plugin: boolean;
  env: Readonly<Record<string, string | undefined>>;
  stdout: Out;
  stderr: Out;
  clock: Clock;
  random: Random;
  process: CliProcess;
  version: string;
  /** The source revision of this build, or `unknown`. In a checkout it runs git. */
  readRevision: () => string;
  /** Starts the controller. Rejects if startup fails. */
  controller: (options: { config: string }) => Promise<void>;
  /** Starts the gateway. Rejects if startup fails. */
  gateway: (options: { config: string }) => Promise<void>;
  /** Starts the local development server. */
  dev: (flags: DevFlags) => Promise<void>;
}
