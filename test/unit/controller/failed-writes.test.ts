/** A write that fails is repeated, and one whose response is lost is not applied twice. */
import { expect, test } from "vitest";
import type { HistoryEntry } from "../../../src/api/crds/history.ts";
import { fencedResourceKind } from "../../../src/kube/kinds.ts";
import { deletedWithConflict, responseLost } from "../../harness/in-memory/faults.ts";
import { behind, FakeBoundary, fakeBoundaries } from "./fake-boundary.ts";
import { makeWorld, name, namespace } from "./world.ts";

const alice = "user:a/1";
const statusWrite = { client: "one", verb: "update", resource: "fencedresources/status" };

const makeHistoryDatabase = () => {
  const database = {
    isUp: false,
    failures: 0,
    holders: [] as string[],
    async saveHistory(_: string, entries: readonly HistoryEntry[]) {
      if (database.isUp) return void database.holders.push(...entries.map(({ holder }) => holder));
      database.failures += 1;
      throw new Error("connection refused");
    },
  };
  return database;
};

test.each(["one", "two"])(
  "history that failed to save is saved by leader %s without a further change",
  async (leader) => {
    const world = await makeWorld();
    const database = makeHistoryDatabase();
    const first = world.start("one", database);
    await world.apply({ lease: { durationSeconds: 3600 } });
    await world.ready();
    await world.grant(alice);
    await world.release();
    await world.until("a failed save", () => database.failures > 0);
    await world.clock.advance(5_000);
    if (leader === "two") {
      await first.stop();
      world.start(leader, database);
    }
    database.isUp = true;
    await world.clock.advance(700_000);
    expect(database.holders).toEqual([alice]);
  },
);

test("a failed guard repair stays in the status, and is repeated with a backoff", async () => {
  const world = await makeWorld();
  let [isOpen, canInstall, installs] = [true, false, 0];
  const orders = Object.assign(new FakeBoundary(), {
    verify: async () =>
      isOpen ? { outcome: "open", message: "the trigger is disabled" } : { outcome: "proven" },
    async install() {
      installs += 1;
      isOpen = !canInstall;
      return canInstall ? { outcome: "ok" } : { outcome: "failed", message: "lock timeout" };
    },
  });
  world.start("one", { boundaries: fakeBoundaries({ orders }) });
  await world.apply(behind("orders"));
  await world.clock.advance(75_000);
  expect(installs).toBe(2);
  expect((await world.condition("BoundaryGuarded"))?.message).toContain("(repair failed: lock timeout)");
  canInstall = true;
  await world.clock.advance(30_000);
  expect(await world.status()).toMatchObject({ guarantee: "Fenced" });
});

test("records the events of a status write whose response is lost, although the status changes again", async () => {
  const world = await makeWorld();
  const process = world.start("one");
  await world.apply();
  await world.ready();
  world.api.fault(statusWrite, async (serve) => {
    await serve();
    await world.release();
    const waitersByReplica = { two: { count: 1, beat: 1 } };
    await world.client.patchStatus(fencedResourceKind, { namespace, name }, { status: { waitersByReplica } });
    return responseLost(async () => ({ status: 200, headers: {}, body: "" }));
  });
  await world.grant(alice);
  await world.clock.advance(5_000);
  expect(world.reasons(process).slice(-2)).toEqual(["TokenGranted", "LeaseReleased"]);
});

test("counts rejected stale writes once if the response to the status write is lost", async () => {
  const world = await makeWorld();
  const orders = new FakeBoundary();
  world.start("one", { boundaries: fakeBoundaries({ orders }) });
  await world.apply(behind("orders"));
  await world.ready();
  await orders.advance(await world.grant(alice), alice);
  await world.release();
  await world.clock.advance(5_000);
  orders.stale = 3n;
  world.api.fault(statusWrite, responseLost);
  await world.clock.advance(60_000);
  expect((await world.status())?.transfers?.flatMap(({ refused }) => refused ?? [])).toEqual([3]);
});

test("does not repeat the status write of a deleted resource that returned a conflict", async () => {
  const world = await makeWorld();
  world.start("one");
  await world.apply();
  await world.ready();
  world.api.fault(
    statusWrite,
    deletedWithConflict(() => world.remove()),
  );
  const since = world.api.seen.length;
  await world.grant(alice);
  await world.clock.advance(60_000);
  const writes = world.api.seen.slice(since).filter(({ resource }) => resource === statusWrite.resource);
  expect(writes.map(({ code }) => code)).toEqual(["409"]);
});
