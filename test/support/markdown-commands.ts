/**
 * Runs the commands of a documentation page as printed.
 *
 * All `sh` blocks run in order in one bash process, by default in the repository root. Any failing command fails the run.
 * A `text` block directly after an `sh` block is its expected output: each line must appear, in order. Runs of
 * whitespace are equivalent, and `...` matches any text within a line.
 */
import { readFileSync } from "node:fs";
import path from "node:path";
import { ExecError, exec } from "../harness/local-cluster/exec.ts";

const root = path.join(import.meta.dirname, "../..");
const separator = "\u001e";
const shellBlock = /^```sh\n([^]*?)^```$(?:\s*^```text\n([^]*?)^```$)?/gm;

/**
 * Returns the `sh` block of `page` that contains `text`, with its expected output.
 *
 * @throws Error unless exactly one block contains it.
 */
export const readShellBlock = (page: string, text: string): string => {
  const blocks = readFileSync(path.join(root, page), "utf8").match(shellBlock) ?? [];
  const matches = blocks.filter((block) => block.includes(text));
  if (matches.length !== 1) throw new Error(`${page} has ${matches.length} sh blocks containing "${text}"`);
  return matches.join("");
};

/**
 * Returns `command`, for a page that shows it inline or in a block whose other commands must not run.
 *
 * @throws Error unless the page shows it as a whole code span or line.
 */
export const readCommand = (page: string, command: string): string => {
  const shown = readFileSync(path.join(root, page), "utf8").split(/`|\n| +#/);
  if (!shown.includes(command)) throw new Error(`${page} does not show the command "${command}"`);
  return command;
};

/** Returns the contents of the code blocks of `page` in `language`. */
export const listBlocks = (page: string, language: string): string[] =>
  [...readFileSync(path.join(root, page), "utf8").matchAll(/^```(\w*)\n([^]*?)^```$/gm)]
    .filter(([, found]) => found === language)
    .map(([, , code = ""]) => code);

const toPattern = (line: string): string =>
  line
    .trim()
    .split("...")
    .map((part) => part.replaceAll(/[^\w\s]/g, "\\$&").replaceAll(/\s+/g, "[ \\t]+"))
    .join(".*");

/**
 * Returns the output (stdout and stderr) of each `sh` block. `env` is the complete environment.
 *
 * @throws Error with the block and its output, if it fails or its output differs from the page.
 */
export const runMarkdownCommands = async (
  markdown: string,
  env: NodeJS.ProcessEnv,
  cwd = root,
): Promise<string[]> => {
  const blocks = [...markdown.matchAll(shellBlock)];
  if (blocks.length === 0) throw new Error("the page has no sh block");
  const script = blocks.map(([, commands]) => commands).join(`printf '${separator}'\n`);
  const stdout = await exec("bash", ["-euo", "pipefail", "-c", `exec 2>&1\n${script}`], { cwd, env }).catch(
    (error: unknown) => {
      if (!(error instanceof ExecError)) throw error;
      const printed = error.stdout.split(separator);
      throw new Error(`${blocks[printed.length - 1]?.[1]}exited with ${error.code}:\n${printed.at(-1)}`);
    },
  );
  const outputs = stdout.split(separator);
  for (const [index, [, commands, expected]] of blocks.entries()) {
    const lines = expected?.trim().split(/\n+/) ?? [];
    const pattern = new RegExp(lines.map((line) => `^[ \\t]*${toPattern(line)}[ \\t]*$`).join("[^]+?"), "m");
    if (!pattern.test(outputs[index] ?? ""))
      throw new Error(`${commands}printed:\n${outputs[index]}but the page shows:\n${expected}`);
  }
  return outputs;
};
