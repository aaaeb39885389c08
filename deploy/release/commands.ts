/** Runs the programs that build a release. */
import { spawnSync } from "node:child_process";

/** An expected failure, with a one-line message that gives the cause and the fix. */
export class ReleaseError extends Error {
  override readonly name = "ReleaseError";
}

/**
 * Returns a command's standard output, including surrounding whitespace.
 * @throws ReleaseError with the last line of its error output.
 */
export const readExactly = (program: string, args: readonly string[], cwd?: string): string => {
  const { status, stdout, stderr, error } = spawnSync(program, args, { cwd, encoding: "utf8" });
  if (status === 0) return stdout;
  throw new ReleaseError(
    `${program} ${args[0]} failed: ${error?.message ?? stderr.trim().split("\n").at(-1)}`,
  );
};

/** Like {@link readExactly}, without surrounding whitespace. */
export const read = (program: string, args: readonly string[], cwd?: string): string =>
  readExactly(program, args, cwd).trim();

/** @throws ReleaseError if the environment variable is unset or empty. */
export const readVariable = (name: string): string => {
  const value = process.env[name];
  if (!value)
    throw new ReleaseError(
      `the environment variable ${name} is not set: run this step from the release workflow`,
    );
  return value;
};

/**
 * Runs a command and shows its output.
 * @throws ReleaseError if it fails.
 */
export const run = (
  program: string,
  args: readonly string[],
  options: { cwd?: string; env?: NodeJS.ProcessEnv } = {},
): void => {
  console.log(`\n$ ${[program, ...args].join(" ")}`);
  const { status } = spawnSync(program, args, { ...options, stdio: ["ignore", "inherit", "inherit"] });
  if (status !== 0)
    throw new ReleaseError(
      `${program} ${args[0]} failed: fix the cause above and run the release again; it keeps what is already published`,
    );
};

/** Runs a script's work. A {@link ReleaseError} becomes one line of error output and the exit code 1. */
export const reportErrors = (work: () => void): void => {
  try {
    work();
  } catch (error) {
    if (!(error instanceof ReleaseError)) throw error;
    console.error(`error: ${error.message}`);
    process.exitCode = 1;
  }
};
