/** Each check of a history fails on the one thing that it is for, and on nothing that is right. */
import { describe, expect, test } from "vitest";
import { nobody } from "../../src/controller/resource/boundary-plan.ts";
import { checkHistory } from "../harness/history-checker/check.ts";
import type { HolderId } from "../../src/core/lease.ts";
import type {
  AcquireEvent,
  CommitEvent,
  EffectEvent,
  ForceEvent,
  HeldEvent,
  HistoryEvent,
  MarkEvent,
} from "../harness/history-checker/history.ts";

const resource = "shop/orders";
const alice: HolderId = "pod:a/1";
const bob: HolderId = "pod:b/2";
const boundary = "db";

const granted = (attempt: HolderId, token: bigint, start: number, end = start + 1): AcquireEvent => ({
  kind: "acquire",
  resource,
  attempt,
  start,
  end,
  outcome: "granted",
  token,
  advanced: false,
});
const held = (kind: "renew" | "release", attempt: HolderId, token: bigint, start: number): HeldEvent => ({
  kind,
  resource,
  attempt,
  token,
  start,
  end: start + 1,
  outcome: "done",
});
const effect = (attempt: HolderId, token: bigint, start: number, end = start + 1): EffectEvent => ({
  kind: "effect",
  resource,
  boundary,
  attempt,
  token,
  start,
  end,
  outcome: "accepted",
});
const mark = (attempt: HolderId, token: bigint, at: number, by: MarkEvent["by"] = "advance"): MarkEvent => ({
  kind: "mark",
  resource,
  boundary,
  at,
  token,
  attempt,
  by,
});
const commit = (
  holder: HolderId | undefined,
  token: bigint,
  at: number,
  more: Partial<NonNullable<CommitEvent["lease"]>> = {},
): CommitEvent => ({
  kind: "commit",
  resource,
  at,
  lease: { uid: "u", holder, token, durationSeconds: 5, renewTime: `t${at}`, boundary, ...more },
});
const restored = (at: number): HistoryEvent => ({ kind: "disruption", resource, at, what: "restore" });
const forced = (start: number): ForceEvent => ({
  kind: "force",
  resource,
  start,
  end: start + 1,
  outcome: "done",
});

const broken = (...history: HistoryEvent[]) => [
  ...new Set(checkHistory(history).map(({ invariant }) => invariant)),
];

test("a whole history in order breaks nothing", () => {
  expect(
    broken(
      granted(alice, 1n, 0, 10),
      commit(alice, 1n, 5),
      mark(alice, 1n, 6),
      effect(alice, 1n, 20),
      held("renew", alice, 1n, 30),
      commit(alice, 1n, 30.5),
      granted(bob, 2n, 5_600, 5_700),
      commit(bob, 2n, 5_650),
      mark(bob, 2n, 5_660),
      { ...effect(alice, 1n, 5_800), outcome: "refused" },
      { ...held("renew", alice, 1n, 5_900), outcome: "refused" },
      effect(bob, 2n, 5_950),
      held("release", bob, 2n, 6_000),
      commit(undefined, 2n, 6_000.5),
      granted("pod:a/3", 3n, 6_100),
      commit("pod:a/3", 3n, 6_100.5),
    ),
  ).toEqual([]);
});

describe("tokens", () => {
  test("I1: one token, two attempts", () => {
    expect(broken(granted(alice, 1n, 0, 10), granted(bob, 1n, 5, 11))).toContain("I1");
  });
  test("I2: a later grant with a lower token", () => {
    expect(broken(granted(alice, 5n, 0), granted(bob, 4n, 10))).toContain("I2");
  });
  test("I2 says nothing of grants that were under way together", () => {
    expect(broken(granted(alice, 5n, 0, 20), granted(bob, 4n, 10, 30))).toEqual([]);
  });
  test("I2 lets an attempt have its token again, but not after another's", () => {
    expect(broken(granted(alice, 1n, 0), granted(alice, 1n, 10))).toEqual([]);
    expect(broken(granted(alice, 1n, 0), granted(bob, 2n, 10), granted(alice, 1n, 20))).toContain("I2");
  });
  test("I8: a lower token over a restore", () => {
    expect(broken(granted(alice, 5n, 0), restored(5), granted(bob, 4n, 10))).toEqual(["I8"]);
  });
  test("I3: a grant that no Lease named, or only later", () => {
    expect(broken(granted(alice, 1n, 0), commit(bob, 1n, 0.5))).toEqual(["I3"]);
    expect(broken(granted(alice, 1n, 0), commit(alice, 1n, 3))).toEqual(["I3"]);
  });
  test("I3: an effect under a token that was reserved and never committed", () => {
    expect(broken(commit(alice, 1n, 0), effect(alice, 2n, 5))).toEqual(["I3"]);
  });
});

