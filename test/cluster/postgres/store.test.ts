import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { collectOnFailure } from "../../harness/local-cluster/shared.ts";
import { borrowInstalled } from "../../support/fenceline/borrow.ts";
import { heldBy } from "../../support/fenceline/caller.ts";
import { createMovableResource, eventually, startLoad } from "./store-load.ts";
import { type Guarded, type Resource, startWorld, type World } from "./support.ts";

let world: World;
collectOnFailure(() => world.cluster);

beforeAll(async () => {
  world = await startWorld(borrowInstalled);
});
afterAll(async () => {
  await world?.[Symbol.asyncDispose]();
});

const soon = { timeout: 20_000, interval: 200 };
const stores = ["Status", "PostgreSQL"] as const;

/** Acquires and releases the lease, and returns the token. */
const acquireAndRelease = async (namespace: string, resource: Resource): Promise<bigint> => {
  const caller = await world.caller(namespace);
  const response = await caller.acquire(resource, { waitMs: 20_000 });
  if (response.status !== 200) throw new Error(`the acquire failed: ${JSON.stringify(response.body)}`);
  await caller.release(resource, heldBy(response));
  return BigInt(String(response.body["token"]));
};

const ceiling = async (resource: Resource): Promise<string | undefined> =>
  (
    await world.db.admin.query<{ ceiling: string }>(
      "select ceiling::text from fenceline.sequence where resource = $1",
      [resource],
    )
  ).rows[0]?.ceiling;

const removeAll = async ({ namespace }: Guarded) => {
  await world.cluster.kubectl(["delete", "fr/orders", "-n", namespace]);
  await world.cluster.kubectl(["delete", "lease/fenceline-orders", "-n", namespace, "--ignore-not-found"]);
};

describe("PostgreSQL token store", { timeout: 150_000 }, () => {
  it("issues increasing tokens across controller and database crashes", async () => {
    const guarded = await world.guarded({ tokens: { store: "PostgreSQL", reserve: 2 } });
    const { resource, namespace } = guarded;
    const tokens: bigint[] = [];
    for (let round = 0; round < 3; round += 1) tokens.push(await acquireAndRelease(namespace, resource));
    expect(await ceiling(resource)).toBe("4");
    await Promise.all([world.crash(), world.server.restart("immediate")]);
    await world.reconnect();
    // Ready is still true from before the crash, and grants fail until the controller reopens the boundary.
    await expect.poll(() => world.write(guarded, String(tokens.at(-1)), "open"), eventually).toBe("00000");
    await world.ready(resource);
    for (let round = 0; round < 2; round += 1) tokens.push(await acquireAndRelease(namespace, resource));
    expect(tokens).toEqual(tokens.toSorted((a, b) => Number(a - b)));
    expect(new Set(tokens).size).toBe(tokens.length);
    expect(Number(await ceiling(resource))).toBeGreaterThanOrEqual(5);
  });

  it.for(stores)("%s: tokens keep increasing after the resource and its Lease are deleted", async (store) => {
    const guarded = await world.guarded({ tokens: { store, reserve: 4 } });
    const { resource, namespace } = guarded;
    const last = await acquireAndRelease(namespace, resource);
    await removeAll(guarded);
    await world.declare(guarded, { tokens: { store, reserve: 4 } });
    await world.ready(resource);
    const next = await acquireAndRelease(namespace, resource);
    expect(next).toBeGreaterThan(last);
  });

  it("recovers from the high-water mark when the sequence row is also deleted", async () => {
    const tokens = { store: "PostgreSQL", reserve: 4 };
    const guarded = await world.guarded({ tokens });
    const { resource, namespace } = guarded;
    await acquireAndRelease(namespace, resource);
    const last = await acquireAndRelease(namespace, resource);
    await removeAll(guarded);
    await world.db.admin.query("delete from fenceline.sequence where resource = $1", [resource]);
    await world.declare(guarded, { tokens });
    await world.ready(resource);
    expect(await acquireAndRelease(namespace, resource)).toBeGreaterThan(last);
  });

  it("raises a rolled-back sequence above the Lease's token before granting", async () => {
    const { resource, namespace } = await world.guarded({ tokens: { store: "PostgreSQL", reserve: 1 } });
    for (let round = 0; round < 4; round += 1) await acquireAndRelease(namespace, resource);
    await world.db.admin.query("update fenceline.sequence set ceiling = base where resource = $1", [
      resource,
    ]);
    expect(await acquireAndRelease(namespace, resource)).toBeGreaterThan(4n);
    await expect
      .poll(async () => Number(await ceiling(resource)), { ...soon, timeout: 45_000 })
      .toBeGreaterThan(4);
  });

  it("issues the maximum token without rounding, then reports exhaustion", async () => {
    const last = "9223372036854775807";
    const guarded = await world.guarded({
      tokens: { store: "PostgreSQL", reserve: 64, floor: "9223372036854775806" },
      annotations: { "fenceline.dev/confirm-floor": "9223372036854775806" },
    });
    const { resource, namespace } = guarded;
    const caller = await world.caller(namespace);
    const held = await caller.acquire(resource);
    expect(held).toMatchObject({ status: 200, body: { token: last } });
    expect(await world.write(guarded, last, "last")).toBe("00000");
    expect(await ceiling(resource)).toBe(last);
    await caller.release(resource, heldBy(held));
    expect(await caller.acquire(resource)).toMatchObject({
      status: 409,
      body: { code: "tokens_exhausted" },
    });
    await expect
      .poll(() => world.condition(resource, "TokensConsistent"), soon)
      .toMatchObject({ status: "False", reason: "TokensExhausted" });
  });

  it("rejects a sequence owned by another cluster and names its issuer", async () => {
    const guarded = await world.table();
    await world.db.admin.query("select fenceline.sequence_open($1, 7, 'another-cluster')", [
      guarded.resource,
    ]);
    await world.guard(guarded);
    await world.declare(guarded, { tokens: { store: "PostgreSQL" } });
    await expect
      .poll(() => world.condition(guarded.resource, "TokensConsistent"), soon)
      .toMatchObject({
        status: "False",
        reason: "IssuerMismatch",
        message: expect.stringContaining("another-cluster"),
      });
    const caller = await world.caller(guarded.namespace);
    expect((await caller.acquire(guarded.resource)).status).not.toBe(200);
  });
});

