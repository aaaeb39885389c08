import { expect, test } from "vitest";
import { deletedWithConflict } from "../../harness/in-memory/faults.ts";
import { type MemoryDatabase, makeMemoryDatabaseStore } from "../../harness/in-memory/sequence-store.ts";
import { sequenceName } from "../../../src/api/names.ts";
import { noToken, type Token } from "../../../src/core/token.ts";
import { makeMemApi } from "../../../src/dev/memapi/memapi.ts";
import { makeKubeClient } from "../../../src/kube/client.ts";
import { fencedSequenceKind } from "../../../src/kube/kinds.ts";
import { systemClock, systemRandom } from "../../../src/runtime/clock.ts";
import { silentLogger } from "../../../src/runtime/logger.ts";
import { changeStore, type StoreName } from "../../../src/token-store/change.ts";
import type { DatabaseStore, SequenceStore } from "../../../src/token-store/port.ts";
import {
  limitHeadroom,
  type RecordedLimitDeps,
  withRecordedLimit,
} from "../../../src/token-store/recorded-limit.ts";
import { makeStatusStore } from "../../../src/token-store/status.ts";

const resource = "shop/orders";
const issuer = "us";

/** Returns the first token of a new block. */
const next = async (store: SequenceStore, count = 1n): Promise<bigint> => {
  const block = await store.reserve(resource, count, noToken);
  if (block.outcome !== "reserved") throw new Error(block.outcome);
  return block.base + 1n;
};

const prepare = async () => {
  const timing = { clock: systemClock, random: systemRandom };
  const api = makeMemApi(timing);
  const client = makeKubeClient(api.transport({ name: "store" }));
  const database: MemoryDatabase = { rows: new Map(), server: "0" };
  const bare = makeMemoryDatabaseStore(issuer, database);
  const replica = (deps: Partial<RecordedLimitDeps> = {}, store: DatabaseStore = bare) =>
    withRecordedLimit(store, { client, issuer, log: silentLogger, ...deps });
  const status = makeStatusStore({ client, issuer, ...timing });
  await bare.open(resource, noToken);
  return {
    api,
    client,
    database,
    bare,
    replica,
    status,
    /** Returns a function that restores the current contents. */
    snapshot: () => {
      const rows = structuredClone(database.rows);
      return () => Object.assign(database, { rows: structuredClone(rows), server: `${database.server}+` });
    },
    move: (target: StoreName, stores: Partial<Record<StoreName, SequenceStore>> = {}) =>
      changeStore({
        resource,
        target,
        issuer,
        stores: { Status: status, PostgreSQL: replica(), ...stores },
        repair: async () => undefined,
      }),
  };
};

test("starts at 1 without gaps, whether or not the standby sequence exists", async () => {
  for (const hasStandby of [true, false]) {
    const { replica, status } = await prepare();
    if (hasStandby) await status.seal(resource);
    expect([await next(replica()), await next(replica())]).toEqual([1n, 2n]);
  }
});

test("writes nothing to the API server for a block below the limit", async () => {
  const { client, replica } = await prepare();
  await next(replica());
  const fail = () => Promise.reject(new Error("unexpected request"));
  expect(await next(replica({ client: { ...client, create: fail, updateStatus: fail } }))).toBe(2n);
});

test("keeps tokens in order while replicas reserve on two writable servers", async () => {
  const { database, replica } = await prepare();
  const former = replica();
  let highest = await next(former);
  const promoted = replica(
    {},
    makeMemoryDatabaseStore(issuer, { ...structuredClone(database), server: "1" }),
  );
  for (const store of [promoted, former, former, promoted]) {
    const token = await next(store);
    expect(token).toBeGreaterThan(highest);
    highest = token;
  }
});

test("continues above every token each time the same snapshot is restored", async () => {
  const { replica, snapshot } = await prepare();
  const restore = snapshot();
  let highest = await next(replica());
  for (let round = 0; round < 3; round += 1) {
    const count = 3n * limitHeadroom;
    highest = (await next(replica(), count)) + count - 1n;
    restore();
    expect(await next(replica())).toBeGreaterThan(highest);
  }
});