describe("effects", () => {
  test("I4: an effect of the past after a newer one", () => {
    expect(broken(effect(bob, 42n, 0), effect(alice, 41n, 10))).toEqual(["I4"]);
  });
  test("I4: an effect that carries no token", () => {
    expect(broken(effect(alice, 0n, 0))).toEqual(["I4"]);
    expect(broken({ ...effect(alice, 0n, 0), outcome: "refused" })).toEqual([]);
  });
  test("I4: an effect of the past after the boundary was advanced to a newer token", () => {
    expect(broken(mark(bob, 42n, 0), effect(alice, 41n, 10))).toEqual(["I4"]);
  });
  test("I4: a mark that falls, be it over a restore", () => {
    expect(broken(mark(bob, 42n, 0), mark(alice, 41n, 10))).toEqual(["I4"]);
    expect(broken(mark(bob, 42n, 0), mark(alice, 40n, 5, "restore"), mark(alice, 41n, 10, "reopen"))).toEqual(
      ["I4"],
    );
  });
  test("I4 says nothing of effects under way together", () => {
    expect(broken(effect(bob, 42n, 0, 20), effect(alice, 41n, 10, 30))).toEqual([]);
  });
  test("I9: a grant to which its boundary was advanced too late, or another boundary was", () => {
    const grant = { ...granted(alice, 1n, 0), advanced: true };
    expect(broken(grant, commit(alice, 1n, 0.5), mark(alice, 1n, 0.7))).toEqual([]);
    expect(broken(grant, commit(alice, 1n, 0.5), mark(alice, 1n, 7))).toEqual(["I9"]);
    const elsewhere = { ...mark(alice, 1n, 0.7), boundary: "old" };
    expect(broken(grant, commit(alice, 1n, 0.5), elsewhere)).toEqual(["I9"]);
  });
  test("I9: a grant whose Lease was bound to another boundary before that knew of it", () => {
    const grant = { ...granted(alice, 1n, 0, 10), advanced: true };
    const story = [grant, commit(alice, 1n, 1), mark(alice, 1n, 2)];
    const rebound = commit(alice, 1n, 5, { boundary: "new", renewTime: "t1" });
    const told = (token: bigint) => ({ ...mark(token === 1n ? alice : bob, token, 4), boundary: "new" });
    expect(broken(...story, rebound)).toEqual(["I9"]);
    expect(broken(...story, told(1n), rebound)).toEqual([]);
    expect(broken(...story, told(2n), rebound)).toEqual([]);
    // It was given back meanwhile: nobody has it, and everything older is refused all the same.
    expect(broken(...story, { ...told(1n), attempt: nobody }, rebound)).toEqual([]);
  });
  test("I9: an effect of the past where the Lease is bound, after the answer that it is dead", () => {
    const grant = { ...granted(bob, 2n, 0, 10), advanced: true };
    const story = [commit(alice, 1n, -9_000), commit(bob, 2n, 1), mark(bob, 2n, 2), grant];
    const moved: HistoryEvent = { kind: "move", resource, at: 20, boundary: "new" };
    const there = { ...effect(alice, 1n, 40), boundary: "new" };
    const rebound = commit(bob, 2n, 30, { boundary: "new", renewTime: "t1" });
    expect(broken(...story, moved, rebound, there)).toEqual(["I9"]);
    // Until the Lease is bound to it, nobody said anything of the new one.
    expect(broken(...story, moved, there)).toEqual([]);
    expect(broken(...story, moved, rebound, { ...there, ...effect(bob, 2n, 40), boundary: "new" })).toEqual(
      [],
    );
  });
  test("I9: an effect of the past where the Lease was bound last, whatever a copy of it says", () => {
    const grant = { ...granted(bob, 2n, 20, 30), advanced: true };
    const wanted: HistoryEvent = { kind: "move", resource, at: 0, boundary };
    const copy = { uid: "copy", boundary: "old", binding: "of old" };
    const story = [
      wanted,
      commit(alice, 1n, 1),
      commit(undefined, 0n, 10, copy),
      commit(bob, 2n, 6_000, copy),
      { ...mark(bob, 2n, 25), boundary: "old" },
      { ...grant, end: 6_001 },
    ];
    expect(broken(...story, effect(alice, 1n, 7_000))).toEqual(["I9"]);
    const bound = commit(bob, 2n, 6_500, { ...copy, binding: "anew" });
    expect(broken(...story, bound, effect(alice, 1n, 7_000))).toEqual([]);
  });
  test("I3: a boundary that shuts out whoever the Lease names", () => {
    const refused = { ...effect(alice, 1n, 10), outcome: "refused" as const };
    expect(broken(commit(alice, 1n, 0), mark(alice, 1n, 1), refused)).toEqual([]);
    expect(broken(commit(alice, 1n, 0), mark(bob, 2n, 5), refused)).toEqual(["I3"]);
    expect(broken(commit(alice, 1n, 0), mark(bob, 2n, 5), commit(bob, 2n, 5_000), refused)).toEqual(["I3"]);
    expect(broken(commit(alice, 1n, 0), restored(3), mark(bob, 2n, 5), refused)).toEqual([]);
  });
});

