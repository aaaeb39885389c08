import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { createInterface } from "node:readline";
import { afterEach, beforeEach, expect, it, onTestFinished } from "vitest";
import { lockDirectory } from "../../../src/dev/claim.ts";

const claim = new URL("../../../src/dev/claim.ts", import.meta.url).href;

/**
 * Locks the directories on each line of its input, and prints their owners. The process that lags has less work in
 * each directory, and catches up.
 */
const program = `
import { createInterface } from "node:readline";
import { lockDirectory } from ${JSON.stringify(claim)};
for await (const line of createInterface(process.stdin))
  console.log(JSON.stringify(JSON.parse(line).map((name) => lockDirectory(name).ownerPid ?? process.pid)));
`;

/** Locks the directories from two processes at once. Returns the owners that each process found. */
const lockConcurrently = async (directories: string[]): Promise<number[][]> => {
  const rivals = [0, 1].map(() => {
    const child = spawn(process.execPath, ["--input-type=module", "-e", program], {
      stdio: ["pipe", "pipe", "inherit"],
    });
    const closed = once(child, "close");
    onTestFinished(async () => {
      child.kill();
      await closed;
    });
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
    return async (names: string[]) => {
      child.stdin.write(`${JSON.stringify(names)}\n`);
      const line = await lines.next();
      if (line.done) throw new Error("a process failed to lock a directory");
      return JSON.parse(line.value) as number[];
    };
  });
  await Promise.all(rivals.map((lock) => lock([])));
  return Promise.all(rivals.map((lock) => lock(directories)));
};

const deadPid = () => String(spawnSync(process.execPath, ["--version"]).pid);

let root: string;
beforeEach(async () => {
  root = await mkdtemp(path.join(tmpdir(), "fenceline-claim-"));
});
afterEach(() => rm(root, { recursive: true, force: true }));

it("locks a directory that another process creates at the same time", { timeout: 60_000 }, async () => {
  const directories = Array.from({ length: 500 }, (_, index) => path.join(root, `${index}/a/b/c/d`));
  const [first, second] = await lockConcurrently(directories);
  expect(first).toEqual(second);
});

it("gives the lock of a dead process to one of two rivals", { timeout: 60_000 }, async () => {
  const directories = Array.from({ length: 1_000 }, (_, index) => path.join(root, String(index)));
  const dead = deadPid();
  for (const directory of directories) {
    await mkdir(directory);
    await writeFile(path.join(directory, "pid"), dead);
  }
  const [first, second] = await lockConcurrently(directories);
  expect(directories.filter((_, index) => first?.[index] !== second?.[index])).toEqual([]);
  expect(first).not.toContain(Number(dead));
});

it("replaces a lock after another process died while replacing it", async () => {
  for (const name of ["pid", "pid.fenceline-takeover"]) await writeFile(path.join(root, name), deadPid());
  expect(lockDirectory(root).ownerPid).toBeUndefined();
  expect(await readdir(root)).toEqual(["pid"]);
  expect(await readFile(path.join(root, "pid"), "utf8")).toBe(String(process.pid));
});

it("replaces a lock that is a dangling symbolic link", async () => {
  await symlink("missing", path.join(root, "pid"));
  expect(lockDirectory(root).ownerPid).toBeUndefined();
  expect(await readFile(path.join(root, "pid"), "utf8")).toBe(String(process.pid));
});

it("rejects and keeps a directory that has the name of the lock", async () => {
  await mkdir(path.join(root, "pid"));
  expect(() => lockDirectory(root)).toThrow("was not written by fenceline dev");
  expect(await readdir(root)).toEqual(["pid"]);
});
