/** Events on a FencedResource. Each note is self-contained and gives the holder, token and cause. */
import { findConditionCode, splitCode, withCode } from "../../api/doctor-checks.ts";
import type { FencedResourceStatus } from "../../api/crds/fenced-resource.ts";
import {
  blockedCondition,
  type EventReason,
  evidenceCondition,
  reconciliationCondition,
  guaranteeMeaning,
} from "../../api/names.ts";
import { holderDisplayName, type Names, showsExpired } from "./status-mirror.ts";
import type { OwnershipChange } from "./transfers.ts";

/** An event to record once the status write succeeds. */
export interface PendingEvent {
  reason: EventReason;
  note: string;
}

export interface EventInput {
  before: FencedResourceStatus | undefined;
  names: Names;
  after: FencedResourceStatus;
  /** The guard's bypass, without its remedy. */
  openCause: string | undefined;
  changes: readonly OwnershipChange[];
  /** The user and reason of each force-release, by holder. */
  forcedBy: Names;
  /** The lease duration stored in the Lease. */
  durationSeconds: number;
  lockDelaySeconds: number;
}

/** Maps a holder identity to its display name, if known. */
const makeNameLookup =
  ({ names }: EventInput) =>
  (identity: string): string =>
    names.get(identity) ?? identity;

const withToken = (name: string, token: bigint | string | undefined): string =>
  token === undefined ? name : `${name} (token ${token})`;

type EndedChange = Extract<OwnershipChange, { kind: "ended" }>;

const endEvents = (
  { holder, reason, token }: EndedChange,
  name: string,
  input: EventInput,
): PendingEvent[] => {
  const { before, forcedBy } = input;
  const who = withToken(name, token);
  switch (reason) {
    case "Released":
      return [{ reason: "LeaseReleased", note: `${who} released the lease` }];
    case "Expired":
      // Record the expiry once, whether the timer or the next grant reveals it first.
      return showsExpired(before?.holder) ? [] : [expired(who, input)];
    case "Forced": {
      const by = forcedBy.get(holder);
      const taken = `the lease of ${who} was force-released${by === undefined ? "" : ` by ${by}`}`;
      return [{ reason: "LeaseForced", note: `${taken}; the holder may still be running` }];
    }
    case "Deleted":
      return [
        {
          reason: "LeaseForced",
          note: `the Lease was deleted while ${who} held it: the holder lost the lease but may still be running`,
        },
      ];
  }
};

const expired = (who: string, { durationSeconds, lockDelaySeconds, after }: EventInput): PendingEvent => {
  const delayed = lockDelaySeconds > 0 && after.guarantee !== "Fenced";
  const when = delayed ? ` when the lock delay ends, ${lockDelaySeconds} s after the expiry` : "";
  return {
    reason: "LeaseExpired",
    note: `the lease of ${who} expired: not renewed for ${durationSeconds} s; the next caller is granted a higher token${when}`,
  };
};

const endDescriptions: Record<EndedChange["reason"], string> = {
  Released: "released the lease",
  Expired: "did not renew in time",
  Forced: "was force-released",
  Deleted: "lost its Lease",
};

const ownerEvents = (input: EventInput): PendingEvent[] => {
  const name = makeNameLookup(input);
  const { before, changes, after } = input;
  const open = before?.transfers?.at(-1);
  let last: { who: string; why: string } | undefined =
    open?.to === undefined && open?.from !== undefined
      ? { who: withToken(name(open.from), open.token), why: reasonText(open.reason) }
      : undefined;
  const events: PendingEvent[] = [];
  for (const change of changes) {
    const who = withToken(name(change.holder), change.token);
    if (change.kind === "ended") {
      events.push(...endEvents(change, name(change.holder), input));
      last = { who, why: endDescriptions[change.reason] };
      continue;
    }
    const means = after.guarantee ?? "Advisory";
    events.push({
      reason: "TokenGranted",
      note: `token ${change.token} granted to ${name(change.holder)} (${means}: ${guaranteeMeaning[means]})`,
    });
    if (last !== undefined)
      events.push({ reason: "OwnershipTransferred", note: `from ${last.who}, which ${last.why}, to ${who}` });
    last = undefined;
  }
  return events;
};

const isEnd = (reason: string): reason is EndedChange["reason"] => reason in endDescriptions;
const reasonText = (reason: string): string =>
  isEnd(reason) ? endDescriptions[reason] : "was the previous holder";

/** The events for a status change, in chronological order. */
export const eventsFor = (input: EventInput): PendingEvent[] => {
  const { before, after } = input;
  const events: PendingEvent[] = [];
  // No condition or alert accompanies this change, because the spec requests it.
  const isDowngrade = before?.guarantee === "Fenced" && after.guarantee === "Transactional";
  if (before?.guarantee !== after.guarantee && after.guarantee !== undefined)
    events.push({
      reason: "GuaranteeChanged",
      note: `the guarantee is ${after.guarantee}${isDowngrade ? ", down from Fenced" : ""}: ${guaranteeMeaning[after.guarantee]}${unguarded(input)}`,
    });
  const needed = [before, after].map((status) => findMessage(status, reconciliationCondition));
  if (needed[0] === undefined && needed[1] !== undefined)
    events.push({ reason: "NeedsReconciliation", note: splitCode(needed[1]).message });
  if (needed[0] !== undefined && needed[1] === undefined)
    events.push({ reason: "Reconciled", note: "all effects with an unknown outcome were resolved" });
  events.push(...ownerEvents(input));
  const blocker = findMessage(after, blockedCondition);
  if (blocker !== undefined && blocker !== findMessage(before, blockedCondition))
    events.push({ reason: "WorkerBlocked", note: splitCode(blocker).message });
  const notPresented = findMessage(after, evidenceCondition);
  if (notPresented !== undefined && findMessage(before, evidenceCondition) === undefined)
    events.push({ reason: "TokenNotPresented", note: splitCode(notPresented).message });
  const holder = after.holder;
  const sameHolder = holder?.identity === before?.holder?.identity;
  if (holder !== undefined && showsExpired(holder) && !(sameHolder && showsExpired(before?.holder)))
    events.push(expired(withToken(holderDisplayName(holder), holder.token), input));
  return events;
};

const findMessage = (
  status: FencedResourceStatus | undefined,
  condition: { type: string },
): string | undefined => status?.conditions?.find(({ type }) => type === condition.type)?.message;

/** Why the boundary weakens the guarantee. Empty if the resource has no boundary. */
const unguarded = ({ after, openCause }: EventInput): string => {
  const guarded = after.conditions?.find(({ type }) => type === "BoundaryGuarded");
  if (guarded?.status !== "False" || guarded.reason === "NoBoundary") return "";
  // The condition's message for these reasons can contain several SQL statements.
  const causes: Record<string, string | undefined> = {
    BoundaryOpen: openCause && `a stale write may get through: ${openCause}`,
    BoundaryNotInstalled: /^(.*): an administrator has to run/.exec(splitCode(guarded.message).message)?.[1],
    LoginForbidden: "the controller's database role lacks fenceline_issuer",
  };
  const cause = causes[guarded.reason];
  if (cause === undefined) return `; ${guarded.message}`;
  return `; ${withCode(findConditionCode(guarded.type), cause)}: see the condition ${guarded.type}`;
};
