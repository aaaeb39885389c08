/** The database roles of `fenceline dev --postgres`. */
import path from "node:path";
import { afterEach, expect, test } from "vitest";
import { withLogin } from "../../src/dev/database.ts";
import { startPostgres } from "../../src/dev/postgres.ts";
import { listBinDirectories } from "../../src/dev/programs.ts";
import { migrate } from "../../src/postgres/schema.ts";
import { systemClock, systemRandom } from "../../src/runtime/clock.ts";
import { makeHome, openSession, startDev } from "../support/postgres/dev.ts";
import { stateOf } from "../support/postgres/world.ts";
import { cli } from "../support/cli/in-process.ts";
import { killAllRuns } from "../support/cli/process.ts";

afterEach(killAllRuns);

const create = `create type state as enum ('new');
  create table orders (id serial, state state) partition by range (id);
  create table orders_all partition of orders default;
  create schema office; create table office.notes (id serial); create view office.latest as select from office.notes;
  insert into orders (state) values ('new')`;

/** Prepares the kept database as an earlier release did, and creates the tables as the role that it handed out. */
const earlierReleases: Record<string, (url: string) => Promise<void>> = {
  "158f451": async (url) => {
    await using superuser = await openSession(url);
    await superuser.query(create);
  },
  "388092f": async (url) => {
    await withLogin({ url }, systemClock, (database) => migrate(database));
    await using superuser = await openSession(url);
    await superuser.query(`create role developer login createdb createrole password '${new URL(url).password}';
      alter database postgres owner to developer;
      grant fenceline_owner, fenceline_admin, fenceline_worker to developer`);
    await using developer = await openSession(url.replace("//postgres:", "//developer:"));
    await developer.query(`${create}; select fenceline.guard('orders', 'shop/orders')`);
  },
};

const removals = [
  "alter table orders disable trigger all",
  "alter table orders_all disable trigger fenceline_row",
  "drop trigger fenceline_statement on orders",
  "alter table orders detach partition orders_all",
  "alter table orders alter state type text using 'forged'",
  "drop table orders",
  "create trigger own before update on orders for each row execute function suppress_redundant_updates_trigger()",
  "select fenceline.unguard('orders')",
  "select fenceline.configure_policy('shop/orders', enforcement => 'Audit')",
  "update fenceline.mark set granted = 0",
  "drop schema fenceline cascade",
  "drop schema public cascade",
  "set session_replication_role = replica",
  "set role postgres",
  "grant fenceline_migrator to developer",
  "set role fenceline_dev_owner",
  "begin; comment on table orders is 'lent'; set role fenceline_dev_owner",
];

const migrations = [
  "create index by_state on orders (state)",
  "alter index by_state rename to by_status; drop index by_status",
  "begin; alter table orders add parent int, add primary key (id); comment on column orders.parent is 'old'; commit",
  "alter table orders add foreign key (parent) references orders",
  "alter table orders rename parent to former; alter table orders drop former",
  "alter table orders add line serial; alter sequence orders_id_seq cache 2",
  "create table orders_late partition of orders for values from (1000) to (2000)",
  "create index concurrently on orders_all (state)",
  "do $$ begin execute format('alter table %I add dynamic int', 'ord' || 'ers'); end $$",
  "create function in_plpgsql() returns void language plpgsql as 'begin alter table orders add a int; end'",
  "select in_plpgsql()",
  "create function in_sql() returns void language sql as 'alter table orders add b int'",
  "select in_sql()",
  `create index "by ""a"" (1)" on ORDERS (a); create index ${"long".repeat(20)} on orders (b)`,
  `drop index "by ""a"" (1)"`,
  `drop index ${"long".repeat(20)}`,
  "create table customers (id int primary key); alter table orders add customer int references customers",
  "alter table customers alter id type bigint",
  "create index unguarded on office.notes (id)",
  "drop index concurrently office.unguarded",
];

test("a migration succeeds while dev takes over its table or ends its loan", async () => {
  await using dev = await startDev(await makeHome(), ["--postgres"]);
  await using worker = await openSession(await dev.readUrl());
  await using admin = await openSession(await dev.readAdminUrl());
  await using reader = await openSession(await dev.readAdminUrl());
  const expectWait = (type: RegExp) => {
    const waits = () => admin.query("select locktype from pg_locks where not granted");
    return expect.poll(async () => (await waits()).rows).toEqual([{ locktype: expect.stringMatching(type) }]);
  };
  for (const [table, migration] of Object.entries({
    first: "alter table first add n int",
    second: "drop index second_id_idx",
  })) {
    await worker.query(`create table ${table} (id int); create index on ${table} (id)`);
    await admin.query(`select fenceline.guard('${table}', 'shop/${table}')`);
    await admin.query(`begin; alter table ${table} owner to fenceline_dev_owner`);
    const migrated = stateOf(worker.query(migration));
    await expectWait(/relation/);
    await admin.query("commit");
    expect([migration, await migrated]).toEqual([migration, "00000"]);
  }

  await reader.query("begin isolation level repeatable read; select");
  const built = stateOf(worker.query("create index concurrently on first (n)"));
  await expectWait(/virtualxid/);
  await admin.query("begin; revoke fenceline_dev_owner from developer");
  await reader.query("commit");
  await expectWait(/transactionid|object/);
  await admin.query("commit");
  expect(await built).toBe("00000");
});

