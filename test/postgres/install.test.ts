import { afterAll, expect, inject, test } from "vitest";
import { guardTables } from "../../src/boundary/postgres/install.ts";
import type { Session } from "../../src/postgres/database.ts";
import { dropDdlGuard } from "../../src/postgres/schema/ddl-guard.ts";
import { runProgram } from "../harness/postgres-servers/lab.ts";
import { startServer } from "../harness/postgres-servers/server.ts";
import { applicationDatabase } from "../support/postgres/application.ts";
import { printedRepair } from "../support/postgres/repair.ts";
import { stateOf, transact } from "../support/postgres/world.ts";

const server = await startServer(inject("postgres"));
afterAll(() => server[Symbol.asyncDispose]());

const tables = "create table items (id int); create table orders (id serial primary key)";
const holder = { resource: "shop/orders", token: 42 };
const insert = "insert into orders default values";
const ok = { code: 0, stderr: "" };

test("install guards no table if one cannot be guarded, and names that table", async () => {
  const db = await applicationDatabase(server, `${tables}; create materialized view totals as select 1`);
  const view = await db.guard("install", "--table", "items", "totals", "--mode", "Once");
  expect(view).toMatchObject({ code: 1, stderr: expect.stringContaining('cannot guard "public"."totals"') });
  expect((await db.admin.query("select from pg_namespace where nspname = 'fenceline'")).rowCount).toBe(0);

  // A foreign child is detected only after the first table has its triggers.
  await db.admin.query(`create foreign data wrapper nothing; create server away foreign data wrapper nothing;
    create foreign table remote () inherits (orders) server away`);
  const late = await db.guard("install", "--table", "items", "orders");
  expect(late).toMatchObject({ code: 1, stderr: expect.stringContaining('table "public"."orders"') });
  await db.job.query("insert into items values (1)");
  expect((await db.admin.query("select from fenceline.mark")).rowCount).toBe(0);
});

test("install keeps the settings whose flags are omitted", async () => {
  const db = await applicationDatabase(server, tables);
  await db.fence("orders");
  expect(await db.guard("install", "--mode", "Once", "--advance", "OnFirstWrite")).toMatchObject(ok);
  expect(await transact(db.job, holder, insert)).toBe("00000");
  expect((await db.guard("install", "--table", "orders", "items")).stdout).toContain(
    "mode Once, OnFirstWrite",
  );
  expect(await transact(db.job, holder, insert)).toBe("FNC08");
  expect((await db.guard("install", "--advance", "OnGrant")).stdout).toContain("mode Once, OnGrant");
});

test("beside a long transaction, install succeeds if nothing changes, and otherwise names the session", async () => {
  const db = await applicationDatabase(server, tables);
  await db.fence("orders");
  const { pid } = (await db.job.query("select pg_backend_pid() as pid")).rows[0];
  await db.job.query(
    `set application_name = nightly; begin; select fenceline.enter('shop/orders', 42); ${insert}; insert into items values (1)`,
  );
  // pg_dump holds these locks.
  await db.owner.query(
    "begin; lock table orders, fenceline.guarded, fenceline.policy, fenceline.mark in access share mode",
  );
  expect(await db.guard("install", "--table", "orders", "--mode", "Hold")).toMatchObject(ok);
  expect(await db.guard("install")).toMatchObject(ok);
  for (const change of [
    ["--table", "items"],
    ["--mode", "Once"],
  ])
    expect(await db.guard("install", ...change, "--lock-timeout", "0.1")).toMatchObject({
      code: 1,
      stderr: expect.stringContaining(
        `blocked by session ${pid} (role ${db.jobRole}, application nightly, idle in transaction`,
      ),
    });
});

test("install yields to a transaction that locks the tables in the opposite order", async () => {
  const db = await applicationDatabase(server, tables);
  // Without deadlock detection, the test ends only if install releases its locks.
  await db.admin.query(`alter database ${db.name} set deadlock_timeout = '1h'`);
  const writer = await db.connect(db.jobRole);
  await writer.query(`begin; ${insert}`);
  const installed = db.guard("install", "--table", "items", "orders", "--lock-timeout", "600");
  await db.blocked(1);
  await writer.query("insert into items values (1); commit");
  expect(await installed).toMatchObject(ok);
  expect(await stateOf(writer.query("insert into items values (2)"))).toBe("FNC02");
});

test("remove --all lets other queries pass while it waits for a long transaction", async () => {
  const db = await applicationDatabase(server, tables);
  await db.fence("orders");
  await db.owner.query("begin; select from orders");
  const removed = db.guard("remove", "--all");
  await db.blocked(1);
  // Behind one long lock request, this query would end only after the removal had failed.
  await db.admin.query("select from orders");
  await db.owner.query("commit");
  expect(await removed).toMatchObject({ code: 0 });
  expect(await stateOf(db.job.query(insert))).toBe("00000");
});

