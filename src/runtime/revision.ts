/** The source revision of a build. It tells apart builds that have the same version. */
import { fs } from "./builtin.ts";

export const unknownRevision = "unknown";

/** The file in `dist` that records the revision of a bundle. */
export const revisionFile = "revision.txt";

/** The commit that is checked out in `root`, with `-dirty` if tracked files differ from it. */
export const describeCheckout = (root: URL): string => {
  // Otherwise git would report the commit of an enclosing repository.
  if (!fs.existsSync(new URL(".git", root))) return unknownRevision;
  const { status, stdout } = process
    .getBuiltinModule("node:child_process")
    .spawnSync("git", ["describe", "--always", "--dirty", "--abbrev=40", "--exclude=*"], {
      cwd: root,
      encoding: "utf8",
    });
  return status === 0 ? stdout.trim() : unknownRevision;
};

/** @param entry URL of the running `src/main.ts` or `dist/main.js`. */
export const readRevision = (entry: string): string => {
  const recorded = new URL(revisionFile, entry);
  return fs.existsSync(recorded)
    ? fs.readFileSync(recorded, "utf8").trim()
    : describeCheckout(new URL("..", entry));
};
