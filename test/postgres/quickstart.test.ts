import path from "node:path";
import { expect, test } from "vitest";
import { python, pythonEnvironment } from "../applications/installed.ts";
import { prepareClone, readNpmSettings } from "../support/cli/clone.ts";
import { expectLines, followGuide, prepareReader, slowly } from "../support/cli/reader.ts";
import { listBlocks } from "../support/markdown-commands.ts";

const page = "docs/getting-started/quickstart.md";

test("the quickstart works as printed", { timeout: 300_000 }, async () => {
  const steps = listBlocks(page, "sh");
  const outputs = listBlocks(page, "text");
  expect([steps.length, outputs.length]).toEqual([3, 3]);
  const [start = "", work = "", takeOver = ""] = steps;
  const [first = "", second = "", rejected = ""] = outputs;
  const files = { "worker.py": listBlocks(page, "python").join("") };
  const { open } = prepareReader(files, pythonEnvironment, [path.dirname(python)]);

  await using server = open(start);
  await expect.poll(server.output, slowly).toContain("database URL");
  await using alice = open(work);
  await expectLines(alice.output, first);
  await using bob = open(takeOver);
  await expectLines(bob.output, second);
  await expectLines(alice.output, rejected);
  // exec reports the lost lease instead of the exit code of Python.
  await expect.poll(alice.exitCode, slowly).toBe(122);
  expect(bob.exitCode()).toBeNull();
});

test("the TypeScript guide's worker reaches a rejected write", { timeout: 300_000 }, async () => {
  const guide = "docs/guides/typescript.md";
  const [program = ""] = listBlocks(guide, "js");
  const env = { ...(await readNpmSettings()), CLONE: (await prepareClone()).clone };
  const files = { "package.json": "{}", "worker.mjs": program };
  const output = await followGuide(guide, prepareReader(files, env, [path.dirname(process.execPath)]));
  expect(output).toContain(listBlocks(guide, "text").join(""));
});
