/** Interrupts `npm run demo`. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { chmod, mkdtemp, readdir, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, it } from "vitest";
import { inheritedEnv } from "../../support/cli/process.ts";

const demo = path.join(import.meta.dirname, "../../../deploy/demo/demo.ts");

/** Lists running processes whose environment contains `text`. */
const findProcesses = (text: string): string[] =>
  readdirSync("/proc").filter((pid) => {
    try {
      return /^\d+$/.test(pid) && readFileSync(`/proc/${pid}/environ`, "utf8").includes(text);
    } catch {
      return false;
    }
  });

it.each(["SIGINT", "SIGHUP"] as const)(
  "exits quietly and cleans up on %s while a worker is frozen",
  { timeout: 120_000 },
  async (signal) => {
    const directory = await mkdtemp(path.join(tmpdir(), "fenceline demo "));
    await chmod(directory, 0o755);
    const child = spawn(process.execPath, [demo], {
      env: { ...inheritedEnv, HOME: "/nonexistent", TMPDIR: directory },
      stdio: ["ignore", "pipe", "pipe"],
    });
    let output = "";
    let complained = "";
    child.stdout.on("data", (text) => (output += text));
    child.stderr.on("data", (text) => (complained += text));
    await expect.poll(() => output, { timeout: 60_000 }).toContain("kill -STOP alice");
    child.kill(signal);
    const [code] = await once(child, "close");
    expect({ code, complained }).toEqual({ code: 130, complained: "" });
    await expect.poll(() => findProcesses(directory), { timeout: 20_000 }).toEqual([]);
    expect(await readdir(directory)).toEqual([]);
    await rm(directory, { recursive: true });
  },
);
