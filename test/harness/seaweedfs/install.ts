/** Installs SeaweedFS and rclone from conda-forge into the project's cache. */
import { existsSync } from "node:fs";
import { rm, writeFile } from "node:fs/promises";
import path from "node:path";
import { cacheDirectory } from "../local-cluster/config.ts";
import { exec } from "../local-cluster/exec.ts";
import { withLock } from "../local-cluster/lock.ts";

/** 4.09 checks a write's condition before it reads the body, so it accepts racing conditional writes. */
export const seaweedVersions = { sound: "4.18", racy: "4.09" } as const;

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

export const installSeaweed = (version: string = seaweedVersions.sound): Promise<string> =>
  installFromConda("seaweedfs", version, "weed");
