/** Detects that a database accepts writes again after a restart, failover, outage or read-only period. */
import { z } from "zod";
import type { Clock } from "../runtime/clock.ts";
import type { Database } from "./database.ts";
import { DatabaseError } from "./errors.ts";

const pollIntervalMs = 1_000;
const timeoutMs = 2_000;

/** A pooler hides a failover from our connections, so the server itself is compared as well. */
const serverStart = {
  text: "select pg_postmaster_start_time()::text as started",
  row: z.object({ started: z.string() }),
};

/** Calls `onRecovered` when the database first accepts writes and after each interruption, until `signal` aborts. */
export const watchRecovery = async (
  database: Pick<Database, "run" | "generation">,
  onRecovered: () => void,
  clock: Pick<Clock, "sleep">,
  signal: AbortSignal,
): Promise<void> => {
  let previous: string | undefined;
  while (!signal.aborted) {
    try {
      const [row] = await database.run(serverStart, { withinMs: timeoutMs, requireWritable: true, signal });
      const current = `${database.generation()} ${row?.started}`;
      if (current !== previous) onRecovered();
      previous = current;
    } catch (error) {
      if (!(error instanceof DatabaseError) && !signal.aborted) throw error;
      previous = undefined;
    }
    await clock.sleep(pollIntervalMs, signal).catch(() => {});
  }
};
