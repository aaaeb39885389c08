/** A git repository with a copy of this checkout, including its uncommitted changes. */
import { cpSync, symlinkSync, writeFileSync } from "node:fs";
import path from "node:path";
import { exec } from "../../harness/local-cluster/exec.ts";
import { root } from "../../harness/runner/levels.ts";

export const runGit = (cwd: string, ...args: string[]): Promise<string> =>
  exec("git", ["-c", "user.name=test", "-c", "user.email=test@example.com", ...args], { cwd });

/** Commits the copy, with the contents in `replaced` instead of those files' own. Returns the revision. */
export const copyCheckout = async (
  checkout: string,
  replaced: Record<string, string> = {},
): Promise<string> => {
  const listed = await runGit(root, "ls-files", "-z", "--cached", "--others", "--exclude-standard");
  for (const file of listed.split("\0").filter(Boolean))
    cpSync(path.join(root, file), path.join(checkout, file), { verbatimSymlinks: true });
  for (const [file, text] of Object.entries(replaced)) writeFileSync(path.join(checkout, file), text);
  symlinkSync(path.join(root, "node_modules"), path.join(checkout, "node_modules"));
  await runGit(checkout, "init");
  await runGit(checkout, "add", ".");
  await runGit(checkout, "commit", "--message=release");
  return (await runGit(checkout, "rev-parse", "HEAD")).trim();
};
