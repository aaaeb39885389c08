import { mkdir, symlink } from "node:fs/promises";
import path from "node:path";
import type { NodesLab } from "../../harness/local-cluster/nodes.ts";
import { shellEnvironment } from "../../harness/local-cluster/shell.ts";
import { script } from "../cli/script.ts";
import { readShellBlock, runMarkdownCommands } from "../markdown-commands.ts";

/**
 * Prepares a reader's shell: a working directory, which is also `$RELEASE`, with `kubectl`, `helm`, `fenceline` and
 * `programs` on PATH. Tests share the cluster, so `namespace` replaces the guide's `shop`.
 */
export const openGuideShell = async (lab: NodesLab, namespace: string, programs: string[] = []) => {
  const directory = path.join(lab.folder, `guide-${namespace}`);
  await mkdir(directory);
  await symlink(script, path.join(directory, "fenceline"));
  const env = await shellEnvironment(lab.access);
  env["RELEASE"] = directory;
  env["PATH"] = [directory, path.dirname(process.execPath), ...programs, env["PATH"]].join(":");
  return {
    directory,
    /** Runs the page's `sh` block that contains `text`, and returns its output. */
    run: async (page: string, text: string, variables: NodeJS.ProcessEnv = {}): Promise<string> => {
      const block = readShellBlock(page, text).replaceAll(/\bshop\b/g, namespace);
      return (await runMarkdownCommands(block, { ...env, ...variables }, directory)).join("");
    },
  };
};
