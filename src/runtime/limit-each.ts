import { problem } from "../api/problem.ts";
import { ProblemError } from "./http/server.ts";
import { makeLimiters } from "./limiter.ts";

/** Limits concurrent calls per `key` and queues the rest. */
export type LimitEach = <T>(key: string, run: () => Promise<T>) => Promise<T>;

/**
 * Maximum queued calls per key; further calls are rejected. In a longer queue most callers would already have
 * disconnected, yet each request would stay in memory until its turn.
 */
const waitingMost = 1024;

export const makeLimitEach = (most: number): LimitEach => {
  const limiters = makeLimiters(most);
  return async (key, run) => {
    if (limiters.size(key) >= most + waitingMost)
      throw new ProblemError(problem("overloaded", "too many requests are waiting", { retryAfterMs: 1000 }));
    return limiters.run(key, run);
  };
};
