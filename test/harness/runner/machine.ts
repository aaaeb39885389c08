/** Detects and installs prerequisites for tests and the demo. */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { describeMissing, missing, type Purpose } from "../local-cluster/requirements.ts";

/** True if `CI` is set to a value other than empty, 0 or false. */
export const isStrict = (env: NodeJS.ProcessEnv): boolean =>
  !["", "0", "false"].includes(env["CI"]?.toLowerCase() ?? "");

export interface Machine {
  /** `--setup` was given. */
  asked: boolean;
  strict: boolean;
  root: boolean;
  debian: boolean;
  terminal: boolean;
}

/** May packages be installed without asking? */
export const maySetUp = ({ asked, strict, root, debian, terminal }: Machine): boolean =>
  asked || strict || (root && debian && !terminal);

export const thisMachine = (asked: boolean): Machine => ({
  asked,
  strict: isStrict(process.env),
  root: process.getuid?.() === 0,
  debian: existsSync("/etc/debian_version"),
  terminal: process.stdin.isTTY || process.stdout.isTTY,
});

const aptGet = (...args: string[]): boolean =>
  spawnSync("apt-get", ["-qq", ...args], {
    stdio: ["ignore", "ignore", "inherit"],
    env: { ...process.env, DEBIAN_FRONTEND: "noninteractive" },
  }).status === 0;

/** Installs missing Debian packages and reports each one. */
const install = async (purpose: Purpose, say: (line: string) => void): Promise<void> => {
  const wanted = (await missing(purpose)).filter(({ packages }) => packages.length > 0);
  const names = [...new Set(wanted.flatMap(({ packages }) => packages))];
  if (names.length === 0) return;
  for (const { name, reason, packages } of wanted)
    say(`installing ${packages.join(" ")} for ${name}: ${reason}`);
  if (!aptGet("update") || !aptGet("install", "-y", "--no-install-recommends", ...names))
    say(`apt-get could not install ${names.join(" ")}: it requires root; see its output above`);
};

/** Describes missing prerequisites and the fix in one line. Returns undefined if none are missing. */
export const checkPrerequisites = async (
  purpose: Purpose,
  machine: Machine,
  say: (line: string) => void,
): Promise<string | undefined> => {
  if (maySetUp(machine)) await install(purpose, say);
  const left = await missing(purpose);
  if (left.length === 0) return undefined;
  const flag = left.some(({ packages }) => packages.length > 0)
    ? "; npm test -- --setup installs packages"
    : "";
  return `${describeMissing(left)}${flag}`;
};
