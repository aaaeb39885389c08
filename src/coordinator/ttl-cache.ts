import { after, type MonoTime } from "../core/time.ts";
import type { Clock } from "../runtime/clock.ts";

/** A cache with expiring entries. Concurrent requests for one key share a single load. */
export interface TtlCache<T> {
  get(key: string, ask: () => Promise<T>): Promise<T>;
}

/** Evicts the oldest entries when full. The callback returns each value's TTL. Failures are not cached. */
export const makeTtlCache = <T>(clock: Clock, most: number, keepMs: (value: T) => number): TtlCache<T> => {
  const kept = new Map<string, { value: Promise<T>; until: MonoTime }>();
  return {
    async get(key, ask) {
      const known = kept.get(key);
      if (known !== undefined && clock.mono() < known.until) return known.value;
      kept.delete(key);
      const entry = { value: ask(), until: after(clock.mono(), Number.POSITIVE_INFINITY) };
      kept.set(key, entry);
      for (const oldest of kept.keys()) {
        if (kept.size <= most) break;
        kept.delete(oldest);
      }
      try {
        const value = await entry.value;
        entry.until = after(clock.mono(), keepMs(value));
        return value;
      } catch (error) {
        if (kept.get(key) === entry) kept.delete(key);
        throw error;
      }
    },
  };
};
