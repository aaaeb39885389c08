/** Keeps requests in transit, as a slow network does. They are delivered even if their sender has given up. */
import type { Clock } from "../runtime/clock.ts";

export interface Transit {
  /** Calls `deliver` after `ms`, or on `flush` if that comes first. */
  carry<T>(ms: number, deliver: () => Promise<T>): Promise<T>;
  /** Delivers the requests one at a time, in the order in which they were sent. */
  flush(): Promise<void>;
}

export const makeTransit = (clock: Clock): Transit => {
  const pending = new Set<() => Promise<void>>();
  return {
    carry: (ms, deliver) =>
      new Promise((resolve, reject) => {
        const arrive = (): Promise<void> => {
          pending.delete(arrive);
          cancel?.();
          return deliver().then(resolve, reject);
        };
        const cancel = Number.isFinite(ms) ? clock.timer(ms, () => void arrive()) : undefined;
        pending.add(arrive);
      }),
    async flush() {
      for (const arrive of pending) await arrive();
    },
  };
};
