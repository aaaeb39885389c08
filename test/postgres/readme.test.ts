import path from "node:path";
import { expect, test } from "vitest";
import { python } from "../applications/installed.ts";
import { cacheWheels, prepareClone } from "../support/cli/clone.ts";
import { expectLines } from "../support/cli/reader.ts";
import { openTerminal } from "../support/cli/terminal.ts";
import { listBlocks, readShellBlock, runMarkdownCommands } from "../support/markdown-commands.ts";
import { runGit } from "../support/release/checkout.ts";

test("the README's commands reach a rejected write on dev", { timeout: 400_000 }, async () => {
  const { clone, env } = await prepareClone(`${path.dirname(python)}:${process.env["PATH"]}`);
  const reader = { ...env, ...(await cacheWheels()) };
  const follow = (text: string) => runMarkdownCommands(readShellBlock("README.md", text), reader, clone);

  await follow("npm install -g .");
  const start = listBlocks("README.md", "sh").find((block) => block.startsWith("fenceline dev")) ?? "";
  await using server = openTerminal(start, clone, reader);
  await expectLines(server.output, "database URL");
  const [output] = await follow("pip install ./clients/python");

  expect(output).toMatch(/\nPostgreSQL rejected the write: stale_fencing_token\n$/);
  expect(output).not.toContain("Traceback");
  expect(await runGit(clone, "status", "--porcelain")).toBe("");
});
