import { rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { listSiteFiles, root } from "../../../site/routes.ts";

test("omits the untracked files of a linked directory", () => {
  // Git ignores this name, so the file does not change the source tree of a long run.
  const untracked = "deploy/examples/migration-hook/credentials.log";
  writeFileSync(path.join(root, untracked), "secret");
  onTestFinished(() => rmSync(path.join(root, untracked)));
  const files = listSiteFiles();
  expect(files).toContain("deploy/examples/migration-hook/Chart.yaml");
  expect(files).not.toContain(untracked);
});
