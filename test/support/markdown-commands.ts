/**
 * Runs the commands of a documentation page as printed.
 *
 * All `sh` blocks run in order in one bash process, from the repository root, and any failing command fails the run.
 * A `text` block directly after an `sh` block is its expected output: each line must appear, in order. Runs of
 * whitespace are equivalent, and `...` matches any text within a line.
 */
import path from "node:path";
import { ExecError, exec } from "../harness/local-cluster/exec.ts";

const root = path.join(import.meta.dirname, "../..");
const separator = "\u001e";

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
export const runMarkdownCommands = async (markdown: string, env: NodeJS.ProcessEnv): Promise<string[]> => {
  const blocks = [...markdown.matchAll(/^```sh\n([^]*?)^```$(?:\s*^```text\n([^]*?)^```$)?/gm)];
  if (blocks.length === 0) throw new Error("the page has no sh block");
  const script = blocks.map(([, commands]) => commands).join(`printf '${separator}'\n`);
  const stdout = await exec("bash", ["-euo", "pipefail", "-c", `exec 2>&1\n${script}`], {
    cwd: root,
    env,
  }).catch((error: unknown) => {
    if (!(error instanceof ExecError)) throw error;
    const printed = error.stdout.split(separator);
    throw new Error(`${blocks[printed.length - 1]?.[1]}exited with ${error.code}:\n${printed.at(-1)}`);
  });
  const outputs = stdout.split(separator);
  for (const [index, [, commands, expected]] of blocks.entries()) {
    const lines = expected?.trim().split(/\n+/) ?? [];
    const pattern = new RegExp(lines.map((line) => `^[ \\t]*${toPattern(line)}[ \\t]*$`).join("[^]+?"), "m");
    if (!pattern.test(outputs[index] ?? ""))
      throw new Error(`${commands}printed:\n${outputs[index]}but the page shows:\n${expected}`);
  }
  return outputs;
};
