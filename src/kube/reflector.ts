/**
 * A cache of one kind, synced with the API server by list and watch.
 *
 * | state | action | next |
 * | --- | --- | --- |
 * | listing | reads all pages | watching; backoff on failure, including a 410 on a later page |
 * | verifying | reads the server's resourceVersion | watching; listing if it is below ours (restore) |
 * | watching | reads events for 20 to 30 s, until the server closes the watch | watching; verifying if no bookmark arrived |
 * | backoff | waits 0.25 to 10 s with jitter, or for Retry-After | verifying after a 429, or after a broken watch with a recent change; otherwise listing |
 *
 * After an etcd restore, the server accepts a watch from any resourceVersion without an error. If it is still below our
 * position, the watch gets no bookmark or a lower one, and both lead to a relist. It may also have passed our position
 * with other changes. A watch that follows a verification therefore starts before the last change, and the reflector
 * lists unless the server repeats that change.
 *
 * Guarantees and limits:
 * - The cache never skips an object. Each cached state existed on the server at or after the last list, and the newest
 *   state arrives as long as the server is reachable. A relist may skip intermediate states.
 * - While {@link Reflector.epoch} is unchanged, the server was continuously reachable, and an object with the same uid
 *   and resourceVersion did not change.
 * - The epoch increases when a watch ends abnormally, and again when the next one is accepted. Code that measures how
 *   long an object has been unchanged must restart with each epoch. Objects that changed in the gap arrive as changes.
 *   Brief throttling (429) keeps the epoch: the cache only lags, and the next watch replays the gap.
 * - If etcd is restored while its API servers keep running, they serve the old state to all clients until they are
 *   restarted. This cache shows the same state until then.
 */
import {
  anyObjectSchema,
  bookmarkSchema,
  listSchema,
  statusSchema,
  watchEventSchema,
} from "../api/kubernetes/objects.ts";
import { backoffMs } from "../core/backoff.ts";
import { elapsed, type MonoTime } from "../core/time.ts";
import type { RuntimeDeps } from "../runtime/deps.ts";
import { type Change, makeObjectCache } from "./cache.ts";
import { KubeError } from "./errors.ts";
import { responseError, buildApiPath, buildQuery } from "./http.ts";
import { parseJson } from "./json.ts";
import { shareEqualParts } from "./share.ts";
import type { Kind, KubeObject, Ref, Transport } from "./types.ts";
import { errorOf, messageOf } from "../core/message.ts";
import { makeWatchConnection, Relist, stableWatchMs } from "./watch-connection.ts";

export interface ReflectorOptions<T extends KubeObject> extends RuntimeDeps {
  transport: Transport;
  kind: Kind<T>;
  /** Default: all namespaces. */
  namespace?: string | undefined;
  labelSelector?: string | undefined;
  fieldSelector?: string | undefined;
  /** Saves memory by sharing equal parts between objects. No consumer may then modify a part or use it as a cache key. */
  sharesParts?: boolean;
  /** Called for each change in order, never twice for the same state. Errors are counted and logged. */
  onChange?: (change: Change<T>) => void | Promise<void>;
  /**
   * Called when an etcd restore is detected, before the changes from the new list. Those include every remaining
   * object, changed or not.
   */
  onRegressed?: () => void;
  /** Called when the watch ends abnormally, after the epoch increases. */
  onInterrupted?: (reason: string) => void;
  /** Called when a watch is accepted again, after the epoch increases. Missed changes may still be in flight. */
  onResumed?: () => void;
  /** Called for every accepted watch, before its events. */
  onOpened?: () => void;
}

export interface ReflectorStats {
  objects: number;
  /** Position in the server's history; undefined before the first list. */
  resourceVersion: string | undefined;
  lists: number;
  watches: number;
  interruptions: number;
  handlerErrors: number;
  /** Parse errors by object key. The cache holds an earlier state of these objects, or none. */
  unreadable: ReadonlyMap<string, string>;
}

