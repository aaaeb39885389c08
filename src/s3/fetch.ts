/**
 * Downloads the current publication into a snapshot directory inside the target, then renames a symbolic link to it
 * over `current`. That rename is the only visible step, and also works if the target is a mount point.
 */
import { createWriteStream } from "node:fs";
import { mkdir, readdir, readlink, rename, rm, symlink } from "node:fs/promises";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import type { Random } from "../runtime/clock.ts";
import { type Bucket, BucketError } from "./bucket.ts";
import * as layout from "./head.ts";
import { transferFiles } from "./transfer.ts";
import { type Publication, PublicationError, type TransferOptions } from "./types.ts";

export const currentLink = "current";
const snapshotPattern = /^\.fenceline-[-\da-f]{36}$/;
const linkSuffix = ".link";

/** How often to start again because the version being fetched was replaced and pruned. */
const maxRestarts = 3;

const readPublished = async (bucket: Bucket, signal = new AbortController().signal) => {
  const url = bucket.url(layout.headKey);
  const stored = await bucket.read({ key: layout.headKey }, signal);
  const head = stored && layout.parseHead(stored.text, url);
  if (head === undefined || layout.versionOf(head) === 0)
    throw new PublicationError(
      "not_published",
      `nothing is published at ${bucket.url("")}: check the prefix, or publish first`,
    );
  const problem = layout.findPathProblem(head.files.map(({ path }) => path));
  if (problem !== undefined) throw new PublicationError("invalid_head", `cannot fetch ${url}: ${problem}`);
  return head;
};

/** The snapshot that `current` points to. Throws if `current` exists and is anything else. */
const readCurrent = async (target: string): Promise<string | undefined> => {
  const link = join(target, currentLink);
  const name = await readlink(link).catch((error: NodeJS.ErrnoException) => {
    if (error.code === "ENOENT") return undefined;
    if (error.code === "EINVAL") return "";
    throw error;
  });
  if (name === undefined || snapshotPattern.test(name)) return name;
  throw new PublicationError(
    "invalid_request",
    `${link} was not created by a fetch: move it, or use another directory`,
  );
};

/** Removes a snapshot unless it is current. Without its pending link, a concurrent fetch cannot make it current. */
const discard = async (target: string, snapshot: string): Promise<void> => {
  await rm(join(target, snapshot + linkSuffix), { force: true });
  if ((await readCurrent(target)) !== snapshot)
    await rm(join(target, snapshot), { recursive: true, force: true, maxRetries: 5 });
};

const download = async (
  bucket: Bucket,
  { files }: layout.HeadObject,
  root: string,
  options: TransferOptions,
) => {
  await mkdir(root);
  for (const parent of new Set(files.flatMap(({ path }) => layout.parentsOf(path))))
    await mkdir(join(root, parent));
  await transferFiles(files, options, async (file, onBytes, signal) => {
    const { etag, body } = await bucket.download(file, signal);
    const output = createWriteStream(join(root, file.path), { flags: "wx", flush: true });
    await pipeline(
      body,
      async function* (chunks: AsyncIterable<Buffer>) {
        for await (const chunk of chunks) {
          onBytes(chunk.length);
          yield chunk;
        }
      },
      output,
    );
    if (output.bytesWritten !== file.size || etag.replaceAll('"', "") !== file.etag.replaceAll('"', ""))
      throw new Error(
        `${bucket.url(file.key)} changed after it was published: enable bucket versioning and publish again`,
      );
  });
};

/** @throws Error if the fetch fails. `current` is then unchanged. */
export const fetchInto = async (
  bucket: Bucket,
  target: string,
  random: Random,
  options: TransferOptions,
): Promise<Publication> => {
  await readCurrent(target);
  let head = await readPublished(bucket, options.signal);
  await mkdir(target, { recursive: true });
  // Old snapshots are removed first, so the one that this fetch replaces stays readable until the next fetch.
  for (const name of new Set((await readdir(target)).map((entry) => entry.replace(linkSuffix, ""))))
    if (snapshotPattern.test(name)) await discard(target, name);

  for (let restarts = 0; ; restarts += 1) {
    const snapshot = `.fenceline-${random.uuid()}`;
    const pending = join(target, snapshot + linkSuffix);
    const version = layout.versionOf(head);
    await symlink(snapshot, pending, "dir");
    try {
      await download(bucket, head, join(target, snapshot), options);
      await rename(pending, join(target, currentLink));
      return { version, files: head.files.length, bytes: layout.totalSize(head.files) };
    } catch (error) {
      const isSuperseded = (await readlink(pending).catch(() => undefined)) === undefined;
      await discard(target, snapshot);
      if (isSuperseded)
        throw new Error(`another fetch into ${target} has started: run one at a time`, { cause: error });
      // A reader that may not list the bucket can get 403 for a missing object.
      const isGone = error instanceof BucketError && (error.status === 404 || error.status === 403);
      if (!isGone || restarts === maxRestarts) throw error;
      head = await readPublished(bucket, options.signal);
      if (layout.versionOf(head) === version) throw error;
    }
  }
};
