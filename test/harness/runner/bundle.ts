import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";

/** Builds the CLI as the image does and returns its path. The sources need more memory, and longer to start. */
export const buildBundle = (): string => {
  const root = path.join(import.meta.dirname, "../../..");
  const copy = mkdtempSync(path.join(tmpdir(), "fenceline-bundle-"));
  process.on("exit", () => rmSync(copy, { recursive: true }));
  const options = ["--config", "--environment", "ESM_ONLY:1", "--dir", path.join(copy, "dist")];
  execFileSync(process.execPath, ["node_modules/rolldown/bin/cli.mjs", ...options], { cwd: root });
  for (const entry of ["bin", "docs", "package.json"])
    cpSync(path.join(root, entry), path.join(copy, entry), { recursive: true });
  return path.join(copy, "bin/fenceline.js");
};