export interface Reflector<T extends KubeObject> {
  /** Call once. Resolves when `signal` is aborted, after which no handler runs. Never rejects. */
  start(signal: AbortSignal): Promise<void>;
  /** Resolves after the first complete list. Rejects with the abort reason if stopped earlier. */
  synced(): Promise<void>;
  /** Resolves on the first 403, so that callers need not wait for a sync that RBAC prevents. */
  denied(): Promise<void>;
  get(ref: Ref): T | undefined;
  list(): T[];
  epoch(): number;
  /** Whether the cache is believed to be synced. A half-open connection is detected within 35 s. */
  healthy(): boolean;
  /**
   * Call after a successful write whose event has not arrived. If the watch stays silent, another one replays the gap.
   * The epoch is kept, because the write shows that the server is reachable, and the watch may only be slow.
   */
  expectEvent: () => void;
  /** Call when a read has shown an etcd restore. The reflector lists again, and reports that as a restore. */
  reportRestore: () => void;
  stats(): ReflectorStats;
}

const pageSize = 500;
const backoff = { baseMs: 250, maxMs: 10_000, jitter: [0.5, 1] } as const;
/** Longer throttling is an interruption, and could hide a restore of etcd. */
const maxThrottledMs = backoff.maxMs;

/** A proxy that resets idle connections would otherwise cause a list each time. */
const maxEmptyLists = 2;

const restoreReported = "a read has shown that the server was restored";

/** resourceVersions are comparable decimal numbers: guaranteed from Kubernetes 1.35, and always true with etcd. */
const isBelow = (a: string, b: string): boolean =>
  /^\d+$/.test(a) && /^\d+$/.test(b) && BigInt(a) < BigInt(b);

const isOlder = (a: KubeObject, b: KubeObject | undefined): boolean =>
  a.metadata.uid === b?.metadata.uid && isBelow(a.metadata.resourceVersion, b.metadata.resourceVersion);

const keyOf = ({ namespace, name }: Ref): string => (namespace === undefined ? name : `${namespace}/${name}`);

