/**
 * Checks that completed calls are linearizable against a single-owner register.
 *
 * Tokens fix the order of ownership periods. It is therefore enough to give each period the earliest start that its
 * calls allow, then check that no call ends before that start or begins after the next period must have started.
 */
import {
  type CommitEvent,
  endOf,
  type HistoryEvent,
  ofKind,
  findBaseVersions,
  repeatedReleases,
  type Violation,
} from "./history.ts";

interface Tenure {
  attempt: string;
  token: bigint;
  /** Start of the attempt's first acquire request. */
  earliest: number;
  /** Successful calls that prove this attempt's ownership. */
  proofs: { start: number; end: number; what: string; last: boolean }[];
}

/** A valid transition raises the token, or keeps it without installing a different holder. */
const isValidTransition = ({ lease: was }: CommitEvent, { lease }: CommitEvent): boolean =>
  was?.uid !== lease?.uid ||
  was === undefined ||
  lease === undefined ||
  lease.token > was.token ||
  (lease.token === was.token && (lease.holder === undefined || lease.holder === was.holder));

/** Commits based on an older version with a reused resourceVersion. Like a restore, they reinstate past ownership. */
const revivals = (history: readonly HistoryEvent[]): CommitEvent[] => {
  const commits = ofKind(history, "commit");
  return commits.filter((commit, index) => {
    const [before, ...others] = findBaseVersions(commits, index);
    return (
      before !== undefined &&
      !isValidTransition(before, commit) &&
      others.some((origin) => isValidTransition(origin, commit))
    );
  });
};

/** Splits the history into intervals at restores and edits, which can reinstate past ownership. */
const splitAtRestores = (history: readonly HistoryEvent[]): [number, number][] => {
  const restores = ofKind(history, "disruption").filter(({ what }) => what !== "delete");
  const cuts = [...restores, ...revivals(history)].map(({ at }) => at).toSorted((a, b) => a - b);
  return [...cuts, Number.POSITIVE_INFINITY].map((end, index) => [
    cuts[index - 1] ?? Number.NEGATIVE_INFINITY,
    end,
  ]);
};

const tenuresIn = (history: readonly HistoryEvent[], [from, to]: [number, number]): Tenure[] => {
  const tenures = new Map<string, Tenure>();
  const firstAsked = new Map<string, number>();
  const within = ({ start, end }: { start: number; end: number | undefined }) =>
    start > from && end !== undefined && end < to;
  for (const { attempt, start } of ofKind(history, "acquire"))
    firstAsked.set(attempt, Math.min(start, firstAsked.get(attempt) ?? start));
  const prove = (attempt: string, token: bigint, start: number, end: number, what: string, last = false) => {
    const key = `${attempt} ${token}`;
    const tenure = tenures.get(key) ?? {
      attempt,
      token,
      earliest: firstAsked.get(attempt) ?? start,
      proofs: [],
    };
    tenure.proofs.push({ start, end, what, last });
    tenures.set(key, tenure);
  };
  const repeated = repeatedReleases(history);
  for (const event of history) {
    if (repeated.has(event)) continue;
    if (event.kind === "acquire" && event.outcome === "granted" && event.token !== undefined && within(event))
      prove(event.attempt, event.token, event.start, endOf(event), "grant");
    if ((event.kind === "renew" || event.kind === "release") && event.outcome === "done" && within(event))
      prove(event.attempt, event.token, event.start, endOf(event), event.kind, event.kind === "release");
    if (event.kind === "force" && event.outcome === "done" && within(event))
      if (event.attempt !== undefined && event.token !== undefined)
        prove(event.attempt, event.token, event.start, endOf(event), "force", true);
  }
  return [...tenures.values()].toSorted((a, b) => (a.token < b.token ? -1 : a.token > b.token ? 1 : 0));
};

/** `history` must cover a single resource. */
export const linearizable = (history: readonly HistoryEvent[], resource: string): Violation[] => {
  const violations: Violation[] = [];
  for (const stretch of splitAtRestores(history)) {
    let floor = Number.NEGATIVE_INFINITY;
    for (const { attempt, token, earliest, proofs } of tenuresIn(history, stretch)) {
      const begins = Math.max(floor, earliest);
      const over = proofs.find(({ end }) => end < begins);
      if (over !== undefined)
        violations.push({
          invariant: "order",
          resource,
          message: `the ${over.what} of ${attempt} under ${token} completed before that ownership could have begun`,
          at: over.end,
        });
      // Each call takes effect after its start, so the next ownership period begins after the latest start.
      floor = Math.max(begins, ...proofs.map(({ start }) => start));
      const given = Math.min(...proofs.map(({ last, end }) => (last ? end : Number.POSITIVE_INFINITY)));
      const revived = proofs.find(({ start, last }) => !last && start > given);
      if (revived !== undefined)
        violations.push({
          invariant: "order",
          resource,
          message: `the ${revived.what} of ${attempt} under ${token} began after its release completed`,
          at: revived.end,
        });
    }
  }
  return violations;
};
