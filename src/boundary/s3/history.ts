/**
 * One record per publication, stored beside the head. A record is copied from a stored head, so it proves that its
 * files were published. Records are not part of the head, whose size is limited and which 0.1.0 rewrites without them.
 */
import { z } from "zod";
import type { Bucket } from "../../s3/bucket.ts";
import { type Commit, commitSchema, type HeadObject, manifestEntry, versionOf } from "../../s3/head.ts";
import { forEachConcurrently } from "../../s3/transfer.ts";
import { type ListedPublication, PublicationError } from "../../s3/types.ts";
import type { HeadDeps } from "./head-store.ts";

const historyPrefix = "fenceline-history/";

/** Padded, so that key order is version order. */
const recordKey = (version: number): string => `${historyPrefix}${String(version).padStart(16, "0")}.json`;

const recordSchema = z.object({ format: z.literal(1), commit: commitSchema, files: z.array(manifestEntry) });
export type PublicationRecord = z.infer<typeof recordSchema> & { etag: string };

/** The lowest version that may be published again. It never falls below a version that a prune has retired (S7). */
export const firstKeptVersion = (head: HeadObject, keep: number): number =>
  Math.max(head.keptFrom ?? 0, versionOf(head) - keep);

/** The recorded versions, ascending, starting at `from`. Stops after `max`. */
export const listRecords = async (
  bucket: Bucket,
  from: number,
  signal: AbortSignal,
  max = Infinity,
): Promise<number[]> => {
  const versions: number[] = [];
  for await (const key of bucket.listKeys(historyPrefix, signal, recordKey(Math.max(from - 1, 0)))) {
    const version = Number.parseInt(key.slice(historyPrefix.length), 10);
    if (version >= from && key === recordKey(version) && versions.push(version) >= max) break;
  }
  return versions;
};

/** @throws PublicationError if the object is not a record of a supported format. */
export const readRecord = async (
  bucket: Bucket,
  version: number,
  signal: AbortSignal,
): Promise<PublicationRecord | undefined> => {
  const key = recordKey(version);
  const stored = await bucket.read({ key }, signal);
  if (stored === undefined) return undefined;
  try {
    return { ...recordSchema.parse(JSON.parse(stored.text)), etag: stored.etag };
  } catch (error) {
    throw new PublicationError(
      "invalid_head",
      `${bucket.url(key)} is not a publication record of format 1: upgrade Fenceline, or delete the object to give up that version`,
      error,
    );
  }
};

/** Creates a record, or replaces the one with `etag`. Returns false if the condition failed. */
export const writeRecord = async (
  bucket: Bucket,
  { commit, files, etag }: Pick<PublicationRecord, "commit" | "files"> & { etag: string | null },
  signal: AbortSignal,
): Promise<boolean> => {
  const body = JSON.stringify({ format: 1, commit, files });
  return (await bucket.put(recordKey(commit.version), body, etag, signal)) !== undefined;
};

/** Records the current publication of a stored head, unless it has a record. */
export const recordCurrent = async (bucket: Bucket, { commits, files }: HeadObject, signal: AbortSignal) => {
  const commit = commits.at(-1);
  if (commit !== undefined) await writeRecord(bucket, { commit, files, etag: null }, signal);
};

/** Deletes the oldest version of the record first, so that an interruption uncovers no outdated one. */
export const removeRecord = async (bucket: Bucket, version: number, signal: AbortSignal): Promise<void> => {
  const key = recordKey(version);
  const { value: page } = await bucket.listVersions(key, signal).next();
  for (const stored of page?.versions.toReversed() ?? [])
    if (stored.key === key) await bucket.remove(stored, signal);
};

/** Newest first. After a rollback of the head, it includes versions above the current one. */
export const listPublications = async (
  { bucket, keep }: HeadDeps,
  head: HeadObject,
  signal: AbortSignal,
): Promise<ListedPublication[]> => {
  const current = versionOf(head);
  const commits: Commit[] = head.commits.slice(-1);
  const recorded = await listRecords(bucket, firstKeptVersion(head, keep), signal);
  await forEachConcurrently(recorded, signal, async (version, signal) => {
    const record = version === current ? undefined : await readRecord(bucket, version, signal);
    if (record !== undefined) commits.push(record.commit);
  });
  return commits
    .map(({ version, files, bytes, token, time }) => ({
      version,
      files,
      bytes,
      token,
      time,
      current: version === current,
    }))
    .toSorted((a, b) => b.version - a.version);
};
