/** Acquires several locks in one global order, so that callers with overlapping sets cannot deadlock. */
import { elapsed } from "../core/time.ts";
import type { Clock } from "../runtime/clock.ts";

/** A resource, or one key of a keyed resource. */
export interface LockRef {
  /** `namespace/name`. */
  readonly resource: string;
  readonly key?: string | undefined;
}

const compareBytes = (a: string, b: string): number => Buffer.compare(Buffer.from(a), Buffer.from(b));

/** Orders by resource and then key, as UTF-8 bytes. All clients must agree on this order, so it never changes. */
export const compareLocks = (a: LockRef, b: LockRef): number =>
  compareBytes(a.resource, b.resource) || compareBytes(a.key ?? "", b.key ?? "");

interface LockWait {
  /** Milliseconds to wait while a lock is busy. Undefined means no limit. */
  waitMs: number | undefined;
  signal: AbortSignal | undefined;
}

/**
 * Calls `acquireOne` for each distinct lock and returns the results in the order of `locks`. `waitMs` covers all of
 * them. `acquireOne` must throw if it gets no lease; the leases acquired so far are then released.
 *
 * @throws The error of `acquireOne`, or HoldLost if an acquired lease is lost while waiting for a later one.
 */
export const acquireInOrder = async <
  Lock extends LockRef,
  Held extends { readonly lost: AbortSignal; release(): Promise<unknown> },
>(
  locks: readonly Lock[],
  { clock, waitMs, signal }: LockWait & { clock: Clock },
  acquireOne: (lock: Lock, limits: LockWait) => Promise<Held>,
): Promise<Held[]> => {
  const started = clock.mono();
  const lost = new AbortController();
  const stop = signal === undefined ? lost.signal : AbortSignal.any([lost.signal, signal]);
  const acquired: { index: number; lock: Lock; held: Held }[] = [];
  const acquireNext = async (lock: Lock): Promise<Held> => {
    const last = acquired.at(-1);
    if (last !== undefined && compareLocks(last.lock, lock) === 0) return last.held;
    const leftMs = waitMs === undefined ? undefined : Math.max(0, waitMs - elapsed(started, clock.mono()));
    const held = await acquireOne(lock, { waitMs: leftMs, signal: stop });
    if (held.lost.aborted) lost.abort(held.lost.reason);
    held.lost.addEventListener("abort", () => lost.abort(held.lost.reason), { once: true });
    return held;
  };
  try {
    for (const [index, lock] of [...locks.entries()].toSorted(([, a], [, b]) => compareLocks(a, b))) {
      acquired.push({ index, lock, held: await acquireNext(lock) });
      lost.signal.throwIfAborted();
    }
  } catch (error) {
    const cause: unknown = lost.signal.aborted ? lost.signal.reason : error;
    await Promise.all(acquired.map(({ held }) => held.release()));
    throw cause;
  }
  return acquired.toSorted((a, b) => a.index - b.index).map(({ held }) => held);
};
