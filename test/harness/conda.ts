/** Installs programs from conda-forge into the project's cache. */
import { existsSync } from "node:fs";
import { rm, writeFile } from "node:fs/promises";
import path from "node:path";
import { cacheDirectory } from "./local-cluster/config.ts";
import { exec } from "./local-cluster/exec.ts";
import { withLock } from "./local-cluster/lock.ts";

/** Returns the path of the package's `program`. Only the first call for a version needs the network. */
export const installFromConda = async (name: string, version: string, program: string): Promise<string> => {
  const root = path.join(cacheDirectory(), "..", name);
  const prefix = path.join(root, version);
  const stamp = path.join(prefix, ".installed");
  await withLock(path.join(root, "lock"), async () => {
    if (existsSync(stamp)) return;
    await rm(prefix, { recursive: true, force: true });
    const where = ["--root-prefix", path.join(root, "mamba"), "--prefix", prefix];
    const what = ["--override-channels", "--channel", "conda-forge", `${name}==${version}`];
    await exec("micromamba", ["create", "--yes", "--quiet", ...where, ...what]);
    await writeFile(stamp, "");
  });
  return path.join(prefix, "bin", program);
};