export const makeReflector = <T extends KubeObject>(options: ReflectorOptions<T>): Reflector<T> => {
  const { transport, kind, clock, random, log } = options;
  const { namespace, labelSelector, fieldSelector } = options;
  const path = buildApiPath(kind, namespace);
  const resource = kind.plural;
  const connection = makeWatchConnection({ ...options, path, resource, labelSelector, fieldSelector });
  const cache = makeObjectCache<T>();
  const unreadable = new Map<string, string>();
  const counts = { lists: 0, watches: 0, interruptions: 0, handlerErrors: 0 };
  const synced = Promise.withResolvers<void>();
  synced.promise.catch(() => {});
  const denied = Promise.withResolvers<void>();
  let isSynced = false;
  let interrupted = false;
  let stopping: AbortSignal | undefined;
  let epoch = 0;
  /** The resourceVersion to watch from; undefined forces a list. */
  let position: string | undefined;
  /** The last known resourceVersion, kept across a relist. */
  let newest: string | undefined;
  /** A restore was detected and will be reported with the next list. */
  let regressed = false;
  let verified = true;
  let accepted = false;
  let failures = 0;
  let lastParsed: T | undefined;
  /** The last event and the position before it, unless a list or a bookmark followed. */
  let lastChange: { before: string; line: string } | undefined;
  /** Consecutive lists that found no change, with no event between them. */
  let emptyLists = 0;
  let isRestoreReported = false;
  /** Time of the first 429 since the last list or accepted watch. */
  let throttledSince: MonoTime | undefined;
  const isThrottledTooLong = (moreMs = 0) =>
    throttledSince !== undefined && elapsed(throttledSince, clock.mono()) + moreMs > maxThrottledMs;

  const handlerFailed = (error: unknown) => {
    counts.handlerErrors++;
    log.error({ kind: resource, error: errorOf(error) }, "change handler failed");
  };

  const guarded = (call: () => void | Promise<void>) => {
    if (stopping?.aborted === true) return;
    try {
      const pending = call();
      if (pending instanceof Promise) pending.catch(handlerFailed);
    } catch (error) {
      handlerFailed(error);
    }
  };

  const report = (changes: readonly Change<T>[]) => {
    for (const change of changes) guarded(() => options.onChange?.(change));
  };

  const interrupt = (reason: string, error: unknown) => {
    log.warn(
      { kind: resource, reason, error: error instanceof Error ? error : undefined },
      "watch interrupted",
    );
    if (interrupted || !isSynced) return;
    interrupted = true;
    epoch++;
    counts.interruptions++;
    guarded(() => options.onInterrupted?.(reason));
  };

  const resume = () => {
    if (!interrupted) return;
    interrupted = false;
    epoch++;
    log.info({ kind: resource, epoch }, "watch resumed");
    guarded(() => options.onResumed?.());
  };

  const send = async (query: Record<string, string | number | undefined>, signal: AbortSignal) => {
    const request = {
      method: "GET" as const,
      path: path + buildQuery({ labelSelector, fieldSelector, ...query }),
      verb: "list",
      resource,
    };
    const response = await transport.request(request, signal);
    if (response.status !== 200) throw responseError(request, response, transport);
    const { items, metadata } = listSchema.parse(parseJson(response.body));
    return { items: items ?? [], ...metadata };
  };

  const markRegressed = (from: string, to: string): Relist => {
    regressed = true;
    return new Relist(`resourceVersion went back from ${from} to ${to}`);
  };

  const advance = (to: string) => {
    if (position !== undefined && isBelow(to, position)) throw markRegressed(position, to);
    position = newest = to;
  };

  /** Parses one object. An invalid object is recorded and does not block the others. */
  const readObject = (value: unknown) => {
    try {
      const parsed = kind.parse(value);
      const object = options.sharesParts ? shareEqualParts(parsed, lastParsed ?? parsed) : parsed;
      lastParsed = object;
      unreadable.delete(keyOf(object.metadata));
      return { ref: object.metadata, resourceVersion: object.metadata.resourceVersion, object };
    } catch (error) {
      const metadata = anyObjectSchema.safeParse(value).data?.metadata ?? {};
      const ref: Ref = { namespace: metadata.namespace, name: metadata.name ?? "?" };
      const key = keyOf(ref);
      if (!unreadable.has(key))
        log.error({ kind: resource, resource: key, error: messageOf(error) }, "object cannot be read");
      unreadable.set(key, messageOf(error));
      return { ref, resourceVersion: metadata.resourceVersion, object: undefined };
    }
  };

  const list = async (signal: AbortSignal) => {
    const objects: T[] = [];
    const seen = new Set<string>();
    let next: string | undefined;
    let resourceVersion: string;
    counts.lists++;
    regressed ||= isRestoreReported;
    isRestoreReported = false;
    do {
      const page = await send({ limit: pageSize, continue: next }, signal);
      for (const item of page.items) {
        const { ref, object } = readObject(item);
        const kept = object ?? cache.get(ref);
        if (object === undefined) seen.add(keyOf(ref));
        if (kept !== undefined) objects.push(kept);
      }
      next = page.continue === "" ? undefined : page.continue;
      resourceVersion = page.resourceVersion;
    } while (next !== undefined);
    for (const key of unreadable.keys()) if (!seen.has(key)) unreadable.delete(key);
    // If a restored server has already passed our resourceVersion, only individual objects reveal the restore.
    if (objects.some((object) => isOlder(object, cache.get(object.metadata)))) regressed = true;
    if (newest !== undefined && isBelow(resourceVersion, newest)) regressed = true;
    position = newest = resourceVersion;
    lastChange = undefined;
    verified = true;
    throttledSince = undefined;
    const changes = cache.replace(objects, regressed);
    emptyLists = changes.length === 0 ? emptyLists + 1 : 0;
    if (regressed) guarded(() => options.onRegressed?.());
    regressed = false;
    report(changes);
    isSynced = true;
    synced.resolve();
  };

  const verify = async (from: string, signal: AbortSignal) => {
    const { resourceVersion } = await send({ limit: 1 }, signal);
    if (isBelow(resourceVersion, from)) throw markRegressed(from, resourceVersion);
  };

  const apply = (line: string): "bookmark" | "change" => {
    const { type, object: value } = watchEventSchema.parse(parseJson(line));
    if (type === "ERROR") {
      const { message = "ERROR in a watch", code = 500, reason, details } = statusSchema.parse(value);
      const tooLarge = details?.causes?.some((cause) => cause.reason === "ResourceVersionTooLarge") === true;
      if (code === 410 || reason === "Expired" || reason === "Gone" || tooLarge) throw new Relist(message);
      throw new KubeError("unreachable", message, { status: code, reason });
    }
    if (type === "BOOKMARK") {
      advance(bookmarkSchema.parse(value).metadata.resourceVersion);
      return "bookmark";
    }
    const { ref, resourceVersion, object } = readObject(value);
    if (resourceVersion !== undefined) advance(resourceVersion);
    if (type === "DELETED") {
      unreadable.delete(keyOf(ref));
      report(cache.remove(ref, object));
    } else if (object !== undefined) report(cache.put(object));
    return "change";
  };

  const onAccepted = () => {
    if (isRestoreReported) throw new Relist(restoreReported);
    if (isThrottledTooLong()) {
      failures = 0;
      throw new Relist("listing again after prolonged throttling");
    }
    throttledSince = undefined;
    accepted = true;
    guarded(() => options.onOpened?.());
    resume();
  };

  const watch = async (from: string, signal: AbortSignal) => {
    if (signal.aborted) return;
    let expected = verified ? undefined : lastChange;
    const seen: { bookmark?: true; end?: "closed" | "replaced" } = {};
    const onLine = (line: string): boolean => {
      if (expected !== undefined) {
        if (line !== expected.line) throw new Relist("the server did not repeat the last change");
        expected = undefined;
        return false;
      }
      const before = position;
      const isBookmark = apply(line) === "bookmark";
      if (isBookmark) seen.bookmark = true;
      lastChange = isBookmark || before === undefined || before === position ? undefined : { before, line };
      emptyLists = 0;
      return true;
    };
    const start = clock.mono();
    verified = false;
    counts.watches++;
    try {
      seen.end = await connection.read(expected?.before ?? from, { onAccepted, onLine }, signal);
      verified = seen.end === "closed" && seen.bookmark === true;
    } finally {
      if (accepted && seen.end !== "replaced")
        failures = elapsed(start, clock.mono()) >= stableWatchMs ? 0 : failures + 1;
    }
  };

  const round = async (signal: AbortSignal) => {
    if (position === undefined) await list(signal);
    else if (!verified) await verify(position, signal);
    if (position !== undefined) await watch(position, signal);
  };

  const retryDelayMs = (error: unknown): number => {
    const requestedMs = error instanceof KubeError ? (error.retryAfterMs ?? 0) : 0;
    return Math.max(requestedMs, backoffMs(Math.max(1, failures), backoff, random.float()));
  };

  /** Ends early when the reflector stops; the caller checks the signal. */
  const pause = (ms: number, signal: AbortSignal) => clock.sleep(ms, signal).catch(() => {});

  const start = async (signal: AbortSignal): Promise<void> => {
    stopping = signal;
    while (!signal.aborted) {
      accepted = false;
      try {
        await round(signal);
        if (failures > 0) await pause(retryDelayMs(undefined), signal);
      } catch (error) {
        if (signal.aborted) break;
        const throttled = !accepted && error instanceof KubeError && error.status === 429;
        if (throttled) throttledSince ??= clock.mono();
        // A broken watch resumes only if a repeated change can rule out a restore. A restarted API server returns 410.
        const mayResume =
          throttled || (accepted && (lastChange !== undefined || emptyLists >= maxEmptyLists));
        if (!mayResume || error instanceof Relist) position = undefined;
        if (!accepted) failures++;
        if (error instanceof KubeError && error.code === "forbidden") denied.resolve();
        const delayMs = retryDelayMs(error);
        if (!throttled || isThrottledTooLong(delayMs)) interrupt(messageOf(error), error);
        await pause(delayMs, signal);
      }
    }
    synced.reject(signal.reason);
  };

  return {
    start,
    synced: () => synced.promise,
    denied: () => denied.promise,
    get: (ref) => cache.get(ref),
    list: () => [...cache.values()],
    epoch: () => epoch,
    expectEvent: connection.expectEvent,
    reportRestore() {
      isRestoreReported = true;
      connection.fail(new Relist(restoreReported));
    },
    healthy: () => isSynced && !interrupted && stopping?.aborted === false,
    stats: () => ({
      objects: cache.size(),
      resourceVersion: newest,
      ...counts,
      unreadable: new Map(unreadable),
    }),
  };
};
