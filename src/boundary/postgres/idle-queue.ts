/**
 * Limits the connections that the background work of idle resources uses on one server, whatever their credentials. A
 * resource takes a turn, and runs its statements one after another.
 *
 * | turn | event | next |
 * | --- | --- | --- |
 * | waiting | a slot is free, or its pool is stalled | running |
 * | waiting | the resource becomes active | running, on the pool of active resources |
 * | running | its first statement has no response for 1 s | frees its slot; its pool is stalled until that statement ends |
 * | running | no statement for 20 ms | closes its connection unless the next turn can use it, then frees its slot |
 *
 * A free slot goes to the first of:
 * 1. The newest resource that was opened in the last 10 s. It rejects acquires until it is bound, so it cannot become active.
 * 2. The turn that has waited longest.
 * 3. Credentials that stalled in their last turn, even those of a new resource. They leave one slot to the others.
 */
import { elapsed, type MonoTime } from "../../core/time.ts";
import { type Database, unlessAborted } from "../../postgres/database.ts";
import type { Clock } from "../../runtime/clock.ts";
import { type Limiter, makeLimiter } from "../../runtime/limiter.ts";

type Runner = Pick<Database, "run">;

/** The database of one set of credentials. Grants use only `active`, so they never wait for a turn. */
export interface Pools {
  active: Runner;
  idle: Pick<Database, "run" | "closeUnused">;
}

export interface IdleQueue {
  /** Returns a runner that takes turns while `isActive` returns false. */
  open(pools: Pools, isActive: () => boolean): Runner;
  /** Starts the waiting turns of resources that have become active. */
  promote(): void;
}

const minSlots = 3;
/** A slot serves this many resources in the 30 s between probes, even if each takes a second. */
const resourcesPerSlot = 20;
/** The statements of one check follow each other within this time. */
const turnEndsAfterMs = 20;
/** A database that does not respond must not keep a slot until its timeout. */
const stalledAfterMs = 1_000;
/** That time is counted in steps, so that a pause of this process is not mistaken for a stall. */
const stallStepMs = 200;
/** Covers the binding of a new or changed resource, which takes several turns with API writes between them. */
const newForMs = 10_000;

/** The number of connections that this many idle resources share. */
export const maxIdleConnections = (resources: number): number =>
  Math.max(minSlots, Math.ceil(resources / resourcesPerSlot));

interface Turn {
  pools: Pools;
  isActive: () => boolean;
  openedAt: MonoTime;
  start: PromiseWithResolvers<void>;
  /** Concurrent statements would each open a connection. */
  statements: Limiter;
  /** The statements that wait or run. */
  pending: number;
  isFirstStatement: boolean;
  cancelEnd?: () => void;
}

export const makeIdleQueue = (
  clock: Pick<Clock, "mono" | "timer">,
  countResources: () => number,
): IdleQueue => {
  const waiting = new Set<Turn>();
  const slots = new Set<Turn>();
  const stalled = new Set<Turn>();
  const stalledLastTime = new WeakSet<Pools>();

  /** The turn that gets a free slot while the turns in `running` keep theirs. */
  const findNext = (running: readonly Turn[]): Turn | undefined => {
    const maxSlots = maxIdleConnections(countResources());
    if (running.length >= maxSlots) return undefined;
    const now = clock.mono();
    const responsive = [...waiting].filter(({ pools }) => !stalledLastTime.has(pools));
    const newest = responsive
      .filter(({ openedAt }) => elapsed(openedAt, now) < newForMs)
      .toSorted((a, b) => a.openedAt - b.openedAt)
      .at(-1);
    if (responsive.length > 0) return newest ?? responsive[0];
    const [oldest] = waiting;
    return running.filter(({ pools }) => stalledLastTime.has(pools)).length < maxSlots - 1
      ? oldest
      : undefined;
  };

  const startWithoutSlot = (matches: (turn: Turn) => boolean): void => {
    for (const turn of waiting) if (matches(turn) && waiting.delete(turn)) turn.start.resolve();
  };

  const startTurns = (): void => {
    // The size and the timeouts of a stalled pool limit its statements.
    const stalledPools = new Set([...stalled].map(({ pools }) => pools));
    startWithoutSlot(({ pools }) => stalledPools.has(pools));
    for (let turn = findNext([...slots]); turn !== undefined; turn = findNext([...slots])) {
      waiting.delete(turn);
      slots.add(turn);
      turn.start.resolve();
    }
  };

  const end = async (turn: Turn): Promise<void> => {
    if (waiting.delete(turn)) return;
    const next = findNext([...slots].filter((other) => other !== turn));
    if (!slots.has(turn) || next?.pools !== turn.pools) await turn.pools.idle.closeUnused();
    slots.delete(turn);
    startTurns();
  };

  /** Only the first statement is watched: it is cheap, so a server that is merely slow gets no further connections. */
  const watchStall = (turn: Turn): (() => void) => {
    turn.isFirstStatement = false;
    let cancel: (() => void) | undefined;
    const wait = (leftMs: number): void => {
      if (leftMs > 0) {
        cancel = clock.timer(stallStepMs, () => wait(leftMs - stallStepMs));
        return;
      }
      stalled.add(turn);
      stalledLastTime.add(turn.pools);
      slots.delete(turn);
      startTurns();
    };
    wait(stalledAfterMs);
    return () => {
      cancel?.();
      if (!stalled.delete(turn) && stalledLastTime.delete(turn.pools)) startTurns();
    };
  };

  const runInTurn = async <T>(turn: Turn, run: (database: Runner) => Promise<T>, signal?: AbortSignal) => {
    await unlessAborted(turn.start.promise, signal);
    if (turn.isActive()) return run(turn.pools.active);
    const release = await turn.statements.take(signal);
    const endWatch = turn.isFirstStatement ? watchStall(turn) : undefined;
    try {
      return await run(turn.pools.idle);
    } finally {
      endWatch?.();
      release();
    }
  };

  const join = (pools: Pools, isActive: () => boolean, openedAt: MonoTime): Turn => {
    const start = Promise.withResolvers<void>();
    const turn = {
      pools,
      isActive,
      openedAt,
      start,
      statements: makeLimiter(1),
      pending: 0,
      isFirstStatement: true,
    };
    waiting.add(turn);
    startTurns();
    return turn;
  };

  return {
    open(pools, isActive) {
      const openedAt = clock.mono();
      let current: Turn | undefined;
      return {
        async run(statement, options = {}) {
          if (isActive()) return pools.active.run(statement, options);
          // An eviction must not wait for the advance that it unblocks.
          if (options.urgent === true) return pools.idle.run(statement, options);
          const turn = (current ??= join(pools, isActive, openedAt));
          turn.cancelEnd?.();
          turn.pending += 1;
          try {
            return await runInTurn(turn, (database) => database.run(statement, options), options.signal);
          } finally {
            turn.pending -= 1;
            if (turn.pending === 0)
              turn.cancelEnd = clock.timer(turnEndsAfterMs, () => {
                current = undefined;
                void end(turn);
              });
          }
        },
      };
    },
    promote: () => startWithoutSlot(({ isActive }) => isActive()),
  };
};
