/** `npm run release` rejects its input before it builds anything. `e2e/installation/release.test.ts` runs a release. */
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { exportSource, readSource } from "../../../deploy/release/source.ts";

const createCheckout = () => {
  const cwd = mkdtempSync(path.join(tmpdir(), "fenceline-release-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const identity = ["-c", "user.name=test", "-c", "user.email=test@example.com"];
  const git = (...args: string[]) =>
    execFileSync("git", [...identity, ...args], { cwd, encoding: "utf8", stdio: "pipe" }).trim();
  const write = (file: string, text = "") => writeFileSync(path.join(cwd, file), text);
  git("init");
  write(".gitignore", "*.log");
  git("add", ".");
  git("commit", "--message=first");
  return { cwd, git, write, read: () => readSource(cwd, "1.2.3") };
};

test.each([
  [
    [],
    "no registry is named, and there is no default: run npm run release -- [--plain-http] [--output DIRECTORY] REGISTRY",
  ],
  [
    ["registry.invalid"],
    "install these programs on the PATH: git, tar, npm, pip3, mvn, javac, helm, skopeo, buildah",
  ],
])("with the arguments %j and no programs, prints one error", (args, message) => {
  const script = path.join(import.meta.dirname, "../../../deploy/release/main.ts");
  const result = spawnSync(process.execPath, [script, ...args], { encoding: "utf8", env: { PATH: "/none" } });
  expect(result).toMatchObject({ status: 1, stdout: "", stderr: `error: ${message}\n` });
});

test("builds from the commit's files, without ignored ones", () => {
  const { cwd, git, write, read } = createCheckout();
  write("debug.log");
  expect(read().revision).toBe(git("rev-parse", "HEAD"));
  expect(readdirSync(exportSource(read(), path.join(cwd, "export")))).toEqual([".gitignore"]);
});

test("rejects untracked, modified and staged files", () => {
  const { git, write, read } = createCheckout();
  write("new.ts");
  expect(read).toThrow("the checkout has uncommitted changes (new.ts): commit or stash them");
  write(".gitignore");
  expect(read).toThrow("(.gitignore and 1 more)");
  git("add", ".");
  expect(read).toThrow("(.gitignore and 1 more)");
});

test("rejects a tag that contradicts the version", () => {
  const { git, read } = createCheckout();
  git("tag", "v1.2.3");
  expect(read).not.toThrow();
  git("commit", "--allow-empty", "--message=second");
  expect(read).toThrow("the tag v1.2.3 is on another commit");
  git("tag", "v1.2.4");
  expect(read).toThrow("the commit has the tag v1.2.4, but its version is 1.2.3");
});
