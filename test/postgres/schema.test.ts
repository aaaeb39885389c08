import { afterAll, beforeAll, expect, inject, test } from "vitest";
import { migrations } from "../../src/postgres/migrations.ts";
import { installation, migrate, removeSchema, SchemaError } from "../../src/postgres/schema.ts";
import { findBypasses } from "../../src/postgres/statements/bypasses.ts";
import { type PostgresServer, startServer } from "../harness/postgres-servers/server.ts";
import { fencedDatabase, issuerName, openServer, stateOf } from "../support/postgres/world.ts";

let server: PostgresServer;

beforeAll(async () => {
  server = await startServer(inject("postgres"));
});

afterAll(async () => {
  await server[Symbol.asyncDispose]();
});

const next = {
  version: migrations.length + 1,
  name: "next",
  breaking: true,
  statements: ["create table fenceline.next ()"],
  applied: "false",
};

test("concurrent installers apply each migration once", async () => {
  await server.admin((client) => client.query("create database fresh"));
  const installers = Array.from({ length: 6 }, () => openServer(server, "postgres", "fresh"));
  const applied = await Promise.all(installers.map((installer) => migrate(installer)));
  expect(applied.flat()).toEqual(migrations.map(({ version }) => version));
  await Promise.all(installers.map((installer) => installer.end()));
});

test("an upgrade is atomic", async () => {
  await using db = await fencedDatabase(server);
  const database = db.open("postgres");
  const broken = { ...next, statements: [...next.statements, "select 1 / 0"] };
  await expect(migrate(database, [...migrations, broken])).rejects.toThrow("SQLSTATE 22012");
  expect(await migrate(database, [...migrations, next])).toEqual([next.version]);
  expect(await migrate(database, [...migrations, next])).toEqual([]);
});

test("rejects a newer schema only if it has a breaking migration", async () => {
  await using db = await fencedDatabase(server);
  const database = db.open("postgres");
  await migrate(database, [...migrations, { ...next, breaking: false }]);
  expect(await migrate(database)).toEqual([]);
  const version = next.version + 1;
  await migrate(database, [
    ...migrations,
    { ...next, breaking: false },
    { ...next, version, statements: [] },
  ]);
  const unknown = migrate(database);
  await expect(unknown).rejects.toThrow(SchemaError);
  await expect(unknown).rejects.toThrow(`at version ${version}, which this release does not support`);
});

test("rejects a schema version with a different checksum", async () => {
  await using db = await fencedDatabase(server);
  const database = db.open("postgres");
  await migrate(database, [...migrations, next]);
  const other = [...migrations, { ...next, statements: [] }];
  await expect(migrate(database, other)).rejects.toThrow(/version \d+ .* has an unexpected checksum/);
});

test("removal leaves no guard objects and makes tables writable", async () => {
  await using db = await fencedDatabase(server);
  const { table } = await db.guarded(41);
  const database = db.open("postgres");
  await removeSchema(database);
  const { rows } = await db.admin.query(
    "select tgname from pg_trigger where tgname = any ($1) union all select nspname from pg_namespace where nspname = 'fenceline'",
    [["fenceline_statement", "fenceline_apply", "fenceline_row"]],
  );
  expect(rows).toEqual([]);
  await db.admin.query(`update ${table} set v = 'free'`);
});

test("the printed SQL installs the same schema", async () => {
  await server.admin((client) => client.query("create database shown"));
  await server.admin((client) => client.query(`begin;${installation().join(";\n")};commit`), "shown");
  const database = openServer(server, "postgres", "shown");
  expect(await migrate(database)).toEqual([]);
  await database.end();
});

test("does not install into a fenceline schema owned by another role", async () => {
  await server.admin(async (client) => {
    await client.query("create role squatter");
    await client.query("create database squatted");
  });
  await server.admin((client) => client.query("create schema fenceline authorization squatter"), "squatted");
  const database = openServer(server, "postgres", "squatted");
  await expect(migrate(database)).rejects.toThrow(/owned by another role: rename it or drop it/);
  await database.end();
});

test("a role with CREATEROLE can install without a superuser", async () => {
  await using fresh = await startServer(inject("postgres"));
  await fresh.admin((client) =>
    client.query("create role installer login createrole; create role app login"),
  );
  await fresh.admin((client) => client.query("create database managed owner installer"));
  const database = openServer(fresh, "installer", "managed");
  expect(await migrate(database)).toEqual(migrations.map(({ version }) => version));
  expect(await migrate(database)).toEqual([]);
  await fresh.admin(async (client) => {
    await client.query("set role installer");
    await client.query(`create schema shop; create table shop.orders (id int);
      grant usage on schema shop to app; grant insert on shop.orders to app;
      grant fenceline_worker to app; grant fenceline_issuer to installer;
      select fenceline.guard('shop.orders', 'shop/orders')`);
    await client.query("select fenceline.advance('shop/orders', 42, 'pod:a/1', $1)", [issuerName]);
  }, "managed");
  const app = await fresh.connect("managed", "app");
  const insert = "insert into shop.orders select 1 where (select fenceline.enter('shop/orders', $1))";
  expect(await stateOf(app.query(insert, ["41"]))).toBe("FNC01");
  expect(await stateOf(app.query(insert, ["42"]))).toBe("00000");
  await app.end();
  expect((await findBypasses(database, "shop/orders")).map(({ kind }) => kind)).toEqual([
    "ddl",
    "storage",
    "storage",
  ]);
  await removeSchema(database);
  const left = "select rolname from pg_roles where rolname like 'fenceline%'";
  expect((await fresh.admin((client) => client.query(left))).rows).toEqual([]);
  await database.end();
});
