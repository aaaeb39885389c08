/** Fenced transactions: the role `app` owns the table `entries`, which has no trigger, and is not a worker. */
import { Pool } from "pg";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import {
  CommitUnknown,
  intendEffect,
  openEffects,
  readCheckpoint,
  runEffect,
  StaleToken,
  withFence,
} from "../../../src/client/index.ts";
import { executeIn, libraryOf } from "../../../src/client/libraries.ts";
import { makeTaskSteps } from "../../../src/client/task-steps.ts";
import { startDatabase } from "../../support/postgres/file-database.ts";
import { databases } from "./databases.ts";

const { server, db } = await startDatabase();
await db.admin.query(`create role app login;
  create role visitor login;
  create table entries (item text);
  alter table entries owner to app;
  select fenceline.configure_transactions('shop/entries', '{app}')`);
await db.admin.query("select fenceline.reopen('shop/entries', 42, 'pod:a/42', null, 'cluster')");

const configOf = (user: string) => ({ host: "127.0.0.1", port: server.port, user, database: db.name });
// A grant is Advisory before the first probe.
const fence = { resource: "shop/entries", token: 42n, guarantee: "Advisory", fencedTransactions: true };
const stale = { ...fence, token: 41n };
const nothing = async () => undefined;
const readItems = async () => (await db.admin.query("select item from entries")).rows.map(({ item }) => item);

const recordWarnings = () => {
  const spy = vi.spyOn(process, "emitWarning");
  onTestFinished(() => spy.mockRestore());
  return () => spy.mock.calls.map(([message]) => message);
};

beforeEach(() => db.admin.query("delete from entries").then(nothing));

describe.each(Object.entries(databases))("fenced transactions with %s", (name, open) => {
  const pool = new Pool(configOf("app"));
  let database: object;
  beforeAll(() => {
    const library = open(pool, configOf("app"));
    database = library.database;
    return library.end;
  });
  afterAll(() => pool.end());
  const run =
    (...statements: string[]) =>
    async (transaction: object) => {
      for (const text of statements) await executeIn(database, transaction, text);
    };
  const add = "insert into entries values ('a')";

  test("commits after a rollback to a savepoint, and rejects a stale token", async () => {
    await withFence(database, fence, run("savepoint part", add, "rollback to part", add));
    await expect(withFence(database, stale, run(add))).rejects.toThrow(StaleToken);
    expect(await readItems()).toEqual(["a"]);
  });

  test("does not commit a transaction that replaced the fenced one", async () => {
    await expect(withFence(database, fence, run("rollback and chain", add))).rejects.toThrow(CommitUnknown);
    expect(await readItems()).toEqual([]);
  });

  if (name !== "pg")
    test("rejects a transaction that is already open", async () => {
      await libraryOf(database)?.transaction(async (transaction) => {
        await expect(withFence(transaction, fence, run(add))).rejects.toThrow(TypeError);
      });
      expect(await readItems()).toEqual([]);
    });

  test("saves checkpoints, runs each step of a task once, and records side effects", async () => {
    const effect = { name: "mail", id: name };
    const intend = (transaction: object) => intendEffect(transaction, fence, effect);
    await withFence(database, fence, intend, { checkpoint: { name } });
    expect(await readCheckpoint(database, fence)).toEqual({ name });
    expect(await openEffects(database, fence)).toMatchObject([effect]);
    await expect(runEffect(database, stale, effect, nothing)).rejects.toThrow(StaleToken);
    expect(await runEffect(database, fence, effect, async () => "sent")).toMatchObject({ value: "sent" });

    const warnings = recordWarnings();
    const task = { uid: crypto.randomUUID(), ttlSeconds: 60 } as Parameters<typeof makeTaskSteps>[1];
    await makeTaskSteps("shop/import", task, fence).step(database, name, run(add));
    const resumed = makeTaskSteps("shop/import", task, fence);
    await resumed.step(database, name, run(add));
    await resumed.startRetention();
    expect([await readItems(), warnings()]).toEqual([["a"], []]);
  });

  test("warns once when an exempt role presents a token", async () => {
    const { resource } = await db.guarded(5);
    await db.admin.query("select fenceline.configure_policy($1, roles => '{reader}')", [resource]);
    const warnings = recordWarnings();
    for (const _ of [1, 2]) {
      const own = new Pool(configOf("worker"));
      const library = open(own, configOf("worker"));
      await withFence(library.database, { resource, token: 5n }, nothing);
      await Promise.all([library.end?.(), own.end()]);
    }
    expect(warnings()).toEqual([
      expect.stringContaining(`role worker is exempt from the guard of ${resource}`),
    ]);
  });
});

test("names both fixes for a role that may not present tokens, and throws the driver's error", async () => {
  const warnings = recordWarnings();
  await expect(withFence(await db.connect("visitor"), fence, nothing)).rejects.toMatchObject({
    code: "42501",
  });
  expect(warnings()).toEqual([expect.stringMatching(/shop\/entries.*transactionRoles.*fenceline_worker/)]);
});
