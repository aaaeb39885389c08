import { describe, expect, test } from "vitest";
import { noToken, type Token } from "../../../src/core/token.ts";
import { makeKubeClient } from "../../../src/kube/client.ts";
import { fencedSequenceKind } from "../../../src/kube/kinds.ts";
import { makeFakeClock, makeFakeRandom } from "../../support/clock.ts";
import { makeMemApi } from "../../../src/dev/memapi/memapi.ts";
import { deletedWithConflict, notConnected } from "../../harness/in-memory/faults.ts";
import type { FencedSequence } from "../../../src/api/crds/fenced-sequence.ts";
import { sequenceName } from "../../../src/api/names.ts";
import { makeStatusStore, sequenceState } from "../../../src/token-store/status.ts";

const key = "shop/orders";

const setup = () => {
  const clock = makeFakeClock();
  const random = makeFakeRandom();
  const api = makeMemApi({ clock, random });
  const client = makeKubeClient(api.transport({ name: "store" }));
  return { api, client, store: makeStatusStore({ client, issuer: "us", clock, random }) };
};

describe("the Status store with a watch cache", () => {
  const setupWatched = () => {
    const { api, client, store: other } = setup();
    let seen: FencedSequence | undefined;
    const store = makeStatusStore({
      client,
      issuer: "us",
      clock: makeFakeClock(),
      random: makeFakeRandom(),
      watched: { get: () => seen },
    });
    const sync = async () => {
      [seen] = (await client.list(fencedSequenceKind, {})).items;
    };
    return { api, store, other, sync };
  };

  test("needs no read to open a sequence, or to reserve after another replica", async () => {
    const { api, store, other, sync } = setupWatched();
    await store.open(key, noToken);
    expect(api.counts({})).not.toHaveProperty("get fencedsequences");
    await other.reserve(key, 5n, noToken);
    await sync();
    const since = api.seen.length;
    for (const base of [5n, 10n]) expect(await store.reserve(key, 5n, noToken)).toMatchObject({ base });
    expect(api.counts({ since })).toEqual({ "update fencedsequences/status": 2 });
  });

  test("repeats no token if the cache is missing the sequence or is stale", async () => {
    const { store, other, sync } = setupWatched();
    await other.open(key, noToken);
    await other.reserve(key, 5n, noToken);
    expect(await store.open(key, noToken)).toMatchObject({ ceiling: 5n });
    await sync();
    await other.reserve(key, 5n, noToken);
    expect(await store.reserve(key, 5n, noToken)).toMatchObject({ base: 10n });
  });
});

describe("API requests of the Status store", () => {
  test("reserves a block with one write and no read, using the cached version", async () => {
    const { api, store } = setup();
    await store.open(key, noToken);
    const since = api.seen.length;
    for (let round = 0; round < 10; round += 1) await store.reserve(key, 64n, noToken);
    expect(api.counts({ since })).toEqual({ "update fencedsequences/status": 10 });
  });

  test("reads once and retries after a conflict", async () => {
    const { api, client, store } = setup();
    const clock = makeFakeClock();
    const other = makeStatusStore({ client, issuer: "us", clock, random: makeFakeRandom() });
    await store.open(key, noToken);
    await other.reserve(key, 5n, noToken);
    const since = api.seen.length;
    expect(await store.reserve(key, 5n, noToken)).toMatchObject({ base: 5n });
    expect(api.counts({ since })).toEqual({
      "update fencedsequences/status": 2,
      "get fencedsequences": 1,
    });
  });

  test("returns unavailable immediately and changes nothing if it cannot connect", async () => {
    const { api, store } = setup();
    await store.open(key, noToken);
    api.fault({ verb: "update" }, notConnected);
    expect(await store.reserve(key, 5n, noToken)).toMatchObject({ outcome: "unavailable" });
    expect(await store.read(key)).toMatchObject({ ceiling: 0n });
    api.fault({ verb: "get" }, notConnected);
    expect(await store.read(key)).toMatchObject({ state: "unavailable" });
  });

  test("rejects with the caller's abort reason", async () => {
    const { store } = setup();
    const reason = new Error("enough");
    await expect(store.read(key, AbortSignal.abort(reason))).rejects.toBe(reason);
    await expect(store.reserve(key, 1n, noToken, AbortSignal.abort(reason))).rejects.toBe(reason);
  });
});

describe("a FencedSequence that belongs to another resource", () => {
  test("is rejected with that resource's name", async () => {
    const { client, store } = setup();
    const draft = fencedSequenceKind.parse({
      metadata: { name: sequenceName(key), uid: "-", resourceVersion: "-" },
      spec: { resource: "shop/other" },
    });
    await client.create(fencedSequenceKind, { ...draft, metadata: { name: sequenceName(key) } });
    for (const response of [
      await store.reserve(key, 1n, noToken),
      await store.read(key),
      await store.open(key, 5n as Token),
    ])
      expect(response).toMatchObject({ message: expect.stringContaining("shop/other") });
  });

  test("is reported as missing if the object does not exist", () => {
    expect(sequenceState(undefined, key)).toEqual({ state: "missing" });
  });
});

test("reports a deleted sequence as missing if its update returns a conflict", async () => {
  const { api, client, store } = setup();
  await store.open(key, noToken);
  const remove = () => client.remove(fencedSequenceKind, { name: sequenceName(key) }, {});
  api.fault({ verb: "update" }, deletedWithConflict(remove));
  expect(await store.reserve(key, 5n, noToken)).toEqual({ outcome: "not_ready", reason: "missing" });
});
