/** Concurrency and progress for operations on many objects. */
import { totalSize } from "./head.ts";
import type { TransferOptions } from "./types.ts";

/** Processes a few items at a time. The first failure aborts the rest, and is thrown once none is running. */
export const forEachConcurrently = async <T>(
  items: readonly T[],
  outer: AbortSignal | undefined,
  run: (item: T, signal: AbortSignal) => Promise<unknown>,
  maxConcurrent = 4,
): Promise<void> => {
  const failed = new AbortController();
  const sources = outer === undefined ? [failed.signal] : [outer, failed.signal];
  const queue = items.values();
  const work = async (): Promise<void> => {
    const signal = AbortSignal.any(sources);
    for (const item of queue) {
      if (signal.aborted) return;
      await run(item, signal).catch((error: unknown) => failed.abort(error));
    }
  };
  await Promise.all(Array.from({ length: maxConcurrent }, work));
  for (const source of sources) source.throwIfAborted();
};

/** Runs `transfer` for each file and reports the combined progress. */
export const transferFiles = <File extends { size: number }>(
  files: readonly File[],
  { onProgress, signal }: TransferOptions,
  transfer: (file: File, onBytes: (bytes: number) => void, signal: AbortSignal) => Promise<void>,
): Promise<void> => {
  const progress = { files: 0, totalFiles: files.length, bytes: 0, totalBytes: totalSize(files) };
  const onBytes = (bytes: number): void => {
    progress.bytes += bytes;
    onProgress?.({ ...progress });
  };
  onBytes(0);
  return forEachConcurrently(files, signal, async (file, signal) => {
    await transfer(file, onBytes, signal);
    progress.files += 1;
    onBytes(0);
  });
};
