import { describe, expect, it } from "vitest";
import { makeFakeClock } from "../../support/clock.ts";
import type { LeaseObject } from "../../../src/api/kubernetes/lease.ts";
import { leaseAnnotations, resourceLabel } from "../../../src/api/names.ts";
import type { Token } from "../../../src/core/token.ts";
import { type Leases, readLease } from "../../../src/kube/leases.ts";
import { silentLogger } from "../../../src/runtime/logger.ts";
import { makeLeaseCache, readFresh } from "../../../src/coordinator/lease-cache.ts";
import { noOutages } from "../../support/outages.ts";

const orders = { namespace: "shop", name: "orders" };

const lease = (resourceVersion: string, { uid = "l1", token = "1", holder = "pod:a/1" } = {}) => {
  const object: LeaseObject = {
    metadata: {
      name: "fenceline-orders",
      namespace: "shop",
      uid,
      resourceVersion,
      labels: { [resourceLabel]: "orders" },
      annotations: {
        [leaseAnnotations.token]: token,
        [leaseAnnotations.ceiling]: "64",
        [leaseAnnotations.reservedRangeUid]: uid,
      },
    },
    spec: { holderIdentity: holder, leaseDurationSeconds: 15 },
  };
  return readLease(object, orders);
};

const start = () => {
  const clock = makeFakeClock();
  return { clock, cache: makeLeaseCache(clock, noOutages) };
};

describe("the Lease cache", () => {
  it("keeps the numerically highest resourceVersion", () => {
    const { cache } = start();
    cache.put(orders, lease("99"));
    cache.put(orders, lease("100", { token: "2" }));
    expect(cache.put(orders, lease("99")).lease.view.resourceVersion).toBe("100");
    expect(cache.get(orders)?.lease.view.resourceVersion).toBe("100");
  });

  it("drops a deleted Lease unless the deletion is for an earlier UID", () => {
    const { cache } = start();
    cache.put(orders, lease("7", { uid: "l2" }));
    cache.drop(orders, "l1");
    expect(cache.get(orders)).toBeDefined();
    cache.drop(orders, "l2");
    expect(cache.get(orders)).toBeUndefined();
  });

  it("forgets a response that arrives after the Lease's deletion", async () => {
    const { cache, clock } = start();
    const deleted = lease("7");
    cache.watched({ type: "added", object: deleted.object });
    cache.watched({ type: "deleted", object: deleted.object });
    cache.put(orders, deleted);
    cache.opened();
    expect(cache.get(orders)).toBeDefined();
    await clock.advance(20_000);
    cache.opened();
    expect(cache.get(orders)).toBeUndefined();
  });

  it.each(["the watch confirms", "has lost its label"])("keeps a response whose Lease %s", async (which) => {
    const { cache, clock } = start();
    const written = lease("7");
    if (which === "has lost its label") written.object.metadata.labels = {};
    cache.put(orders, written);
    if (which === "the watch confirms") cache.watched({ type: "added", object: written.object });
    await clock.advance(20_000);
    cache.opened();
    expect(cache.get(orders)).toBeDefined();
  });

  it("keeps the Leases of other watches when one namespace's watch detects a restore", () => {
    const { cache } = start();
    cache.put(orders, lease("7"));
    cache.regressed("sho");
    expect(cache.get(orders)).toBeDefined();
    cache.regressed("shop");
    expect(cache.get(orders)).toBeUndefined();
  });

  it("has the watch list once after a read shows a restore, even if that list returns the old state", async () => {
    const { cache } = start();
    const list = () => cache.watched({ type: "added", object: lease("100").object });
    let reports = 0;
    cache.watch.attach(undefined, { expectEvent() {}, reportRestore: () => void (reports += 1) });
    const leases: Pick<Leases, "get"> = { get: () => Promise.resolve(lease("50")) };
    for (let reads = 0; reads < 3; reads += 1) {
      list();
      const read = await readFresh({ leases, cache, log: silentLogger }, orders);
      expect(read?.lease.view.resourceVersion).toBe("50");
    }
    expect(reports).toBe(1);
  });

  it("notifies listeners only when their entry changes", () => {
    const { cache } = start();
    let notifications = 0;
    const unsubscribe = cache.onChange(orders, () => {
      notifications += 1;
    });
    cache.put(orders, lease("7"));
    cache.put(orders, lease("7"));
    cache.put(orders, lease("6"));
    expect(notifications).toBe(1);
    cache.drop(orders);
    cache.drop(orders);
    expect(notifications).toBe(2);
    cache.put({ namespace: "shop", name: "other" }, lease("9"));
    expect(notifications).toBe(2);
    unsubscribe();
    cache.put(orders, lease("10"));
    expect(notifications).toBe(2);
  });
});

