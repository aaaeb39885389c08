/** Follows the local steps of a page as its reader does: in a new home directory, with several terminals. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished } from "vitest";
import { clientPrograms } from "../../harness/postgres-servers/installed.ts";
import { listBlocks } from "../markdown-commands.ts";
import { installCommand, openTerminal } from "./terminal.ts";

export const slowly = { timeout: 90_000, interval: 100 };

export const expectLines = async (output: () => string, expected: string): Promise<void> => {
  for (const line of expected.trim().split("\n")) await expect.poll(output, slowly).toContain(line);
};

/** The home directory contains `files`, and `programs` are added to the PATH. */
export const prepareReader = (
  files: Record<string, string>,
  env: NodeJS.ProcessEnv = {},
  programs: string[] = [],
) => {
  const home = mkdtempSync(path.join(tmpdir(), "fenceline-reader-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  for (const [name, content] of Object.entries(files)) writeFileSync(path.join(home, name), content);
  const PATH = [installCommand(home), clientPrograms(), ...programs, process.env["PATH"]].join(":");
  return { home, open: (commands: string) => openTerminal(commands, home, { ...env, HOME: home, PATH }) };
};

/**
 * Runs the first three `sh` blocks of a language guide, which start `dev`, run the worker and take its lock over. The
 * caller provides the packages, so only the last line of the first block runs. Returns the worker's output.
 */
export const followGuide = async (
  page: string,
  { open }: ReturnType<typeof prepareReader>,
  adapt = (commands: string) => commands,
): Promise<string> => {
  const [install = "", work = "", takeOver = ""] = listBlocks(page, "sh").map((block) => adapt(block));
  await using server = open(install.trim().split("\n").at(-1) ?? "");
  await expectLines(server.output, "database URL");
  await using worker = open(work);
  await expectLines(worker.output, "acquired");
  await using successor = open(takeOver);
  await expect.poll(successor.exitCode, slowly).toBe(0);
  await expect.poll(worker.output, slowly).toMatch(/^lost:.*\n/m);
  return worker.output();
};