describe("ownership", () => {
  test("I5: a renewal after another's grant", () => {
    expect(broken(granted(alice, 1n, 0), granted(bob, 2n, 10), held("renew", alice, 1n, 20))).toContain("I5");
  });
  test("I5: a renewal under a token that the Lease does not name, and a refusal of one that it does", () => {
    const renewed = held("renew", alice, 1n, 10);
    const refused = { ...renewed, outcome: "refused" as const };
    expect(broken(commit(alice, 1n, 0), renewed)).toEqual([]);
    expect(broken(commit(alice, 2n, 0), renewed)).toEqual(["I5"]);
    expect(broken(commit(alice, 1n, 0), refused)).toEqual(["I5"]);
    const gone: HistoryEvent = { kind: "disruption", resource, at: 1, what: "delete" };
    expect(broken(commit(alice, 2n, 0), gone, renewed)).toEqual(["I5"]);
    expect(broken(commit(alice, 1n, 0), gone, refused)).toEqual([]);
    expect(broken(commit(alice, 2n, 0), refused)).toEqual([]);
    expect(broken(commit(alice, 1n, 10.5), refused)).toEqual([]);
    expect(broken(commit(alice, 1n, 0), restored(5), refused)).toEqual([]);
  });
  test("I6: a release after another's grant", () => {
    expect(broken(granted(alice, 1n, 0), granted(bob, 2n, 10), held("release", alice, 1n, 20))).toContain(
      "I6",
    );
  });
  test("I6: a release that is repeated after another's grant was done by the first one", () => {
    const late = held("release", alice, 1n, 20);
    const history = [granted(alice, 1n, 0), granted(bob, 2n, 10), late];
    expect(broken(held("release", alice, 1n, 5), ...history)).toEqual([]);
    expect(broken({ ...held("release", alice, 1n, 5), outcome: "refused" }, ...history)).toContain("I6");
  });
  test("I5 and I6 are not judged over a restore", () => {
    const history = [granted(alice, 1n, 0), granted(bob, 2n, 10), restored(15), held("renew", alice, 1n, 20)];
    expect(broken(...history)).toEqual([]);
  });
  test("I6: a Lease that is lost to nobody without a word", () => {
    expect(broken(commit(bob, 2n, 0), commit(undefined, 2n, 5))).toEqual(["I6"]);
    expect(broken(commit(bob, 2n, 0), held("release", alice, 1n, 2), commit(undefined, 2n, 5))).toEqual([
      "I6",
    ]);
    expect(broken(commit(bob, 2n, 0), forced(2), commit(undefined, 2n, 5))).toEqual([]);
  });
  test("a Lease that is taken before its time", () => {
    expect(broken(commit(alice, 1n, 0), commit(bob, 2n, 4_000))).toEqual(["expiry"]);
    expect(broken(commit(alice, 1n, 0), commit(bob, 2n, 5_000))).toEqual([]);
  });
  test("a renewal begins the time anew", () => {
    expect(broken(commit(alice, 1n, 0), commit(alice, 1n, 3_000), commit(bob, 2n, 6_000))).toEqual([
      "expiry",
    ]);
  });
  test("I7: a wait in a calm that sees nothing", () => {
    const wait = { kind: "wait", resource, attempt: bob, start: 0, end: 9_000 } as const;
    const calm = { kind: "calm", resource, start: 0, end: 20_000, boundMs: 6_000 } as const;
    expect(broken(commit(alice, 1n, 0), wait, calm)).toEqual(["I7"]);
    expect(broken(commit(alice, 1n, 0), wait, calm, commit(alice, 1n, 5_000))).toEqual([]);
    expect(broken(commit(alice, 1n, 0), wait)).toEqual([]);
    expect(broken(commit(alice, 1n, 0), { ...wait, end: undefined }, calm)).toEqual(["I7"]);
  });
});

