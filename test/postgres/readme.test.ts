import path from "node:path";
import { expect, test } from "vitest";
import { python } from "../applications/installed.ts";
import { exec } from "../harness/local-cluster/exec.ts";
import { cacheWheels, prepareClone } from "../support/cli/clone.ts";
import { expectLines } from "../support/cli/reader.ts";
import { openTerminal } from "../support/cli/terminal.ts";
import { readCommand, readShellBlock, runMarkdownCommands } from "../support/markdown-commands.ts";
import { runGit } from "../support/release/checkout.ts";

test("the README's commands reach a rejected write on dev", { timeout: 400_000 }, async () => {
  const { clone, env } = await prepareClone(`${path.dirname(python)}:${process.env["PATH"]}`);
  const reader = { ...env, ...(await cacheWheels()) };

  await exec("bash", ["-c", readCommand("README.md", "npm install -g .")], { cwd: clone, env: reader });
  await using server = openTerminal(readCommand("README.md", "fenceline dev --postgres"), clone, reader);
  await expectLines(server.output, "database URL");
  const [output] = await runMarkdownCommands(readShellBlock("README.md", "pip install"), reader, clone);

  expect(output).toMatch(/\nPostgreSQL rejected the write: stale_fencing_token\n$/);
  expect(output).not.toContain("Traceback");
  await expect(
    exec(path.join(clone, ".venv/bin/python"), ["examples/stale_write.py"], {
      cwd: clone,
      env: { ...reader, PGHOST: clone, DATABASE_URL: "" },
    }),
  ).rejects.toThrow("Start fenceline dev --postgres");
  expect(await runGit(clone, "status", "--porcelain")).toBe("");
});
