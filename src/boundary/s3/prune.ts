/** Deletes data that is unreferenced and below the high-water mark, both according to one read of the head (S7). */
import type { Problem } from "../../api/problem.ts";
import type { PruneRequest, PruneResponse } from "../../api/s3-http.ts";
import type { Bucket, StoredVersion } from "../../s3/bucket.ts";
import { dataPrefix, isFileKey, markOf, tokenOfKey, totalSize, versionOf } from "../../s3/head.ts";
import { forEachConcurrently } from "../../s3/transfer.ts";
import { type HeadDeps, readHead } from "./head-store.ts";
import { requireOpen } from "./publish.ts";

/** Lists about one page, ending with all versions of a key. A version ID is no cursor, because it may be deleted. */
const listBatch = async (bucket: Bucket, after: string | undefined, signal: AbortSignal) => {
  const versions: StoredVersion[] = [];
  let cursor: string | undefined;
  for await (const page of bucket.listVersions(dataPrefix, signal, after)) {
    versions.push(
      ...page.versions.filter(({ key }) => (cursor === undefined ? key !== after : key === cursor)),
    );
    cursor ??= page.lastKey;
    if (page.lastKey !== cursor) break;
  }
  return { versions, cursor };
};

export const prune = async (
  deps: HeadDeps,
  { dryRun = false, cursor: after }: PruneRequest,
  signal: AbortSignal,
): Promise<PruneResponse | Problem> => {
  const { bucket } = deps;
  const head = requireOpen(deps, (await readHead(deps, signal))?.head);
  if ("code" in head) return head;
  // An empty head may have replaced a lost one, and the data is then needed for recovery.
  if (versionOf(head) === 0) return { objects: 0, bytes: 0 };

  const mark = markOf(head);
  const isOld = ({ key }: { key: string }) => (tokenOfKey(key) ?? mark) < mark;
  const referenced = new Map(head.files.map(({ key, versionId }) => [key, versionId]));
  const { versions, cursor } = await listBatch(bucket, after, signal);
  // Stores with real directories may delete their contents with them.
  const unused = versions.filter(
    (each) => isOld(each) && isFileKey(each.key) && referenced.get(each.key) !== each.versionId,
  );
  const incomplete =
    cursor === undefined ? (await bucket.listIncomplete(dataPrefix, signal)).filter(isOld) : [];
  if (!dryRun) {
    await forEachConcurrently(unused, signal, (version, signal) => bucket.remove(version, signal));
    await forEachConcurrently(incomplete, signal, (upload, signal) => bucket.abortIncomplete(upload, signal));
  }
  return { objects: unused.length + incomplete.length, bytes: totalSize(unused), cursor };
};