describe("the observation time of a Lease", () => {
  it("resets when the holder changes, but not when only the resourceVersion does", async () => {
    const { clock, cache } = start();
    cache.put(orders, lease("7"));
    await clock.advance(5_000);
    expect(cache.put(orders, lease("8")).observation.since).toBe(0);
    expect(cache.put(orders, lease("9", { holder: "pod:b/1" })).observation.since).toBe(5_000);
  });

  it("does not age during a watch interruption, and restarts afterwards", async () => {
    const { clock, cache } = start();
    cache.put(orders, lease("7"));
    expect(cache.isSynced(orders)).toBe(true);
    cache.interrupted();
    await clock.advance(60_000);
    expect(cache.isSynced(orders)).toBe(false);
    expect(cache.get(orders)?.observation.since).toBe(60_000);
    expect(cache.put(orders, lease("7")).observation.since).toBe(60_000);
    cache.resumed();
    await clock.advance(1_000);
    expect(cache.get(orders)?.observation.since).toBe(60_000);
  });

  it("is unaffected by a watch interruption in another namespace", () => {
    const { cache } = start();
    const depot = { namespace: "depot", name: "orders" };
    cache.interrupted("depot");
    expect([cache.isSynced(orders), cache.isSynced(depot)]).toEqual([true, false]);
    cache.resumed("depot");
    expect(cache.isSynced(depot)).toBe(true);
  });
});

describe("a regression", () => {
  const seen = (cache: ReturnType<typeof makeLeaseCache>) => cache.regression(orders)?.seen;

  it("is not reported in normal operation", () => {
    const { cache } = start();
    cache.put(orders, lease("7", { token: "41" }));
    expect(cache.regression(orders)).toBeUndefined();
  });

  it("keeps the highest token and discards cached versions after a restore", () => {
    const { cache } = start();
    cache.put(orders, lease("7", { token: "41" }));
    cache.put(orders, lease("8", { uid: "l2", token: "3" }));
    cache.regressed();
    expect(cache.get(orders)).toBeUndefined();
    expect(seen(cache)).toBe(41n);
    expect(cache.put(orders, lease("5", { token: "32" })).lease.view.resourceVersion).toBe("5");
    expect(seen(cache)).toBe(41n);
  });

  it("is cleared by a repair, and reopened by a later report or restore", () => {
    const { cache } = start();
    cache.reportHigherToken(orders, 45n as Token);
    const first = cache.regression(orders);
    if (first === undefined) throw new Error("nothing suspected");
    cache.reportHigherToken(orders, 50n as Token);
    cache.repaired(orders, first);
    expect(seen(cache)).toBe(50n);
    const second = cache.regression(orders);
    if (second !== undefined) cache.repaired(orders, second);
    expect(seen(cache)).toBeUndefined();
    cache.regressed();
    expect(seen(cache)).toBe(50n);
  });

  it("is tracked per resource", () => {
    const { cache } = start();
    cache.reportHigherToken(orders, 45n as Token);
    expect(cache.regression({ namespace: "shop", name: "other" })).toBeUndefined();
  });
});
