/** `runEffect`, `intendEffect` and `openEffects` with every library that `withFence` accepts. */
import { Pool } from "pg";
import { afterAll, beforeAll, describe, expect, inject, test, vi } from "vitest";
import { intendEffect, openEffects, Rejected, runEffect } from "../../../src/client/effect.ts";
import { type Fence, withFence } from "../../../src/client/fence.ts";
import { type PostgresServer, startServer } from "../../harness/postgres-servers/server.ts";
import { type FencedDatabase, fencedDatabase } from "../../support/postgres/world.ts";
import { databases } from "./databases.ts";

let server: PostgresServer;
let db: FencedDatabase;
let pool: Pool;

const config = () => ({ host: "127.0.0.1", port: server.port, user: "worker", database: db.name });

beforeAll(async () => {
  server = await startServer(inject("postgres"));
  db = await fencedDatabase(server);
  pool = new Pool(config());
});
afterAll(async () => {
  await pool.end();
  await db[Symbol.asyncDispose]();
  await server[Symbol.asyncDispose]();
});

const charge = (id: string) => ({ name: "charge", id, fields: { amount: 500 } });

describe.each(Object.entries(databases))("effects with %s", (_name, open) => {
  let database: object;
  let fence: Fence;
  beforeAll(async () => {
    const library = open(pool, config());
    database = library.database;
    fence = { resource: (await db.guarded(42)).resource, token: 42n };
    return library.end;
  });
  const openIds = async () => (await openEffects(database, fence.resource)).map(({ id }) => id);

  test("sends once and replays the result unchanged, also to pg", async () => {
    const text = String.raw`it's \ \? ? ?? $1 $& :name "é"`;
    const value = { charge_id: text };
    const send = vi.fn(async () => value);
    expect(await runEffect(database, fence, charge(text), send)).toMatchObject({ value, replayed: false });
    for (const reader of [database, pool])
      expect(await runEffect(reader, fence, charge(text), send)).toMatchObject({ value, replayed: true });
    expect(send).toHaveBeenCalledTimes(1);
  });

  test("rejects a stale token before sending", async () => {
    const send = vi.fn(async () => "sent");
    await expect(runEffect(database, { ...fence, token: 41n }, charge("stale"), send)).rejects.toMatchObject({
      name: "StaleToken",
      offered: "41",
      accepted: "42",
    });
    expect(send).not.toHaveBeenCalled();
  });

  test.for([
    { code: "effect_rejected", error: new Rejected("declined") },
    { code: "effect_unknown", error: new Error("connection reset") },
  ])("records $code and does not resend", async ({ code, error }) => {
    const send = vi.fn(() => Promise.reject(error));
    await expect(runEffect(database, fence, charge(code), send)).rejects.toMatchObject({ code });
    await expect(runEffect(database, fence, charge(code), send)).rejects.toMatchObject({ code });
    expect(send).toHaveBeenCalledTimes(1);
  });

  test("commits and rolls back an intent with its transaction", async () => {
    const failing = withFence(database, fence, async (transaction) => {
      await intendEffect(transaction, fence, charge("intent"));
      throw new Error("out of stock");
    });
    await expect(failing).rejects.toThrow("out of stock");
    expect(await openIds()).not.toContain("intent");
    await withFence(database, fence, (transaction) => intendEffect(transaction, fence, charge("intent")));
    expect(await openIds()).toContain("intent");
    await runEffect(database, fence, charge("intent"), async () => "sent");
    expect(await openIds()).not.toContain("intent");
  });

  test("does not send from inside a transaction, which could roll the record back", async () => {
    const send = vi.fn(async () => "sent");
    const inside = withFence(database, fence, (transaction) =>
      runEffect(transaction, fence, charge("inside"), send),
    );
    await expect(inside).rejects.toThrow("use intendEffect");
    expect(send).not.toHaveBeenCalled();
  });
});

test("explains an unsupported database object and a numeric id", async () => {
  const fence = { resource: "shop/orders", token: 1n };
  await expect(runEffect({}, fence, charge("1"), async () => 1)).rejects.toThrow(
    "unsupported database object",
  );
  await expect(intendEffect(pool, fence, charge(JSON.parse("4711")))).rejects.toThrow(
    "must be a string, got number",
  );
});
