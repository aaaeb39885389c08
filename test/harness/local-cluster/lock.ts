import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir } from "node:fs/promises";
import path from "node:path";
import { ClusterError } from "./config.ts";

/**
 * Runs `work` under an exclusive lock on `file`. A helper process holds the flock and exits when its stdin closes, so
 * the lock is released even if this process is killed.
 */
export const withLock = async <T>(file: string, work: () => Promise<T>, onWait?: () => void): Promise<T> => {
  await mkdir(path.dirname(file), { recursive: true });
  const helper = spawn("flock", [file, "sh", "-c", "echo locked; exec cat"], {
    stdio: ["pipe", "pipe", "ignore"],
  });
  const waiting = onWait && setTimeout(onWait, 1_000);
  try {
    await Promise.race([
      once(helper.stdout, "data"),
      once(helper, "exit").then(() => {
        throw new ClusterError(`cannot lock ${file}`);
      }),
    ]);
    clearTimeout(waiting);
    return await work();
  } finally {
    clearTimeout(waiting);
    helper.stdin.end();
  }
};
