import { existsSync } from "node:fs";
import { mkdtemp, readdir, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { cached } from "../../harness/local-cluster/build.ts";

let home: string;
beforeEach(async () => {
  home = await mkdtemp(path.join(tmpdir(), "fenceline-cache-"));
  vi.stubEnv("XDG_CACHE_HOME", home);
});
afterEach(async () => {
  vi.unstubAllEnvs();
  await rm(home, { recursive: true });
});

test("the build cache evicts the least recently used entry", async () => {
  vi.useFakeTimers({ toFake: ["Date"] });
  onTestFinished(() => void vi.useRealTimers());
  const built: number[] = [];
  const build = (part: number) => {
    vi.advanceTimersByTime(86_400_000);
    return cached(
      "thing",
      [String(part)],
      () => undefined,
      async (folder) => {
        built.push(part);
        await writeFile(path.join(folder, "content"), String(part));
      },
    );
  };
  await cached(
    "other",
    [],
    () => undefined,
    async () => undefined,
  );
  for (let part = 1; part <= 8; part += 1) {
    await build(part);
    await build(1);
  }
  expect(built).toEqual([1, 2, 3, 4, 5, 6, 7, 8]);
  for (const part of [1, 6, 7, 8, 2]) await build(part);
  expect(built.slice(8)).toEqual([2]);
  const folders = (await readdir(path.join(home, "fenceline/cluster"))).filter(
    (name) => !name.endsWith(".lock"),
  );
  expect(folders.map((name) => name.replace(/-.*/, "")).toSorted()).toEqual([
    "other",
    ...Array(5).fill("thing"),
  ]);
});

test("the build cache keeps recent entries, which another checkout may be using", async () => {
  const folders: string[] = [];
  for (let part = 1; part <= 8; part += 1)
    folders.push(
      await cached(
        "thing",
        [String(part)],
        () => undefined,
        async () => undefined,
      ),
    );
  expect(folders.filter((folder) => !existsSync(folder))).toEqual([]);
});
