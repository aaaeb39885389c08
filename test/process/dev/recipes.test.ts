/** Runs the example tests in docs/guides/testing.md. */
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, it } from "vitest";
import { installCommand } from "../../support/cli/terminal.ts";
import { readShellBlock, runMarkdownCommands } from "../../support/markdown-commands.ts";

const run = promisify(execFile);
const root = path.join(import.meta.dirname, "../../..");
const timeout = 180_000;

let directory: string;
let env: NodeJS.ProcessEnv;

/** The first block in a language that contains `text`. */
const block = (page: string, language: string, text: string): string => {
  const blocks = readFileSync(path.join(root, page), "utf8").matchAll(/```(\w+)\n([^]*?)```/g);
  const found = [...blocks].find(([, of, code]) => of === language && code?.includes(text))?.[2];
  if (found === undefined) throw new Error(`${page} shows no ${language} with ${text}`);
  return found;
};

beforeAll(() => {
  directory = mkdtempSync(path.join(tmpdir(), "fenceline-recipes-"));
  env = { ...process.env, PATH: `${installCommand(directory)}:${process.env["PATH"]}` };
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

it("TypeScript", { timeout }, async () => {
  const source = (file: string) => `"${pathToFileURL(path.join(root, "src", file)).href}"`;
  const file = path.join(directory, "worker.test.mts");
  const code = block("docs/guides/testing.md", "ts", "fenceline/testing")
    .replace('"fenceline"', source("client/index.ts"))
    .replace('"fenceline/testing"', source("dev/testing.ts"));
  writeFileSync(file, code);
  const { stdout } = await run(process.execPath, ["--test", "--test-reporter=tap", file], { env });
  expect(stdout).toMatch(/# pass 1\n# fail 0/);
});

it("the shell recipe keeps the successor's write", { timeout }, async () => {
  const recipe = readShellBlock("docs/guides/testing.md", "FENCELINE_DEV");
  const output = await runMarkdownCommands(recipe, { ...env, TMPDIR: directory }, directory);
  expect(output.join("")).toMatch(/stale_fencing_token[^]+\nsuccessor\n/);
});
