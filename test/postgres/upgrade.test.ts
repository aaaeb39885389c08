import { createHash } from "node:crypto";
import { afterAll, beforeAll, expect, inject, test } from "vitest";
import { runEffect } from "../../src/client/effect.ts";
import { readCheckpoint, withFence } from "../../src/client/fence.ts";
import { migrations } from "../../src/postgres/migrations.ts";
import { migrate, removeSchema } from "../../src/postgres/schema.ts";
import { guardFunctions } from "../../src/postgres/schema/functions.ts";
import { findBypasses } from "../../src/postgres/statements/bypasses.ts";
import { runProgram } from "../harness/postgres-servers/lab.ts";
import { type PostgresServer, startServer } from "../harness/postgres-servers/server.ts";
import { fencedDatabase, issuerName, openServer, stateOf, transact } from "../support/postgres/world.ts";

let server: PostgresServer;

beforeAll(async () => {
  server = await startServer(inject("postgres"));
});

afterAll(async () => {
  await server[Symbol.asyncDispose]();
});

// dc53770 released version 1, 158f451 versions 2 and 3, 388092f versions 4 and 5, 3850b29e version 6,
// and 45b9972f version 7.
test.for([
  [1, "28290f04f8aa49ba9a38da72ace9e17dec3dfcbc5025a03e4964c9052e819d00"],
  [2, "56833f8f31f1588ba25fc2d8dbea9f267d7290e7665d8048daf09446c890d221"],
  [3, "5aee8d4ee9e4853da7f9144bef2a2cb0156a7e0940a3df604d76ce0c9bc3ddcd"],
  [4, "bc187ed92c973196d95e5f71b2b76e73199dfbd6b85f238a5d74d1d631164a38"],
  [5, "484687baf20991aadb74e52daaa0564fc828167b87b6646fde604809712b2c39"],
  [6, "1f1f66cb783e1cfbcde057425554de90ae8d4e5f5ba9c80276c763f9cbcac628"],
  [7, "1e01fe88a5000f4dad8f84ae831fca19dbb8991438b8f8921a92d0f46221bc5a"],
] as const)("the checksum of released schema version %i never changes", ([version, checksum]) => {
  const text = migrations[version - 1]?.statements.join("\n;\n") ?? "";
  expect(createHash("sha256").update(text).digest("hex")).toBe(checksum);
});

const released = guardFunctions(migrations.slice(0, 1)).map(({ name }) => name);
const everything = [
  "select * from fenceline.mark order by id",
  "select * from fenceline.used order by id",
  "select * from fenceline.sequence order by resource",
  "select resource, before, after, reason, login, at from fenceline.takeover order by resource",
  "select relid, name, resource from fenceline.guarded order by relid",
  "select k.resource, m.*, r.* from fenceline.mark k, fenceline.mark(k.resource) m, fenceline.refusals(k.resource) r order by 1",
  // Older releases depend on these signatures and privileges.
  `select p.proname, pg_get_function_arguments(p.oid), pg_get_function_result(p.oid), has_function_privilege('fenceline_worker', p.oid, 'EXECUTE'),
      has_function_privilege('fenceline_issuer', p.oid, 'EXECUTE'), has_function_privilege('fenceline_admin', p.oid, 'EXECUTE')
    from pg_proc p where p.pronamespace = 'fenceline'::regnamespace 
      and p.proname = any ('{${released.join()}}') order by 1`,
] as const;

test("a version 1 database works before the upgrade and is intact after it", async () => {
  await using db = await fencedDatabase(server, migrations.slice(0, 1));
  const { admin } = db;
  const held = await db.guarded(42);
  const once = await db.guarded(7);
  const free = await db.guarded();
  await admin.query(`select fenceline.configure('${once.resource}', 'Once', 'OnFirstWrite');
    create table "Par ts" (id int) partition by range (id); create table low partition of "Par ts" for values from (0) to (9);
    grant insert on "Par ts" to worker; select fenceline.guard('"Par ts"', 'shop/parts');
    select fenceline.sequence_open('shop/numbers', 64, '${issuerName}');
    select fenceline.take_over('${held.resource}', '${issuerName}', 'moved')`);
  const worker = await db.as("worker");
  const update = ({ table }: { table: string }) => `update ${table} set v = 'x'`;
  expect(await transact(worker, { token: 42, resource: held.resource }, update(held))).toBe("00000");
  expect(await transact(worker, { token: 41, resource: held.resource }, update(held))).toBe("FNC01");
  expect(await transact(worker, { token: 7, resource: once.resource }, update(once))).toBe("00000");
  expect(await transact(worker, { token: 5, resource: free.resource }, update(free))).toBe("00000");

  const look = async () => {
    const seen: unknown[] = [];
    for (const text of everything) seen.push((await admin.query(text)).rows);
    return seen;
  };
  const holding = { resource: held.resource, token: 42n };
  const save = () => withFence(worker, holding, (client) => client.query(update(held)), { checkpoint: 3 });
  const charge = () => runEffect(worker, holding, { name: "charge", id: "7" }, async () => "paid");
  for (const newer of [save, () => readCheckpoint(worker, holding), charge])
    await expect(newer()).rejects.toThrow(/missing in this database, or older: run fenceline guard install/);
  const before = await look();
  const issuer = db.open();
  // The current release verifies the old schema without upgrading it.
  expect(await findBypasses(issuer, held.resource)).toContainEqual(
    expect.objectContaining({ kind: "version", state: "warning" }),
  );
  expect((await findBypasses(issuer, held.resource)).filter(({ state }) => state === "open")).toEqual([]);

  expect(await migrate(db.open("postgres"))).toEqual([2, 3, 4, 5, 6, 7, 8]);
  expect(await look()).toEqual(before);
  for (const { resource } of [held, once, free, { resource: "shop/parts" }])
    expect(
      (await findBypasses(issuer, resource)).filter(
        ({ state, kind }) => state === "open" || kind === "version",
      ),
    ).toEqual([]);
  // These sessions stayed open during the upgrade.
  expect(await transact(worker, { token: 42, resource: held.resource }, update(held))).toBe("00000");
  expect(await transact(worker, { token: 41, resource: held.resource }, update(held))).toBe("FNC01");
  expect(await transact(worker, { token: 7, resource: once.resource }, update(once))).toBe("FNC08");
  expect(await transact(worker, { token: 4, resource: free.resource }, update(free))).toBe("FNC01");
  expect(await transact(worker, { resource: "shop/parts" }, `insert into "Par ts" values (1)`)).toBe("FNC02");
  await save();
  expect(await readCheckpoint(worker, holding)).toBe(3);
  expect(await charge()).toMatchObject({ value: "paid" });
  const reserved = await admin.query(
    `select base::text from fenceline.reserve('shop/numbers', 1, 0, '${issuerName}')`,
  );
  expect(reserved.rows).toEqual([{ base: "64" }]);
});

