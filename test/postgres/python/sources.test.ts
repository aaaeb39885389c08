/** Static checks of the Python code, and the programs of the guide. */
import { mkdtemp, readFile, symlink, writeFile } from "node:fs/promises";
import path from "node:path";
import { expect, inject, test } from "vitest";
import { python, pythonVariables } from "../../../examples/demo/python.ts";
import { root } from "../../harness/runner/levels.ts";
import { cacheWheels } from "../../support/cli/clone.ts";
import { copyClient, followGuide, prepareReader } from "../../support/cli/reader.ts";
import { listBlocks } from "../../support/markdown-commands.ts";
import { isLongRun } from "../examples/matrix.ts";
import { pytest, runPython, timeout } from "./suite.ts";

test("ruff accepts the Python code", { timeout }, async () => {
  const rest = [
    "--no-cache",
    "clients/python",
    "examples",
    "test/applications/bank",
    "test/postgres/examples",
    "test/postgres/python",
    "test/support/release",
  ];
  expect(await runPython(["-m", "ruff", "check", ...rest])).toContain("All checks passed");
  expect(await runPython(["-m", "ruff", "format", "--check", ...rest])).toContain("already formatted");
});

test("mypy accepts the package", { timeout }, async () => {
  const flags = ["--config-file=clients/python/pyproject.toml", "--cache-dir=node_modules/.cache/mypy"];
  expect(await runPython(["-m", "mypy", ...flags, "clients/python/src"])).toContain("no issues found");
});

// Without a cache, mypy needs more than 30 seconds to read the SDKs.
if (isLongRun)
  test("mypy accepts the refund agent and its MCP server", { timeout }, async () => {
    const flags = ["--strict", "--cache-dir=node_modules/.cache/mypy-refunds"];
    const files = ["examples/refunds", "examples/demo/refund_server.py"];
    const env = await pythonVariables("refunds", import.meta.dirname);
    expect(await runPython(["-m", "mypy", ...flags, ...files], env)).toContain("no issues found");
  });

test("the guide's test passes with the installed fixture, outside the checkout", { timeout }, async () => {
  const directory = await mkdtemp(path.join(inject("postgres").folder, "python-guide-"));
  const guide = await readFile(path.join(root, "docs/guides/python.md"), "utf8");
  await writeFile(
    path.join(directory, "test_guide.py"),
    /```python\n(import pytest[^`]+)/.exec(guide)?.[1] ?? "",
  );
  await symlink(path.join(root, "bin/fenceline.js"), path.join(directory, "fenceline"));
  const PATH = [directory, path.dirname(process.execPath), process.env["PATH"]].join(path.delimiter);
  expect(await runPython([...pytest, directory], { PATH })).toMatch(/^1 passed/m);
});

const page = "docs/guides/python.md";
const findBlock = (language: string, text: string) =>
  listBlocks(page, language).find((block) => block.includes(text)) ?? "";

const programs = path.isAbsolute(python) ? [path.dirname(python)] : [];

test("the guide's worker reaches a rejected write", { timeout }, async () => {
  const files = { "worker.py": findBlock("python", "while True") };
  const reader = prepareReader(files, await cacheWheels(), programs);
  copyClient("python", reader.home);
  const output = await followGuide(page, reader);
  expect(output).toContain(listBlocks(page, "text").join(""));
});

test("the guide's worker reaches a rejected checkpoint with the LangGraph section's parts", {
  timeout,
}, async () => {
  const files = {
    "worker.py": findBlock("python", "while True").replace(
      /^RESOURCE[^]+?(?=^while)/m,
      findBlock("python", "StateGraph"),
    ),
  };
  const reader = prepareReader(files, await pythonVariables("langgraph"), programs);
  const output = await followGuide(page, reader, (commands) =>
    commands
      .replace(/^psql .*/m, findBlock("sh", "saver.setup"))
      .replaceAll(/^(pip |.*\.venv).*/gm, "")
      .replaceAll("shop/accounts", "shop/threads"),
  );
  expect(output).toContain(listBlocks(page, "text").join(""));
});
