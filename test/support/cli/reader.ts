/** Follows the local steps of a page as its reader does: in a new home directory, with several terminals. */
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished } from "vitest";
import { clientPrograms } from "../../harness/postgres-servers/installed.ts";
import { root } from "../../harness/runner/levels.ts";
import { listBlocks } from "../markdown-commands.ts";
import { installCommand, openTerminal } from "./terminal.ts";

export const slowly = { timeout: 90_000, interval: 100 };

const maxInstallMs = 240_000;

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

/** Copies a package to its place in a clone, for a guide whose commands need no other file. */
export const copyClient = (language: "java" | "python", home: string): void =>
  cpSync(path.join(root, "clients", language), path.join(home, "clients", language), {
    recursive: true,
    filter: (file) => path.basename(file) !== "target",
  });

/**
 * Runs the first three `sh` blocks of a language guide, which install the package and start `dev`, run the worker and
 * take its lock over. Returns the worker's output.
 */
export const followGuide = async (
  page: string,
  { open }: ReturnType<typeof prepareReader>,
  adapt = (commands: string) => commands,
): Promise<string> => {
  const [install = "", work = "", takeOver = ""] = listBlocks(page, "sh").map((block) => adapt(block));
  await using server = open(install);
  const hasSettled = () => server.exitCode() !== null || server.output().includes("database URL");
  await expect.poll(hasSettled, { ...slowly, timeout: maxInstallMs }).toBe(true);
  expect(server.output()).toContain("database URL");
  await using worker = open(work);
  await expectLines(worker.output, "acquired");
  await using successor = open(takeOver);
  await expect.poll(successor.exitCode, slowly).toBe(0);
  await expect.poll(worker.output, slowly).toMatch(/^lost:.*\n/m);
  return worker.output();
};
