/** Builds the documentation site. */
import { readFileSync } from "node:fs";
import path from "node:path";
import { run } from "./commands.ts";

/** Without these, the archive would record the order, times, owner and umask of the build. */
const reproducible = [
  "--sort=name",
  "--mtime=2020-01-01Z",
  "--owner=0",
  "--group=0",
  "--numeric-owner",
  "--mode=go=u,go-w",
];

/** Builds in `tree`, a copy of the source with its packages installed. Returns the archive by name. */
export const buildSite = (tree: string, version: string): Record<string, Buffer> => {
  const name = `fenceline-docs-${version}`;
  const cwd = path.dirname(tree);
  run("npm", ["run", "docs:build", "--", "--out", path.join(cwd, name)], { cwd: tree });
  run("tar", ["-czf", `${name}.tgz`, ...reproducible, name], { cwd });
  return { [`${name}.tgz`]: readFileSync(path.join(cwd, `${name}.tgz`)) };
};
