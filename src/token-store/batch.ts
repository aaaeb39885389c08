import { higher, noToken, type Token } from "../core/token.ts";
import type { Clock } from "../runtime/clock.ts";
import { makeLimiters } from "../runtime/limiter.ts";
import type { Reservation, SequenceStore } from "./port.ts";

/** During a burst, a write waits this long for further calls. Only a few grants run at once, so batches would be small. */
const burstDelayMs = 20;

interface ReservationBatch {
  wanted: { count: bigint; atLeast: Token };
  result: Promise<Reservation>;
}

/**
 * Returns a wrapper for stores that merges concurrent reservations of a resource into one write. Otherwise the single
 * sequence would limit the rate of new keys. A call joins only a write that has not started, so its tokens are still
 * reserved after it read its Lease. [R]
 */
export const makeReservationBatcher = (
  clock: Pick<Clock, "sleep">,
): ((store: SequenceStore) => SequenceStore) => {
  const pending = new Map<string, ReservationBatch>();
  /** Resources whose last write served several calls. */
  const bursting = new Set<string>();
  const turns = makeLimiters(1);
  return (store) => ({
    ...store,
    async reserve(resource, count, atLeast, signal) {
      if (count === 0n || signal !== undefined) return store.reserve(resource, count, atLeast, signal);
      let batch = pending.get(resource);
      if (batch === undefined) {
        const wanted = { count: 0n, atLeast: noToken };
        const isBurst = turns.size(resource) > 0 || bursting.has(resource);
        const result = turns.run(resource, async () => {
          if (isBurst) await clock.sleep(burstDelayMs);
          if (wanted.count > count) bursting.add(resource);
          else bursting.delete(resource);
          pending.delete(resource);
          return store.reserve(resource, wanted.count, wanted.atLeast);
        });
        batch = { wanted, result };
        pending.set(resource, batch);
      }
      const offset = batch.wanted.count;
      batch.wanted.count += count;
      batch.wanted.atLeast = higher(batch.wanted.atLeast, atLeast);
      const block = await batch.result;
      if (block.outcome !== "reserved") return block;
      const base = (block.base + offset) as Token;
      if (base >= block.ceiling) return { outcome: "exhausted" };
      const end = (base + count) as Token;
      return { outcome: "reserved", base, ceiling: end < block.ceiling ? end : block.ceiling };
    },
  });
};
