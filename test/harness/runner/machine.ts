/** Detects and installs prerequisites for the integration tests and the demo. */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { missing, type Purpose } from "../local-cluster/requirements.ts";

const aptGet = (...args: string[]): boolean =>
  spawnSync("apt-get", ["-qq", ...args], {
    stdio: ["ignore", "ignore", "inherit"],
    env: { ...process.env, DEBIAN_FRONTEND: "noninteractive" },
  }).status === 0;

/** As root on Debian, installs the missing packages and prints each one. Elsewhere, it does nothing. */
export const installPrerequisites = async (purposes: readonly Purpose[]): Promise<void> => {
  if (process.getuid?.() !== 0 || !existsSync("/etc/debian_version")) return;
  const found = (await Promise.all(purposes.map(missing))).flat();
  const names = new Set(found.flatMap(({ packages }) => packages));
  if (names.size === 0) return;
  aptGet("update");
  // One at a time, because apt-get installs nothing if this distribution lacks one of the names.
  for (const name of names) {
    console.log(`installing ${name}`);
    aptGet("install", "-y", "--no-install-recommends", "--no-remove", name);
  }
};
