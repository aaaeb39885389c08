/** Runs all invariant checks on a history, per resource. */
import {
  checkFencedAfterGrant,
  checkAdvancedBeforeGrant,
  checkHolderNotFenced,
  checkTokenRequired,
  checkStaleRejected,
} from "./effects.ts";
import type { HistoryEvent, Violation } from "./history.ts";
import { linearizable } from "./order.ts";
import {
  checkReleasesRequested,
  checkSupersededRejected,
  progress,
  checkRenewals,
  checkExpiry,
} from "./ownership.ts";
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
        ...checkTokenRequired(own),
        ...checkStaleRejected(own),
        ...checkHolderNotFenced(own),
        ...checkSupersededRejected(own),
        ...checkRenewals(own),
        ...checkReleasesRequested(own),
        ...checkExpiry(own, fastest),
        ...progress(own),
        ...checkAdvancedBeforeGrant(own),
        ...checkFencedAfterGrant(own),
        ...linearizable(own, resource),
      ];
    })
    .toSorted((a, b) => a.at - b.at);
};