test.for([1, 3])("a database upgraded from version %i guards a new table by key", async (version) => {
  await using db = await fencedDatabase(server, migrations.slice(0, version));
  const { resource, table } = await db.guarded(42);
  const worker = await db.as("worker");
  const update = (token: number) => transact(worker, { token, resource }, `update ${table} set v = 'x'`);
  expect(await update(42)).toBe("00000");

  await migrate(db.open("postgres"));
  await db.admin.query(`create table accounts (id int); grant insert on accounts to worker;
    select fenceline.guard_keys('accounts', 'shop/accounts', 'id');
    select fenceline.reopen_keys('shop/accounts', 0, '[]', 'unissued', '${issuerName}')`);
  await db.admin.query(`select fenceline.advance_key('shop/accounts', '7', 9, 'pod:a/9', '${issuerName}')`);
  const insert = (id: number, token: number) =>
    stateOf(
      worker.query(
        `select fenceline.enter_key('shop/accounts', '7', ${token}); insert into accounts values (${id})`,
      ),
    );
  expect([await insert(7, 9), await insert(7, 8), await insert(8, 9)]).toEqual(["00000", "FNC01", "FNC02"]);
  expect([await update(42), await update(41)]).toEqual(["00000", "FNC01"]);
  for (const name of [resource, "shop/accounts"])
    expect((await findBypasses(db.open(), name)).filter(({ state }) => state === "open")).toEqual([]);
});

test("only a superuser can upgrade a guard that a superuser installed", async () => {
  await using db = await fencedDatabase(server, migrations.slice(0, 1));
  await db.admin.query("create role dba login createrole; grant fenceline_owner, fenceline_admin to dba");
  const owner = openServer(server, "dba", db.name);
  // The old version still works, so the owner's install succeeds without changes.
  expect(await migrate(owner)).toEqual([]);
  const { resource } = await db.guarded(42);
  const kinds = async () => (await findBypasses(db.open(), resource)).map(({ kind }) => kind);
  expect(await kinds()).toContain("version");
  await db.admin.query("drop function fenceline.evict(integer)");
  await expect(migrate(owner)).rejects.toThrow(
    /a superuser installed the guard.*: run fenceline guard install as a superuser/,
  );
  expect(await migrate(db.open("postgres"))).toEqual([2, 3, 4, 5, 6, 7, 8]);
  expect(await kinds()).not.toContain("version");
  expect(await migrate(owner)).toEqual([]);
  await owner.end();
});

test("removes the guard from a restored version 1 dump with outdated OIDs", async () => {
  await using db = await fencedDatabase(server, migrations.slice(0, 1));
  await db.guarded(42);
  const { table } = await db.guarded(42);
  const copy = `copy_of_${db.name}`;
  await server.admin((client) => client.query(`create database ${copy}`));
  const dump = runProgram("pg_dump", ["-d", server.url("postgres", db.name)]);
  runProgram("psql", ["-X", "-q", "-o", "/dev/null", server.url("postgres", copy)], dump);
  const database = openServer(server, "postgres", copy);
  await removeSchema(database);
  await database.end();
  const { rowCount } = await server.admin((client) => client.query(`update ${table} set v = 'x'`), copy);
  expect(rowCount).toBe(3);
});

test("upgrading from version 3 keeps effects, and then logs each reconciliation with its time", async () => {
  await using db = await fencedDatabase(server, migrations.slice(0, 3));
  const { resource } = await db.guarded(42);
  const worker = await db.as("worker");
  const charge = (id: string, send: () => Promise<string>) =>
    runEffect(worker, { resource, token: 42n }, { name: "charge", id }, send);
  await charge("paid", async () => "receipt");
  await expect(charge("lost", () => Promise.reject(new Error("timeout")))).rejects.toMatchObject({
    code: "effect_unknown",
  });

  expect(await migrate(db.open("postgres"))).toEqual([4, 5, 6, 7, 8]);
  expect(await charge("paid", async () => "second receipt")).toMatchObject({ value: "receipt" });
  const decide = (reason: string) =>
    db.admin.query("select fenceline.effect_decide($1, 'charge', 'lost', 2, 'succeeded', $2)", [
      resource,
      reason,
    ]);
  await expect(decide("  ")).rejects.toThrow("invalid_request");
  await decide("found in the dashboard");
  const take = async () =>
    (await db.admin.query("select * from fenceline.take_decisions($1)", [resource])).rows;
  expect(await take()).toMatchObject([
    { id: "lost", decision: { state: "succeeded", at: expect.stringMatching(/^\d{4}-.+Z$/) } },
  ]);
  expect(await take()).toEqual([]);
});
