/** Who held a resource, for whoever asks later: a log line each, and rows where the installation has a database. */
import { isDeepStrictEqual } from "node:util";
import { type HistoryEntry, historyOf } from "../../api/history.ts";
import { messageOf } from "../../core/message.ts";
import { keyOf } from "../../kube/leases.ts";
import type { ReconcileContext } from "./context.ts";

/** What `after` says and `before` did not. Whose beginning left the list is no news. */
const news = (before: readonly HistoryEntry[], after: readonly HistoryEntry[]): HistoryEntry[] =>
  after.filter((entry) => {
    const known = before.find(({ holder }) => holder === entry.holder);
    return known === undefined || (entry.token !== null && !isDeepStrictEqual(known, entry));
  });

/**
 * Reads the status as it stands on the server, so only what was written counts. Nobody waits for the database: each change
 * brings it all that the status keeps, and so what it missed before.
 */
export const recordHistory = ({ deps, object, resource, memory, signal }: ReconcileContext): void => {
  const before = memory.history;
  const entries = historyOf(object.status);
  memory.history = entries;
  // The leader before has recorded what a new one finds.
  const changed = before === undefined ? [] : news(before, entries);
  if (changed.length === 0) return;
  const key = keyOf(resource);
  for (const entry of changed) deps.log.info({ resource: key, ...entry }, "holder");
  deps.saveHistory?.(key, entries, signal).catch((error: unknown) => {
    if (!signal.aborted)
      deps.log.warn(
        { resource: key, error: messageOf(error) },
        "history not saved; the next change saves it",
      );
  });
};
