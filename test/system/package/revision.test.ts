import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { pathToFileURL } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { readRevision, revisionFile } from "../../../src/runtime/revision.ts";

test("reads the revision of a bundle or a checkout, but not of an enclosing repository", () => {
  const root = mkdtempSync(path.join(tmpdir(), "fenceline-revision-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const git = (...args: string[]) => execFileSync("git", args, { cwd: root, encoding: "utf8" }).trim();
  const read = (entry: string) => readRevision(pathToFileURL(path.join(root, entry)).href);
  writeFileSync(path.join(root, "file"), "1");
  git("init", "--quiet");
  git("add", "file");
  git("-c", "user.name=a", "-c", "user.email=a@example.com", "commit", "--no-gpg-sign", "-m", "a");
  const commit = git("rev-parse", "HEAD");
  expect(read("src/main.ts")).toBe(commit);
  writeFileSync(path.join(root, "file"), "22");
  expect(read("src/main.ts")).toBe(`${commit}-dirty`);
  mkdirSync(path.join(root, "copy/dist"), { recursive: true });
  expect(read("copy/src/main.ts")).toBe("unknown");
  writeFileSync(path.join(root, "copy/dist", revisionFile), "abc\n");
  expect(read("copy/dist/main.js")).toBe("abc");
});
