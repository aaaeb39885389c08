/** A FIFO semaphore. */
export interface Limiter {
  /** Waits for a slot and returns a function that releases it. Rejects with the signal's reason if it is aborted first. */
  take(signal?: AbortSignal): Promise<() => void>;
  /** Number of callers that hold or wait for a slot. */
  size(): number;
}

export const makeLimiter = (maxConcurrent: number): Limiter => {
  let taken = 0;
  const waiting: (() => void)[] = [];
  const releaseSlot = () => {
    const next = waiting.shift();
    if (next === undefined) taken -= 1;
    else next();
  };
  return {
    size: () => taken + waiting.length,
    async take(signal) {
      signal?.throwIfAborted();
      if (taken < maxConcurrent) taken += 1;
      else
        await new Promise<void>((resolve, reject) => {
          const turn = () => {
            signal?.removeEventListener("abort", abort);
            resolve();
          };
          const abort = () => {
            waiting.splice(waiting.indexOf(turn), 1);
            reject(signal?.reason);
          };
          waiting.push(turn);
          signal?.addEventListener("abort", abort, { once: true });
        });
      let held = true;
      return () => {
        if (held) releaseSlot();
        held = false;
      };
    },
  };
};

/** One {@link Limiter} per key, removed when it becomes idle. */
export const makeLimiters = (maxConcurrent: number) => {
  const limiters = new Map<string, Limiter>();
  const take = async (key: string, signal?: AbortSignal): Promise<() => void> => {
    signal?.throwIfAborted();
    const limiter = limiters.get(key) ?? makeLimiter(maxConcurrent);
    limiters.set(key, limiter);
    const release = await limiter.take(signal);
    return () => {
      release();
      if (limiters.get(key)?.size() === 0) limiters.delete(key);
    };
  };
  return {
    size: (key: string): number => limiters.get(key)?.size() ?? 0,
    take,
    async run<T>(key: string, run: () => Promise<T>): Promise<T> {
      const release = await take(key);
      try {
        return await run();
      } finally {
        release();
      }
    },
  };
};