describe("changing the token store", { timeout: 150_000 }, () => {
  it("keeps the holder, reports a blocked step, and moves back under load", async () => {
    const { resource, namespace, setStore, awaitStore } = await createMovableResource(world, 600);
    const caller = await world.caller(namespace);
    const held = heldBy(await caller.acquire(resource, { waitMs: 20_000 }));
    await world.sql("revoke execute on function fenceline.sequence_unseal from fenceline_issuer");
    try {
      await setStore("PostgreSQL");
      await expect
        .poll(() => world.condition(resource, "TokensConsistent"), eventually)
        .toMatchObject({
          reason: "StoreChanging",
          message: expect.stringContaining("step 2 of 2, opening PostgreSQL"),
        });
      expect(await caller.renew(resource, held)).toMatchObject({ status: 200 });
    } finally {
      await world.sql("grant execute on function fenceline.sequence_unseal to fenceline_issuer");
    }
    await awaitStore("PostgreSQL");
    expect(await caller.renew(resource, held)).toMatchObject({ status: 200 });
    await caller.release(resource, held);
    await using load = startLoad(resource, [caller]);
    await load.expectProgress();
    await setStore("Status");
    await awaitStore("Status");
    const final = await ceiling(resource);
    await load.expectProgress();
    expect(await ceiling(resource)).toBe(final);
  });

  it("gives new keys, whose Leases record no earlier token, increasing tokens", async () => {
    const { resource, namespace, setStore, awaitStore } = await createMovableResource(world, 600, {});
    await using load = startLoad(resource, [await world.caller(namespace)], true);
    await load.expectProgress();
    for (const store of stores.toReversed()) {
      await setStore(store);
      await awaitStore(store);
      await load.expectProgress();
    }
    expect(await world.condition(resource, "TokensConsistent")).toMatchObject({ status: "True" });
  });
});
