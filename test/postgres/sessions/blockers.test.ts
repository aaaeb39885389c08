/** One poll for blocked workers, as the controller's database role. */
import { expect, inject, test } from "vitest";
import { resolveBlockers } from "../../../src/boundary/postgres/blockers.ts";
import type { Database } from "../../../src/postgres/database.ts";
import { migrations } from "../../../src/postgres/migrations.ts";
import { migrate } from "../../../src/postgres/schema.ts";
import { until } from "../../harness/local-cluster/process.ts";
import { startBouncer } from "../../harness/postgres-servers/pgbouncer.ts";
import { startDatabase } from "../../support/postgres/file-database.ts";
import { pidOf, startWaiting } from "../../support/postgres/lock-waits.ts";
import { carrying, guardedWith } from "../../support/postgres/policy.ts";
import { type FencedDatabase, fencedDatabase, issuerName, stateOf } from "../../support/postgres/world.ts";

const { server, db: shared } = await startDatabase({ settings: { max_prepared_transactions: "1" } });
const lock = "select pg_advisory_lock(7)";
const time = String.raw`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`;

/** Polls until there is a report, and returns the messages by resource. */
const awaitReports = async (db: FencedDatabase, role = "issuer") => {
  const database = db.open(role);
  const poll = async () => {
    const { reports } = await resolveBlockers(database, issuerName);
    return reports.size > 0 && reports;
  };
  return Object.fromEntries(
    [...(await until("a report", 30_000, poll, 500))].map(([resource, { message }]) => [resource, message]),
  );
};

/** Concurrent tests create databases one at a time, because the first statements change server-wide roles. */
let creating: Promise<unknown> = Promise.resolve();
const createDatabase = (version = migrations.length): Promise<FencedDatabase> => {
  const created = creating.then(() => fencedDatabase(server, migrations.slice(0, version)));
  creating = created;
  return created;
};

test("sends one statement while no worker is waiting", async () => {
  const database = shared.open();
  let statements = 0;
  const run: Database["run"] = (...args) => {
    statements += 1;
    return database.run(...args);
  };
  expect(await resolveBlockers({ run }, issuerName)).toEqual({ reports: new Map(), evictions: [] });
  expect(statements).toBe(1);
});

test.concurrent.for([1, 4, 5])("names the end of a chain of waits with schema %i", async (version) => {
  await using db = await createDatabase(version);
  const { table, resource } = await db.guarded(42);
  await db.guarded(42);
  const [old, between, next] = [
    await db.connect("worker", { application_name: "nightly" }),
    await db.as("postgres"),
    await db.as("worker"),
  ];
  const statement = `begin; select from ${table} where id = 1 and 'private' <> '' for update`;
  const pid = await pidOf(old);
  await old.query(statement);
  await startWaiting(db.admin, between, statement);
  const waiter = await startWaiting(db.admin, next, statement);
  expect(await awaitReports(db)).toEqual({
    [resource]: expect.stringMatching(
      `^database session ${waiter.pid} of the worker role worker has waited since ${time} for a row lock in ${table.replace("public.", "")}, blocked by session ${pid} \\(role worker, application nightly\\): if it belongs to a previous holder, end it with pg_terminate_backend\\(${pid}\\)$`,
    ),
  });
  await db.admin.query(`create role monitor_${version} login in role fenceline_issuer, pg_read_all_stats`);
  expect((await awaitReports(db, `monitor_${version}`))[resource]).toMatch(
    new RegExp(`application nightly, in a transaction since ${time}`),
  );
});

test.concurrent("names a pooler's server connection instead of terminating it", async () => {
  await using db = await createDatabase();
  await using bouncer = await startBouncer(inject("postgres"), server, 1, "options");
  const { resource, write } = await guardedWith(db, "connection_tokens => true");
  const old = await db.connect("worker", { port: bouncer.port, ...carrying(`${resource}:42`) });
  expect(await stateOf(old.query(write))).toBe("FNC02");
  await old.query(`select fenceline.enter('${resource}', 42); ${write}; ${lock}`);
  await db.advance(resource, 43);
  const current = await db.as("worker", bouncer.port);
  await current.query("begin");
  const pid = await pidOf(current);
  await startWaiting(db.admin, await db.as("worker"), lock);
  expect((await awaitReports(db))[resource]).toContain(`for advisory lock 7, blocked by session ${pid} `);
  await current.query(`select fenceline.enter('${resource}', 43); ${write}; commit`);
});

test.concurrent("names a prepared transaction, and skips the resources that exempt the waiter", async () => {
  await using db = await createDatabase();
  const { resource } = await guardedWith(db, "roles => '{worker}'");
  await guardedWith(db, "roles => '{reader}'");
  await db.admin.query("begin; select pg_advisory_xact_lock(-1, 2); prepare transaction 'forgotten'");
  await startWaiting(db.admin, await db.as("worker"), "select pg_advisory_lock(-1, 2)");
  expect(await awaitReports(db)).toEqual({
    [resource]: expect.stringContaining("for advisory lock (-1, 2), blocked by a prepared transaction"),
  });
  await db.admin.query("rollback prepared 'forgotten'");
});

test.concurrent("names a superseded session that it may not terminate, and ends it once it may", async () => {
  await using db = await createDatabase();
  const { resource, write } = await guardedWith(db, "connection_tokens => true");
  await db.admin.query("create role root login superuser");
  const old = await db.connect("root", carrying(`${resource}:42`));
  await old.query(`${write}; ${lock}`);
  await db.advance(resource, 43);
  const { done } = await startWaiting(db.admin, await db.as("worker"), lock);
  expect((await awaitReports(db))[resource]).toContain(
    "its token is superseded, but terminating it was denied",
  );
  await db.admin.query("alter role root nosuperuser");
  expect((await resolveBlockers(db.open(), issuerName)).evictions).toMatchObject([{ resource }]);
  expect(await done).toBe("00000");
});

test("after an upgrade from schema 5, ends a session that blocks through another role's wait", async () => {
  await using db = await createDatabase(5);
  const { resource, table, write } = await guardedWith(db, "connection_tokens => true");
  const old = await db.connect("worker", carrying(`${resource}:42`));
  expect(await migrate(db.open("postgres"))).toEqual([6, 7, 8]);
  await old.query(write);
  const statement = `select from ${table} for update`;
  await old.query(`begin; ${statement}`);
  await db.advance(resource, 43);
  const web = await startWaiting(db.admin, await db.as("reader"), statement);
  const next = await startWaiting(db.admin, await db.connect("worker", carrying(`${resource}:43`)), write);
  const database = db.open();
  const poll = async () => (await resolveBlockers(database, issuerName)).evictions[0];
  expect(await until("an eviction", 30_000, poll, 300)).toMatchObject({
    resource,
    note: expect.stringContaining(`it blocked session ${web.pid}`),
  });
  expect([await web.done, await next.done]).toEqual(["00000", "00000"]);
});
