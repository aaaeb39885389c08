import type { Random } from "../runtime/clock.ts";

/** Capped exponential backoff, jittered between 50% and 100% to spread out retries. */
export const backoffMs = (
  failures: number,
  { baseMs, ceilingMs }: { baseMs: number; ceilingMs: number },
  random: Random,
): number => Math.min(ceilingMs, baseMs * 2 ** (failures - 1)) * (0.5 + random.float() / 2);
