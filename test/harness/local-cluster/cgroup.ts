import { existsSync, readFileSync, readdirSync, rmdirSync, writeFileSync } from "node:fs";
import path from "node:path";
import { until } from "./process.ts";

/** Mount points of all cgroup hierarchies: several with version 1, one with version 2. */
export const hierarchies = (): string[] => {
  const mounts = readFileSync("/proc/mounts", "utf8").split("\n");
  const found = mounts
    .map((line) => line.split(" "))
    .filter(([, , type]) => type === "cgroup" || type === "cgroup2");
  return [
    ...new Set(found.map(([, point = ""]) => point).filter((point) => point.startsWith("/sys/fs/cgroup"))),
  ];
};

/** Lists a cgroup's descendants, skipping those that the kubelet removes during the walk. */
const listDescendants = (directory: string): string[] => {
  try {
    const children = readdirSync(directory, { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .map((entry) => path.join(directory, entry.name));
    return [...children, ...children.flatMap(listDescendants)];
  } catch (error) {
    if (existsSync(directory)) throw error;
    return [];
  }
};

const removeTree = (folder: string): boolean => {
  if (!existsSync(folder)) return true;
  try {
    for (const entry of readdirSync(folder, { withFileTypes: true }))
      if (entry.isDirectory()) removeTree(path.join(folder, entry.name));
    rmdirSync(folder);
    return true;
  } catch {
    return false; // a process is still exiting
  }
};

/** Removes the cgroup `name` and all below it from every hierarchy. Its processes must be dead or dying. */
export const removeCgroups = async (name: string): Promise<void> => {
  const folders = hierarchies().map((point) => path.join(point, name));
  await until(`removal of the cgroups ${name}`, 10_000, () => folders.map(removeTree).every(Boolean), 100);
};

/** The freezer hierarchy in cgroup v1, or the unified hierarchy in v2. */
const freezer = () => {
  const points = hierarchies();
  return points.find((point) => path.basename(point) === "freezer") ?? points[0] ?? "/sys/fs/cgroup";
};

/** Freezes or thaws a cgroup and its descendants, and waits for the change to take effect. */
export const setFrozen = async (cgroup: string, frozen: boolean): Promise<void> => {
  const folder = path.join(freezer(), cgroup);
  const state = path.join(folder, "freezer.state");
  if (existsSync(state)) {
    const wanted = frozen ? "FROZEN" : "THAWED";
    writeFileSync(state, wanted);
    await until(`${cgroup} ${wanted}`, 10_000, () => readFileSync(state, "utf8").trim() === wanted, 10);
  } else {
    writeFileSync(path.join(folder, "cgroup.freeze"), frozen ? "1" : "0");
    const events = path.join(folder, "cgroup.events");
    await until(
      `${cgroup} frozen ${frozen}`,
      10_000,
      () => {
        return readFileSync(events, "utf8").includes(`frozen ${frozen ? 1 : 0}`);
      },
      10,
    );
  }
};

/** Thaws a cgroup and its descendants. In cgroup v1, a frozen process cannot be killed. */
export const thawAll = (cgroup: string): void => {
  const root = path.join(freezer(), cgroup);
  if (!existsSync(root)) return;
  for (const folder of [root, ...listDescendants(root)])
    for (const [file, thawed] of [
      ["freezer.state", "THAWED"],
      ["cgroup.freeze", "0"],
    ] as const)
      if (existsSync(path.join(folder, file))) writeFileSync(path.join(folder, file), thawed);
};

/** Finds the files that set a cgroup's CPU quota and period. */
const quotaFiles = (cgroup: string): { quota: string; period?: string } | undefined => {
  for (const folder of hierarchies().map((point) => path.join(point, cgroup))) {
    const one = {
      quota: path.join(folder, "cpu.cfs_quota_us"),
      period: path.join(folder, "cpu.cfs_period_us"),
    };
    if (existsSync(one.quota)) return one;
    if (existsSync(path.join(folder, "cpu.max"))) return { quota: path.join(folder, "cpu.max") };
  }
  return undefined;
};

/** Throttles a cgroup to 0.1% of a CPU. Returns a function that restores its quota. */
export const starve = (cgroup: string): (() => void) => {
  const { quota, period } = quotaFiles(cgroup) ?? {};
  if (quota === undefined) throw new Error(`${cgroup}: cannot throttle without the cgroup cpu controller`);
  const before = readFileSync(quota, "utf8");
  if (period === undefined) {
    writeFileSync(quota, "1000 1000000");
    return () => writeFileSync(quota, before);
  }
  const periodBefore = readFileSync(period, "utf8");
  writeFileSync(period, "1000000");
  writeFileSync(quota, "1000");
  return () => {
    writeFileSync(quota, before);
    writeFileSync(period, periodBefore);
  };
};

/** Finds a descendant cgroup whose name contains `part`, such as a pod UID. */
export const findCgroup = (cgroup: string, part: string): string | undefined => {
  const root = freezer();
  const found = listDescendants(path.join(root, cgroup)).find((each) => path.basename(each).includes(part));
  return found && path.relative(root, found);
};

/** Returns any PID in a cgroup or its descendants. */
export const someProcess = (cgroup: string): number | undefined => {
  const root = path.join(freezer(), cgroup);
  const folders = ["", ...readdirSync(root, { recursive: true }).map(String)];
  const lists = folders.filter((folder) => existsSync(path.join(root, folder, "cgroup.procs")));
  const pids = lists.flatMap((folder) =>
    readFileSync(path.join(root, folder, "cgroup.procs"), "utf8")
      .trim()
      .split("\n"),
  );
  return pids.map(Number).find((pid) => pid > 0);
};
