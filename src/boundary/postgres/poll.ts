/**
 * Polls high-water marks on the leader, so that it notices a closed boundary or a rejected write between its checks.
 *
 * | resource | boundary | polled |
 * | --- | --- | --- |
 * | active | any | every second, and for blocked workers |
 * | idle | failed its last check | in turn: one set of credentials per server and second |
 * | idle | otherwise | never |
 *
 * When an idle resource's poll shows that its server responds again, all failing resources on that server are checked.
 */
import type { Database } from "../../postgres/database.ts";
import { DatabaseError } from "../../postgres/errors.ts";
import { marks } from "../../postgres/statements/mark.ts";
import type { Clock } from "../../runtime/clock.ts";
import type { ResourceStates } from "../definition.ts";
import type { BlockerMemory, makeBlockerPoll } from "./blockers.ts";
import type { BoundaryConnection } from "./connections.ts";
import type { IdleQueue } from "./idle-queue.ts";

const pollIntervalMs = 1_000;
const pollTimeoutMs = 2_000;
const noResponse = "away";

export interface PolledBoundary {
  key: `${string}/${string}`;
  connection: BoundaryConnection;
  /** The boundary's state at the last poll. */
  seen: string | undefined;
  blockers: BlockerMemory;
}

interface PollDeps {
  clock: Pick<Clock, "sleep">;
  states: ResourceStates;
  list: () => Iterable<PolledBoundary>;
  pollBlockers: ReturnType<typeof makeBlockerPoll>;
}

const hasResponded = ({ seen }: PolledBoundary): boolean => seen !== undefined && seen !== noResponse;

/** Returns a fingerprint of each boundary's state, for change detection. */
const readFingerprints = async (
  database: Pick<Database, "run" | "generation">,
  of: readonly PolledBoundary[],
  signal: AbortSignal,
): Promise<(key: string) => string> => {
  try {
    const rows = await database.run(marks(of.map(({ key }) => key)), {
      withinMs: pollTimeoutMs,
      requireWritable: true,
      signal,
    });
    const fingerprints = new Map(
      rows.map((row) => [row.resource, `${row.server} ${row.closing ?? ""} ${row.granted} ${row.refused}`]),
    );
    // A reconcile that failed between two successful polls is repeated, too.
    const generation = database.generation();
    return (key) => `${generation} ${fingerprints.get(key) ?? "missing"}`;
  } catch (error) {
    if (!(error instanceof DatabaseError)) throw error;
    return () => noResponse;
  }
};

/** Skips a database whose last poll is still in progress, so one that does not respond delays no other. */
export const pollBoundaries = async (
  { clock, states, list, pollBlockers }: PollDeps,
  changed: (resource: PolledBoundary["key"]) => void,
  signal: AbortSignal,
): Promise<void> => {
  const polls = new Map<BoundaryConnection | IdleQueue, Promise<void>>();
  const failed = new AbortController();
  const ended = AbortSignal.any([signal, failed.signal]);
  const lastRound = new WeakMap<BoundaryConnection, number>();
  /** The servers whose last poll of a failing resource had no response. */
  const silent = new WeakSet<IdleQueue>();

  const start = (subject: BoundaryConnection | IdleQueue, poll: () => Promise<void>): void => {
    if (polls.has(subject)) return;
    const running = poll().catch((error: unknown) => failed.abort(error));
    polls.set(
      subject,
      running.finally(() => polls.delete(subject)),
    );
  };

  const pollMarks = async (database: Pick<Database, "run" | "generation">, of: readonly PolledBoundary[]) => {
    const fingerprints = await readFingerprints(database, of, signal);
    for (const entry of of) {
      const seen = fingerprints(entry.key);
      if (entry.seen !== seen) changed(entry.key);
      entry.seen = seen;
    }
  };

  const pollActive = async ({ active }: BoundaryConnection, of: readonly PolledBoundary[]) => {
    await pollMarks(active, of);
    // A second timeout would delay the poll that notices the database's recovery.
    if (of.some(hasResponded)) for (const key of await pollBlockers(active, of, signal)) changed(key);
  };

  /** No request can prompt this check: a resource that is not guarded yet rejects them before any commit. */
  const pollFailing = async (ofServer: readonly PolledBoundary[], round: number) => {
    const roundOf = ({ connection }: PolledBoundary) => lastRound.get(connection) ?? 0;
    const { connection } = ofServer.reduce((oldest, one) => (roundOf(one) < roundOf(oldest) ? one : oldest));
    lastRound.set(connection, round);
    const { idle, queue } = connection;
    const polled = ofServer.filter((one) => one.connection === connection);
    // Credentials that work all along show no recovery, even if they follow some that never do.
    const wasResponding = polled.some(hasResponded);
    await pollMarks({ ...idle, ...queue.open(connection, () => false) }, polled);
    if (!polled.some(hasResponded)) silent.add(queue);
    else if (silent.delete(queue) && !wasResponding)
      for (const other of ofServer) if (other.connection !== connection) changed(other.key);
  };

  const startPolls = (round: number): void => {
    const active: PolledBoundary[] = [];
    const failing: PolledBoundary[] = [];
    for (const entry of list()) {
      if (states.isActive(entry.key)) {
        active.push(entry);
        continue;
      }
      if (states.isFailing(entry.key)) failing.push(entry);
      else entry.seen = undefined;
      // No poll would withdraw the report.
      if (entry.blockers.report !== undefined) changed(entry.key);
      entry.blockers.report = undefined;
    }
    for (const queue of new Set(active.map(({ connection }) => connection.queue))) queue.promote();
    for (const [connection, of] of Map.groupBy(active, ({ connection }) => connection))
      start(connection, () => pollActive(connection, of));
    for (const [queue, of] of Map.groupBy(failing, ({ connection }) => connection.queue))
      start(queue, () => pollFailing(of, round));
  };

  try {
    for (let round = 1; ; round += 1) {
      await clock.sleep(pollIntervalMs, ended);
      startPolls(round);
    }
  } catch (error) {
    await Promise.all(polls.values());
    if (!signal.aborted) throw error;
  }
};
