import type { Decision } from "../core/effect.ts";
import { type LedgerEntry, standingOf } from "./port.ts";

/** What people can have found out about an unknown effect. */
export const outcomes = [
  "succeeded",
  "rejected",
  "compensated",
] as const satisfies readonly Decision["state"][];

/** An effect as JSON, for scripts: tokens are text, as everywhere. */
export const effectRecord = (entry: LedgerEntry) => {
  const { resource, name, id, answerGone, changedMs } = entry;
  const { state, sends, answer, decision, scope } = standingOf(entry);
  return {
    resource,
    name,
    id,
    state,
    ...(scope !== undefined && { scope }),
    sends: sends.map(({ token, ...send }) => ({ ...send, token: String(token) })),
    answer: answer ?? null,
    answerGone,
    decision: decision ?? null,
    changedSecondsAgo: Math.round(changedMs / 1000),
  };
};
export type EffectRecord = ReturnType<typeof effectRecord>;
