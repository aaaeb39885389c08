/** The last build of 0.1.0 creates a database, this build upgrades it, and the older one then uses it again. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, inject, test } from "vitest";
import { evictSuperseded } from "../../../src/postgres/statements/lock-waits.ts";
import { startServer } from "../../harness/postgres-servers/server.ts";
import { cli } from "../../support/cli/in-process.ts";
import { installRelease } from "../../support/fenceline/released.ts";
import { startWaiting } from "../../support/postgres/lock-waits.ts";
import { carrying } from "../../support/postgres/policy.ts";
import { FencedDatabase, issuerName, stateOf } from "../../support/postgres/world.ts";

test("this build upgrades a database of 388092f, which can still verify and repair it", {
  timeout: 600_000,
}, async () => {
  const program = await installRelease("388092f", `${inject("postgres").folder}/sessions`);
  await using server = await startServer(inject("postgres"));
  await using db = new FencedDatabase(server, "postgres", await server.connect("postgres"));
  const env = { HOME: "/nonexistent", FENCELINE_DATABASE_URL: server.url("postgres", "postgres") };
  const released = async (...args: string[]) =>
    (await promisify(execFile)(process.execPath, [program, "guard", ...args], { env })).stdout;
  const current = async (command: string) => {
    const { code, stdout, stderr } = await cli(["guard", command], { env });
    expect([code, stderr]).toEqual([0, ""]);
    return stdout;
  };
  await db.admin.query(`create table orders (id int) partition by list (id); create role worker login;
    create table rest partition of orders default; grant insert on orders to worker`);
  await released("install", "--resource", "shop/orders", "--table", "orders", "--connection-tokens");
  await db.admin.query("grant fenceline_worker to worker");
  await db.advance("shop/orders", 42);
  const write = "insert into orders values (1)";
  const before = await db.connect("worker", carrying("shop/orders:42"));
  await before.query(write);
  expect(await current("verify")).toContain("version 5, and version 8 is available");

  await current("install");
  await before.query(write);
  expect(await released("verify")).toContain("newer than this release");
  await released("install");
  await db.admin.query("create table more partition of orders for values in (2)");
  // The older DDL guard is back, and is recognized.
  expect(await current("verify")).not.toContain("guard install");

  const old = await db.connect("worker", carrying("shop/orders:42"));
  await old.query(`${write}; select pg_advisory_lock(7)`);
  await db.advance("shop/orders", 43);
  const { pid, done } = await startWaiting(db.admin, await db.as("worker"), "select pg_advisory_lock(7)");
  expect(await db.open("postgres").run(evictSuperseded([pid], issuerName))).toMatchObject([{ ended: true }]);
  expect([await done, await stateOf(before.query(write))]).toEqual(["00000", "FNC01"]);
});
