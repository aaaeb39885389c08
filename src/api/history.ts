/** Who held a resource: as people, scripts, log lines and the database read it. Pure. */
import { z } from "zod";
import type { FencedResourceStatus, Transfer } from "./fenced-resource.ts";

export const historyEntry = z.object({
  /** Identity of the holder: one for each time that it was granted. */
  holder: z.string(),
  /** What people call it. */
  name: z.string().nullable(),
  /** Null where nobody saw it. */
  token: z.string().nullable(),
  from: z.string().nullable(),
  until: z.string().nullable(),
  /** Released, Expired, Forced or Deleted. Null while it holds, and where nobody saw how it ended. */
  ended: z.string().nullable(),
  /** Who took it away by force, and why. */
  by: z.string().nullable(),
  /** Writes with an older token that the boundary refused until the next one was granted it. */
  refused: z.int(),
});

export type HistoryEntry = z.infer<typeof historyEntry>;

type Status = Pick<FencedResourceStatus, "transfers" | "earlierTransfers"> | undefined;

/** All that a status keeps, oldest first. Version 0.1 reads no status with more than ten in one list. */
export const transfersOf = (status: Status): Transfer[] => [
  ...(status?.earlierTransfers ?? []),
  ...(status?.transfers ?? []),
];

/** One entry for each holder that the status names, oldest first. */
export const historyOf = (status: Status): HistoryEntry[] => {
  const entries: HistoryEntry[] = [];
  const unseen = { name: null, token: null, from: null, until: null, ended: null, by: null, refused: 0 };
  for (const { token, from, fromName, to, toName, reason, time, endTime, by, refused } of transfersOf(
    status,
  )) {
    if (from !== undefined) {
      const last = entries.at(-1);
      const begun = last?.holder === from ? entries.pop() : undefined;
      entries.push({
        ...(begun ?? { ...unseen, holder: from, token: to === undefined ? token : null }),
        name: fromName ?? begun?.name ?? null,
        until: endTime ?? time,
        ended: reason,
        by: by ?? null,
      });
    }
    if (to !== undefined)
      entries.push({ ...unseen, holder: to, name: toName ?? null, token, from: time, refused: refused ?? 0 });
  }
  return entries;
};
