import { execFile } from "node:child_process";
import { mkdtemp, readdir, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, it, onTestFinished } from "vitest";
import { releaseVersion } from "../../../src/api/release.ts";
import { npm } from "../../support/package-consumers.ts";
import { copySource, installPackage, writeLate } from "../../process/package/install.ts";

const run = promisify(execFile);

it("builds a working package when installed from a git URL", async () => {
  const directory = await mkdtemp(join(tmpdir(), "fenceline-package-"));
  onTestFinished(() => rm(directory, { recursive: true, force: true }), 60_000);
  const source = await copySource(directory);
  const git = (...args: string[]) =>
    run("git", ["-c", "user.name=test", "-c", "user.email=test@example.com", ...args], { cwd: source });
  await git("init", "--quiet");
  await git("add", ".");
  await git("commit", "--quiet", "--message", "all");
  const project = await installPackage(directory, `git+file://${source}`);
  expect(await readdir(join(project, "node_modules"))).toEqual([".bin", ".package-lock.json", "fenceline"]);
  const { stdout } = await npm(project, "exec", "--", "fenceline", "version");
  expect(stdout).toBe(`fenceline ${releaseVersion}\n`);
  expect(await writeLate(project)).toBe("stale_fencing_token\n");
}, 600_000);