describe("a write that meets the number that it was made for, given again after a restore", () => {
  const numbered = (version: number, event: CommitEvent): CommitEvent => ({ ...event, version });
  /** Version 7 is one thing before the restore and another one after it; then somebody writes over it. */
  const story = (before: CommitEvent, after: CommitEvent, late: CommitEvent) => [
    numbered(7, before),
    restored(9_000),
    numbered(7, after),
    numbered(8, late),
  ];
  const free = commit(undefined, 5n, 100);
  const bobs = commit(bob, 5n, 9_100);
  const taken = commit(alice, 6n, 9_200);

  test("took from nobody what it seems to take from its holder", () => {
    expect(broken(...story(free, bobs, taken))).toEqual([]);
    expect(broken(restored(50), bobs, taken)).toEqual(["expiry"]);
  });
  test("is not excused by another number, by another Lease, or by what it could not be made from either", () => {
    expect(broken(numbered(6, free), ...story(bobs, bobs, taken).slice(1))).toEqual(["expiry"]);
    expect(broken(...story(commit(undefined, 5n, 100, { uid: "other" }), bobs, taken))).toEqual(["expiry"]);
    const carols = (at: number) => commit("pod:c/3", 4n, at);
    expect(broken(...story(carols(5_000), bobs, taken))).toEqual(["expiry"]);
    expect(broken(...story(carols(4_000), bobs, taken))).toEqual([]);
  });
  test("excuses nothing that comes after it", () => {
    expect(broken(...story(free, bobs, taken), numbered(9, commit(bob, 7n, 9_300)))).toEqual(["expiry"]);
  });
  test("I6: gave back what it had then, and only if it was asked to", () => {
    const alices = commit(alice, 5n, 100);
    const back = story(alices, commit(bob, 6n, 9_100), commit(undefined, 5n, 9_200));
    expect(broken(held("release", alice, 5n, 150), ...back)).toEqual([]);
    expect(broken(...back)).toEqual(["I6"]);
  });
  test("brings its holder back into the order; without such a number nothing does", () => {
    const calls = [
      granted(alice, 1n, 90, 110),
      granted(bob, 2n, 9_090, 9_110),
      held("renew", alice, 1n, 9_250),
    ];
    const renewals = [held("renew", bob, 2n, 9_150), held("renew", alice, 1n, 9_300)];
    const [before, after, late] = [commit(alice, 1n, 100), commit(bob, 2n, 9_100), commit(alice, 1n, 9_200)];
    const order = (...history: HistoryEvent[]) => broken(...history, ...calls, ...renewals).includes("order");
    expect(order(...story(before, after, late))).toBe(false);
    expect(order(before, restored(9_000), after, late)).toBe(true);
  });
});

describe("order", () => {
  test("a renewal that was answered before its grant can have begun", () => {
    expect(broken(held("renew", bob, 2n, 0), granted(alice, 1n, 10), granted(bob, 2n, 5, 30))).toContain(
      "order",
    );
  });
  test("a renewal between another's two", () => {
    const history = [
      granted(alice, 1n, 0),
      granted(bob, 2n, 2, 40),
      held("renew", bob, 2n, 5),
      held("renew", alice, 1n, 10),
    ];
    expect(broken(...history)).toEqual(["order"]);
  });
  test("a renewal after its own release", () => {
    const history = [granted(alice, 1n, 0), held("release", alice, 1n, 5), held("renew", alice, 1n, 10)];
    expect(broken(...history)).toEqual(["order"]);
  });
  test("calls that overlap have an order", () => {
    expect(broken(granted(alice, 1n, 0, 50), granted(bob, 2n, 0, 20), held("renew", bob, 2n, 30))).toEqual(
      [],
    );
  });
});
