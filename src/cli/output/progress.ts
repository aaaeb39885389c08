/** Progress on standard error: one line that a terminal redraws, or a line every few seconds in a log. */
import { elapsed, type MonoTime } from "../../core/time.ts";
import type { CliDeps } from "../deps.ts";

const clearLine = "\r\u001B[K";

export const openProgress = ({ stderr, clock }: Pick<CliDeps, "stderr" | "clock">) => {
  const intervalMs = stderr.isTTY ? 100 : 5_000;
  let shownAt: MonoTime | undefined;
  return {
    show(text: string): void {
      if (shownAt !== undefined && elapsed(shownAt, clock.mono()) < intervalMs) return;
      shownAt = clock.mono();
      stderr.write(
        stderr.isTTY ? clearLine + text.slice(0, stderr.columns || undefined) : `fenceline: ${text}\n`,
      );
    },
    close(): void {
      if (stderr.isTTY && shownAt !== undefined) stderr.write(clearLine);
    },
  };
};

const units = ["KiB", "MiB", "GiB", "TiB"];

export const formatBytes = (bytes: number): string => {
  const power = Math.min(units.length, Math.floor(Math.log2(bytes) / 10));
  return power < 1 ? `${bytes} B` : `${(bytes / 1024 ** power).toFixed(1)} ${units[power - 1]}`;
};
