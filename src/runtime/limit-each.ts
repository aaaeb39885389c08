import { problem } from "../api/problem.ts";
import { ProblemError } from "./http/server.ts";
import { makeLimiters } from "./limiter.ts";

/** Lets everybody, by `key`, have a few runs at a time; what comes more waits for its turn. */
export type LimitEach = <T>(key: string, run: () => Promise<T>) => Promise<T>;

/**
 * Who may wait in one line: as many as one address may have connections. Where there are more, most of them have hung up,
 * and each would keep its request in memory until its turn. Refused are those that come then.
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