test("remove --all keeps an object that was created while it waited", async () => {
  const db = await applicationDatabase(server, tables);
  await db.fence("orders");
  await db.admin.query(`alter database ${db.name} set default_transaction_isolation = 'repeatable read'`);
  await db.owner.query("begin; select from orders");
  const removed = db.guard("remove", "--all");
  await db.blocked(1);
  await db.admin.query("create view marks as select from fenceline.mark");
  await db.owner.query("commit");
  expect(await removed).toMatchObject({ code: 1, stderr: expect.stringContaining("marks") });
});

test("the owner's pg_dump keeps working, and other backup roles are told what to grant", async () => {
  const db = await applicationDatabase(server, tables);
  await db.admin.query("create role backup login; grant select on items, orders, orders_id_seq to backup");
  const dump = (role: string) => runProgram("pg_dump", [server.url(role, db.name)]);
  const { stdout } = await db.guard("install", "--table", "orders");
  expect(stdout).toMatch(/^-- .* pg_dump fails as backup;.* grant pg_read_all_data/);
  await db.admin.query("select fenceline.guard('items', 'shop/later'); grant pg_read_all_data to backup");
  for (const role of [db.name, "backup"]) expect(dump(role)).toContain("\nshop/later\t");
  await db.admin.query("revoke all on fenceline.mark from pg_database_owner");
  expect((await db.guard("verify")).stdout).toContain(`pg_dump fails for the database owner ${db.name}`);
});

test("install opens no bypass for a worker that is a member of the database owner", async () => {
  const db = await applicationDatabase(server, tables);
  await db.fence("orders");
  await db.admin.query(
    `revoke all on all tables in schema fenceline from pg_database_owner; grant ${db.name} to ${db.jobRole}`,
  );
  await db.guard("install");
  expect(await stateOf(db.job.query("select secret from fenceline.mark"))).toBe("42501");
});

test("verify runs no trigger or policy of the application, and still detects a disabled guard", async () => {
  const db = await applicationDatabase(
    server,
    `${tables}; create sequence refreshes;
    create function refresh() returns trigger language plpgsql security definer as $$ begin perform nextval('public.refreshes'); return null; end $$;
    create trigger refresh before insert or update on orders execute function refresh();
    alter table items enable row level security; create policy tenant on items using (id in (select id from orders))`,
  );
  await db.fence("orders", "items");
  await db.admin.query(`grant fenceline_reader to ${db.jobRole}`);
  expect(await db.guard("verify")).toMatchObject(ok);
  expect((await db.admin.query("select is_called from refreshes")).rows).toEqual([{ is_called: false }]);
  await db.admin.query(`${dropDdlGuard}; alter table orders disable trigger fenceline_statement`);
  expect(JSON.parse((await db.guard("verify", "-o", "json")).stdout).probed).toMatchObject([
    { relation: "public.items", proven: true },
    { relation: "public.orders", proven: false },
  ]);
});

test("for an application with one role, verify's fixes work in one round and state their consequences", async () => {
  const db = await applicationDatabase(server, `${tables}; grant all on orders to public`);
  await db.fence("orders");
  await db.admin.query(`grant fenceline_worker, fenceline_admin to ${db.name}`);
  const found = await db.guard("verify");
  expect(found.code).toBe(1);
  expect(found.stdout).toContain(
    "-- Afterwards, the worker can no longer alter the table: migrations need another login role",
  );
  expect(found.stdout).toContain("-- Afterwards, the worker can no longer dump the whole database");
  await db.admin.query(printedRepair(found).sql);
  expect(await db.guard("verify")).toMatchObject(ok);
  expect(
    await transact(db.owner, holder, insert, "create table more (id int)", "alter table items add note text"),
  ).toBe("00000");
});

test("install does not search for bypasses again while it holds a contended lock", async () => {
  const db = await applicationDatabase(server, tables);
  await db.fence("orders");
  await db.job.query("begin; insert into items values (1)");
  const sent: string[] = [];
  const session: Session = async (text) => {
    sent.push(text);
    if (text.startsWith("rollback to")) await db.job.query("commit");
    return [await db.admin.query(text)].flat().at(-1)?.rows ?? [];
  };
  await guardTables({ where: db.name, session: (use) => use(session) }, holder.resource, {
    tables: [{ schema: "public", name: "items" }],
  });
  expect(sent).toContain("rollback to savepoint unlocked");
  expect(sent.filter((text) => text.includes("'swapped'"))).toHaveLength(1);
  expect(await stateOf(db.job.query("insert into items values (2)"))).toBe("FNC02");
});