test("a table that is guarded after a start with --transactions gets the DDL guard and allows migrations", async () => {
  await using dev = await startDev(await makeHome(), ["--postgres", "--transactions"]);
  await using worker = await openSession(await dev.readUrl());
  await worker.query("create table orders (id int)");
  const env = { HOME: "/nonexistent", FENCELINE_DATABASE_URL: await dev.readAdminUrl() };
  const installed = await cli(["guard", "install", "--resource", "shop/orders", "--table", "orders"], {
    env,
  });
  expect(installed).toMatchObject({ code: 0, stderr: "" });
  await using holding = await dev.acquire("shop/orders");
  expect(holding.guarantee).toBe("Fenced");
  await worker.query("alter table orders add note text");
  expect(await stateOf(worker.query("alter table orders disable trigger user"))).toBe("42501");
});

test.each(["a new database", ...Object.keys(earlierReleases)])(
  "is Fenced, with a worker that can migrate its table but neither remove the guard nor block a takeover: %s",
  { timeout: 120_000 },
  async (release) => {
    const home = await makeHome();
    const keep = path.join(home, "kept");
    const prepare = earlierReleases[release];
    if (prepare !== undefined) {
      const old = await startPostgres({
        folders: listBinDirectories(process.env["PATH"]),
        from: [import.meta.dirname],
        keep,
        clock: systemClock,
        random: systemRandom,
      });
      await using _ = { [Symbol.asyncDispose]: () => old.stop() };
      await prepare(old.url);
    }
    await using dev = await startDev(home, ["--postgres", "--keep", keep]);
    const url = new URL(await dev.readUrl());
    await using worker = await openSession(url.href);
    if (prepare === undefined) await worker.query(create);
    const stalled = await dev.acquire("shop/orders");
    expect(stalled.guarantee).toBe("Fenced");

    const env = { HOME: "/nonexistent", FENCELINE_DATABASE_URL: url.href };
    const verified = await cli(["guard", "verify", "--resource", "shop/orders"], { env });
    expect(verified).toMatchObject({ code: 0, stderr: "" });

    for (const text of migrations) expect([text, await stateOf(worker.query(text))]).toEqual([text, "00000"]);
    for (const text of removals) expect([text, await stateOf(worker.query(text))]).toEqual([text, "42501"]);
    await worker.query("rollback");
    url.username = "postgres";
    await expect(openSession(url.href)).rejects.toThrow("password authentication failed");
    const insert = "insert into orders (state) values ('new')";
    await expect(worker.query(insert)).rejects.toThrow("missing_fencing_token");

    await using web = await openSession(await dev.readWebUrl());
    await web.query(`begin; ${insert}; insert into office.notes default values; rollback`);

    // Migrations of other tables do not wait for one of a guarded table.
    await using other = await openSession(await dev.readUrl());
    await worker.query("begin; alter table orders add pending int");
    await other.query("set lock_timeout = '5s'; create table orders_archive (id int)");
    await other.query(
      "alter table orders_archive add n int; create temp table t (i int); create index on t (i)",
    );
    await other.query("do $$ begin alter table orders_archive add m int; end $$");
    await worker.query("rollback");

    // A cascade fires triggers as the table's owner. In a kept database, office.notes is older than that role.
    await worker.query(`create schema audit; create table audit.log (id serial); create table carts (id int primary key);
      alter table orders add cart int references carts on delete cascade;
      create function log() returns trigger language plpgsql as $$ begin
        insert into audit.log default values; insert into office.notes default values; return old; end $$`);
    await using admin = await openSession(await dev.readAdminUrl());
    await admin.query("create trigger log before delete on orders for each row execute function log()");
    await worker.query(`begin; select fenceline.enter('shop/orders', ${stalled.token});
      insert into carts values (1); insert into orders (cart) values (1); delete from carts; commit`);
    expect((await worker.query("select from audit.log, office.notes")).rowCount).toBe(1);
    await admin.query("drop trigger log on orders");

    // Objects without a guard stay with the worker.
    await worker.query(`create table if not exists orders (id int); create table more (id int); create schema other;
      alter table office.notes add text text; drop view office.latest; alter type state add value 'paid'`);
    await admin.query("alter table orders add note text; create table items (id serial)");
    await worker.query("insert into items default values");
    expect((await worker.query("select id, note from orders")).rows).toEqual([{ id: 1, note: null }]);

    await worker.query(`begin; select fenceline.enter('shop/orders', ${stalled.token}); ${insert}`);
    await stalled.release();
    await using next = await dev.acquire("shop/orders");
    expect(next.guarantee).toBe("Fenced");
    expect(next.token).toBeGreaterThan(stalled.token);
    await expect(worker.query("commit")).rejects.toThrow(/terminat|not queryable/);
  },
);