test("discards a block that was reserved before another replica raised the restored sequence", async () => {
  const { bare, replica, snapshot } = await prepare();
  const restore = snapshot();
  await next(replica());
  restore();
  const early = [await bare.reserve(resource, 1n, noToken)];
  const raised = await next(replica());
  const slow: DatabaseStore = { ...bare, reserve: async (...args) => early.pop() ?? bare.reserve(...args) };
  expect(await next(replica({}, slow))).toBeGreaterThan(raised);
});

test("issues nothing while the limit cannot be recorded", async () => {
  const { client, replica } = await prepare();
  const updateStatus = async () => ({ outcome: "unknown", message: "no response" }) as const;
  expect(await replica({ client: { ...client, updateStatus } }).reserve(resource, 1n, noToken)).toEqual({
    outcome: "unavailable",
    message: "cannot record the token limit in the FencedSequence: no response",
  });
});

test("keeps issuing tokens under an earlier CRD, which prunes the limit", async () => {
  const { client, replica } = await prepare();
  const pruning = replica({
    client: {
      ...client,
      updateStatus(kind, object) {
        const { status } = fencedSequenceKind.parse(object);
        return client.updateStatus(kind, { ...object, status: { ...status, database: undefined } });
      },
    },
  });
  expect([await next(pruning), await next(pruning)]).toEqual([1n, 2n]);
});

test("reports a sequence that is missing from the backup as a copy with the limit as its ceiling", async () => {
  const { database, replica } = await prepare();
  await next(replica());
  database.rows.clear();
  expect(await replica().read(resource)).toEqual({ state: "copied", ceiling: 1n + limitHeadroom, issuer });
});

test("continues above the tokens of a FencedSequence that a deleted resource left open", async () => {
  const { replica, status } = await prepare();
  await status.open(resource, 500n as Token);
  expect(await next(replica())).toBe(501n);
  expect(await status.reserve(resource, 1n, noToken)).toEqual({ outcome: "sealed" });
});

test("continues above every token when the backup has the sequence as a standby", async () => {
  const { replica, snapshot, status, move } = await prepare();
  await move("Status");
  const restore = snapshot();
  await next(status);
  await move("PostgreSQL");
  const highest = (await next(replica(), 100n)) + 99n;
  restore();
  expect(await replica().reserve(resource, 1n, noToken)).toEqual({ outcome: "sealed" });
  await move("PostgreSQL");
  expect(await next(replica())).toBeGreaterThan(highest);
});

test("moves a restored sequence to Status above every token", async () => {
  const { replica, snapshot, status, move } = await prepare();
  await next(replica(), 10n);
  const restore = snapshot();
  const highest = await next(replica());
  restore();
  expect(await move("Status")).toMatchObject({ outcome: "changed" });
  expect(await next(status)).toBeGreaterThan(highest);
});

test("never leaves both stores open when a restore unseals the database during a move", async () => {
  const { replica, database, snapshot, status, move } = await prepare();
  await next(replica(), 10n);
  const restores = [snapshot()];
  const interrupted: SequenceStore = {
    ...status,
    async unseal(...args) {
      if (restores.pop()?.() !== undefined) await next(replica());
      const state = await status.unseal(...args);
      expect([state, database.rows.get(resource)]).toContainEqual(expect.objectContaining({ sealed: true }));
      return state;
    },
  };
  expect(await move("Status", { Status: interrupted })).toMatchObject({ outcome: "changed" });
  expect(restores).toEqual([]);
});

test("records the limit in a new FencedSequence if the update of a deleted one returns a conflict", async () => {
  const { api, client, replica } = await prepare();
  const ref = { name: sequenceName(resource) };
  api.fault(
    { verb: "update" },
    deletedWithConflict(() => client.remove(fencedSequenceKind, ref, {})),
  );
  expect(await next(replica())).toBe(1n);
  expect(await client.get(fencedSequenceKind, ref)).toMatchObject({
    object: { status: { database: { limit: String(1n + limitHeadroom) } } },
  });
});
