/** Runs all invariant checks on a history, per resource. */
import {
  deadAfterTheGrant,
  deadFromTheGrantOn,
  livingNotFenced,
  namelessRefused,
  pastRefused,
} from "./effects.ts";
import type { HistoryEvent, Violation } from "./history.ts";
import { linearizable } from "./order.ts";
import { lossesAskedFor, pastNotRevived, progress, renewedWhileNamed, takenInTime } from "./ownership.ts";
import { orderedTokens, ownedTokens, uniqueTokens } from "./tokens.ts";

export interface CheckOptions {
  /** Maximum rate of a coordinator's clock relative to the history's clock. */
  fastest?: number;
}

/** Returns invariant violations, earliest first. A correct system produces none. */
export const checkHistory = (
  history: readonly HistoryEvent[],
  { fastest = 1 }: CheckOptions = {},
): Violation[] => {
  const resources = new Set(history.flatMap(({ resource }) => (resource === undefined ? [] : [resource])));
  return [...resources]
    .flatMap((resource) => {
      const own = history.filter((event) => event.resource === undefined || event.resource === resource);
      return [
        ...uniqueTokens(own),
        ...orderedTokens(own),
        ...ownedTokens(own),
        ...namelessRefused(own),
        ...pastRefused(own),
        ...livingNotFenced(own),
        ...pastNotRevived(own),
        ...renewedWhileNamed(own),
        ...lossesAskedFor(own),
        ...takenInTime(own, fastest),
        ...progress(own),
        ...deadFromTheGrantOn(own),
        ...deadAfterTheGrant(own),
        ...linearizable(own, resource),
      ];
    })
    .toSorted((a, b) => a.at - b.at);
};
