/** Builds the images of the released commits from this repository's history, each with its own Dockerfile. */
import { mkdir, readFile, rm } from "node:fs/promises";
import path from "node:path";
import { cached, reportToStderr, withProgress } from "./build.ts";
import { exec } from "./exec.ts";
import { buildCheckout } from "./image.ts";

const root = path.join(import.meta.dirname, "../../..");

export const releasedCommits = ["dc53770", "158f451", "388092f", "3850b29e", "45b9972f"] as const;

/** Every user of these commits pushed an image to a repository of their own. */
export const releasedRepository = "localhost/platform/own-build";

/** Returns the path of a Docker archive with `releasedRepository:COMMIT`. The first call needs an npm registry. */
export const buildReleasedImage = async (commit: string): Promise<string> => {
  const name = `${releasedRepository}:${commit}`;
  const folder = await cached("released", [name, process.version, process.arch], reportToStderr, (folder) =>
    withProgress(`building the image of ${commit}`, reportToStderr, async () => {
      const cwd = path.join(folder, "checkout");
      await mkdir(cwd);
      await exec("git", ["archive", "-o", path.join(cwd, "source.tar"), commit], { cwd: root });
      await exec("tar", ["-xf", "source.tar"], { cwd });
      // The first two Dockerfiles copy the dependencies instead of installing them.
      if ((await readFile(path.join(cwd, ".dockerignore"), "utf8")).includes("!node_modules"))
        await exec("npm", ["ci", "--ignore-scripts", "--workspaces=false", "--prefer-offline"], { cwd });
      await buildCheckout(cwd, name, path.join(folder, "image.tar"));
      await rm(cwd, { recursive: true });
    }),
  );
  return path.join(folder, "image.tar");
};

/** Fills the cache before a sandbox starts. */
export const buildReleasedImages = async (): Promise<void> => {
  for (const commit of releasedCommits) await buildReleasedImage(commit);
};
