/**
 * Publishes an upload. The manifest is built here from a listing of the caller's own directory and from the head that
 * it replaces, so it cannot refer to anything that a prune may delete (S7).
 */
import { createHash } from "node:crypto";
import { type Problem, problem } from "../../api/problem.ts";
import type { PublishRequest } from "../../api/s3-http.ts";
import type { Bucket, StoredVersion } from "../../s3/bucket.ts";
import {
  findPathProblem,
  type HeadObject,
  isFileKey,
  type ManifestEntry,
  markOf,
  maxFiles,
  maxManifestBytes,
  parentsOf,
  totalSize,
  uploadPrefix,
  versionOf,
} from "../../s3/head.ts";
import { forEachConcurrently } from "../../s3/transfer.ts";
import type { Publication } from "../../s3/types.ts";
import { type HeadChange, type HeadDeps, updateHead } from "./head-store.ts";
import { countRejection } from "./rejections.ts";

const maxCommits = 64;

/** Returns the head if it is open and belongs to this cluster. */
export const requireOpen = (
  { resource, issuer }: HeadDeps,
  head: HeadObject | undefined,
): HeadObject | Problem => {
  if (head === undefined || head.closing !== null)
    return problem(
      "boundary_closed",
      `the boundary of ${resource} is closed until the controller reopens it: retry`,
      { retryAfterMs: 1000 },
    );
  if (head.issuer === issuer) return head;
  return problem(
    "issuer_mismatch",
    `the boundary of ${resource} belongs to the cluster ${head.issuer}: transfer it, or use another prefix`,
  );
};

const byPath = (a: ManifestEntry, b: ManifestEntry): number => (a.path < b.path ? -1 : 1);

/** Pins the latest version of each object (S4). Stops once there are too many. */
const listUpload = async (bucket: Bucket, under: string, signal: AbortSignal): Promise<ManifestEntry[]> => {
  const latest = new Map<string, StoredVersion>();
  const skipped: string[] = [];
  let isPaged = false;
  for await (const { versions, lastKey } of bucket.listVersions(under, signal)) {
    isPaged ||= lastKey !== undefined;
    for (const version of versions)
      if (version.isLatest && !version.isDeleteMarker && isFileKey(version.key))
        latest.set(version.key, version);
    if (latest.size > maxFiles) break;
  }
  if (isPaged)
    for await (const key of bucket.listKeys(under, signal)) {
      if (latest.size + skipped.length > maxFiles) break;
      if (isFileKey(key) && !latest.has(key)) skipped.push(key);
    }
  await forEachConcurrently(skipped, signal, async (key, signal) =>
    latest.set(key, await bucket.latestVersion(key, signal)),
  );
  return [...latest.values()]
    .map(({ key, versionId, etag, size }) => ({ path: key.slice(under.length), key, versionId, etag, size }))
    .toSorted(byPath);
};

const digestOf = (uploaded: ManifestEntry[], { merge = false, remove = [] }: PublishRequest): string =>
  createHash("sha256")
    .update(JSON.stringify([uploaded.map(({ path, etag }) => [path, etag]), merge, remove]))
    .digest("base64url");

/** Returns the next manifest, or why there is none. */
const buildManifest = (
  head: HeadObject,
  uploaded: ManifestEntry[],
  { merge = false, remove = [], files: expected = uploaded.length }: PublishRequest,
): ManifestEntry[] | string => {
  if (uploaded.length === 0 && remove.length === 0) return "it contains no objects: upload them first";
  if (uploaded.length !== expected)
    return `expected ${expected} files but found ${uploaded.length}: complete the upload`;
  const replaced = new Set(uploaded.map(({ path }) => path));
  const removed = new Set(remove.map((path) => path.replace(/\/$/, "")));
  const kept = head.files.filter(
    ({ path }) =>
      merge && !replaced.has(path) && ![path, ...parentsOf(path)].some((each) => removed.has(each)),
  );
  const files = [...kept, ...uploaded].toSorted(byPath);
  if (Buffer.byteLength(JSON.stringify(files)) > maxManifestBytes)
    return `the manifest would exceed ${maxManifestBytes} bytes: use fewer files or shorter paths`;
  return findPathProblem(files.map(({ path }) => path)) ?? files;
};

/** Why a request that is not among the head's commits cannot follow `baseVersion`. */
const findRejection = (head: HeadObject, token: bigint, baseVersion: number): Problem | undefined => {
  const { resource, mark, commits } = head;
  if (baseVersion + 1 < (commits[0]?.version ?? 0))
    return problem(
      "outcome_unknown",
      `the head no longer records whether this upload became version ${baseVersion + 1}: check the published files`,
    );
  if (token < markOf(head))
    return problem(
      "stale_fencing_token",
      `token ${token} is stale, because ${mark} was granted: stop working`,
      { resource, token: mark },
    );
  if (token > markOf(head))
    return problem(
      "token_never_issued",
      `token ${token} is above the high-water mark ${mark}: use the token of your grant`,
      { resource },
    );
  if (baseVersion !== versionOf(head))
    return problem(
      "version_conflict",
      `the current version is ${versionOf(head)}, not ${baseVersion}: publish again to follow it`,
      { resource },
    );
  return undefined;
};

export const publish = async (
  deps: HeadDeps,
  request: PublishRequest,
  signal: AbortSignal,
): Promise<Publication | Problem> => {
  const { bucket } = deps;
  const { upload } = request;
  const token = request.token.toString();
  const under = uploadPrefix(request.token, upload);
  let { baseVersion } = request;
  let uploaded: ManifestEntry[] | undefined;

  const result = await updateHead(deps, signal, async (found): Promise<HeadChange<Publication | Problem>> => {
    const head = requireOpen(deps, found);
    if ("code" in head) return { result: head };
    baseVersion ??= versionOf(head);
    // Checked before the token: a publication whose response was lost remains a success after a takeover.
    const earlier = head.commits.find((commit) => commit.token === token && commit.upload === upload);
    const rejection = earlier === undefined ? findRejection(head, request.token, baseVersion) : undefined;
    if (rejection !== undefined) return { result: rejection };

    uploaded ??= await listUpload(bucket, under, signal);
    const digest = digestOf(uploaded, request);
    if (earlier !== undefined) {
      const { version, files, bytes } = earlier;
      // A request with the original base version is a retry, even if its objects have been pruned since.
      if (earlier.digest === digest || version === baseVersion + 1)
        return { result: { version, files, bytes } };
      const detail = `${bucket.url(under)} was published as version ${version} with other files or options: use a new upload name`;
      return { result: problem("idempotency_key_reused", detail) };
    }
    const files = buildManifest(head, uploaded, request);
    if (typeof files === "string")
      return { result: problem("invalid_request", `${bucket.url(under)}: ${files}`, { field: "upload" }) };
    const publication = { version: baseVersion + 1, files: files.length, bytes: totalSize(files) };
    const commits = [...head.commits, { token, upload, digest, ...publication }].slice(-maxCommits);
    return { result: publication, next: { ...head, commits, files } };
  });
  if ("code" in result && result.code === "stale_fencing_token") await countRejection(bucket, signal);
  return result;
};
