/** The DDL guard on a server whose main user, `@dba`, is no superuser but may create event triggers. */
import { execFile } from "node:child_process";
import path from "node:path";
import { promisify } from "node:util";
import { beforeAll, describe, expect, test } from "vitest";
import { migrations } from "../../src/postgres/migrations.ts";
import { migrate } from "../../src/postgres/schema.ts";
import { dropDdlGuard } from "../../src/postgres/schema/ddl-guard.ts";
import { type Lab, makeLab } from "../harness/postgres-servers/lab.ts";
import { programsOf } from "../harness/postgres-servers/majors.ts";
import { startManagedServer } from "../harness/postgres-servers/managed.ts";
import type { PostgresServer } from "../harness/postgres-servers/server.ts";
import { initDatabase } from "../support/postgres/init.ts";
import { openServer } from "../support/postgres/world.ts";

let lab: Lab;
let server: PostgresServer;

const guardRoles = ["owner", "admin", "issuer", "worker", "reader", "migrator", "prober"].map(
  (name) => `fenceline_${name}`,
);
// Roles are server-wide, each test has its own main user, and removing the guard drops them.
const shareRoles = `${guardRoles.map((role) => `do $$ begin create role ${role}; exception when duplicate_object then null; end $$;`).join("")}
  grant ${guardRoles.join()} to @dba with admin true, inherit false, set false`;

const install = "guard install --resource shop/orders --table orders";
const verify = "guard verify --resource shop/orders";
const disable = "alter table orders disable trigger fenceline_statement";
const withoutDdlGuard = "can temporarily disable the guard";
const owners = `select n.nspowner::regrole, c.relowner::regrole, (select count(*) from pg_event_trigger)
  from pg_class c join pg_namespace n on n.oid = c.relnamespace where n.nspname = 'fenceline' and c.relname = 'guarded'`;
const succeeded = { code: 0 };

const createDatabase = ({ mayCreateEventTriggers = true } = {}) =>
  initDatabase(
    server,
    lab.folder,
    `${shareRoles}; ${mayCreateEventTriggers ? "grant service_admin to @dba" : ""};
    set role @owner;
    create table orders (id int) partition by list (id); create table orders_1 partition of orders for values in (1)`,
  );

type Database = Awaited<ReturnType<typeof createDatabase>>;

const runClient = (program: string, ...args: string[]) =>
  promisify(execFile)(path.join(server.clients, program), args, { maxBuffer: 2 ** 26 });

const urlOf = (db: Database) => server.url(db.expand("@dba"), db.name);

const expectDdlGuard = async (db: Database) => {
  expect(await db.query("@dba", owners)).toBe("@dba,@dba,3");
  expect(await db.query("@owner", disable)).toBe("42501");
  expect(await db.query("@owner", "create table orders_2 partition of orders for values in (2)")).toBe("");
  expect(await db.query("@owner", "truncate orders_2")).toBe("FNC02");
  const { code, output } = await db.fenceline(verify, "@dba");
  expect([code, output]).toEqual([0, expect.not.stringContaining(withoutDdlGuard)]);
};

describe("a managed service", () => {
  beforeAll(async () => {
    const stack = new AsyncDisposableStack();
    lab = stack.use(await makeLab(programsOf(18)));
    server = stack.use(await startManagedServer(lab));
    return () => stack.disposeAsync();
  }, 600_000);

  test("the main user installs, repeats and removes the DDL guard", async () => {
    const db = await createDatabase();
    expect(await db.fenceline(install, "@dba")).toMatchObject(succeeded);
    expect(await db.fenceline(install, "@dba")).toMatchObject(succeeded);
    await expectDdlGuard(db);
    expect(await db.fenceline("guard remove --all", "@dba")).toMatchObject(succeeded);
    expect(
      await db.query("@dba", "select to_regnamespace('fenceline'), count(*) from pg_event_trigger"),
    ).toBe(",0");
  });

  test("the printed SQL installs the DDL guard", async () => {
    const db = await createDatabase();
    const { output } = await db.fenceline(install.replace("install", "plan"));
    const psql = runClient("psql", "-Xq", "-v", "ON_ERROR_STOP=1", urlOf(db));
    psql.child.stdin?.end(output);
    expect((await psql).stderr).not.toContain("WARNING");
    await expectDdlGuard(db);
  });

  test("the script of init installs the DDL guard", async () => {
    const db = await createDatabase();
    expect(await (await db.init("--all-roles", "@dba")).apply()).not.toContain("WARNING");
    await expectDdlGuard(db);
  });

  test("a role that may not create event triggers gets advice, and adds them on request once it may", async () => {
    const db = await createDatabase({ mayCreateEventTriggers: false });
    const installer = openServer(server, db.expand("@dba"), db.name);
    await migrate(installer, migrations.slice(0, 5));
    expect(await db.query("@dba", "select fenceline.guard('orders', 'shop/orders')")).not.toMatch(/^\w{5}$/);
    expect(await db.query("@dba", owners)).toBe("fenceline_owner,fenceline_owner,0");
    expect((await db.fenceline(verify, "@dba")).output).toContain(
      "run fenceline guard install --ddl-guard as",
    );
    expect(await db.fenceline(`${install} --ddl-guard`, "@dba")).toMatchObject({
      code: 1,
      output: expect.stringContaining("or omit --ddl-guard"),
    });

    await db.run("grant service_admin to @dba");
    await migrate(installer, migrations.slice(0, 5), undefined, { ddlGuard: true });
    await installer.end();
    expect(await db.query("@dba", owners)).toBe("@dba,@dba,3");
    expect(await db.fenceline(install, "@dba")).toMatchObject(succeeded);
    await expectDdlGuard(db);
  });

  test("an upgrade or repair adds no DDL guard to an existing schema without --ddl-guard", async () => {
    const db = await createDatabase({ mayCreateEventTriggers: false });
    const installer = openServer(server, db.expand("@dba"), db.name);
    await migrate(installer, migrations.slice(0, 5));
    await db.run("grant service_admin to @dba");
    await migrate(installer);
    await installer.end();
    await (await db.init("--all-roles", "@dba")).apply();
    expect(await db.fenceline(install, "@dba")).toMatchObject(succeeded);
    expect(await db.query("@dba", owners)).toBe("fenceline_owner,fenceline_owner,0");
    expect(await db.query("@owner", "drop table orders_1")).toBe("");

    expect(await db.fenceline("guard install --ddl-guard", "@dba")).toMatchObject(succeeded);
    await expectDdlGuard(db);
  });

  test("install keeps an existing DDL guard, or fails if it cannot create it again", async () => {
    const db = await createDatabase();
    await db.fenceline(install, "@dba");
    await db.run("revoke service_admin from @dba");
    expect(await db.fenceline(install, "@dba")).toMatchObject({
      code: 1,
      output: expect.stringContaining("drop the event triggers"),
    });
    expect(await db.query("@dba", owners)).toBe("@dba,@dba,3");

    await db.run(`grant service_admin to @dba; set role @dba;
      create function fenceline.trial() returns int language sql as 'select 1'`);
    expect(await db.fenceline(install, "@dba")).toMatchObject(succeeded);
    expect(await db.query("@dba", owners)).toBe("@dba,@dba,3");
    expect(await db.fenceline(install)).toMatchObject(succeeded);
    expect(await db.query("@dba", owners)).toBe("postgres,postgres,3");

    await db.run(`grant fenceline_owner, fenceline_admin to @dba; ${dropDdlGuard}`);
    expect((await db.fenceline("guard install --ddl-guard", "@dba")).output).toContain(
      "postgres owns the schema fenceline",
    );
  });

  test("install restores event triggers that were dropped for a major upgrade, and repairs a restored dump", async () => {
    const db = await createDatabase();
    await db.fenceline(install, "@dba");
    const drop = "drop event trigger fenceline_ddl, fenceline_drop, fenceline_rewrite";
    expect(await db.query("@dba", drop)).toBe("");
    expect((await db.fenceline(verify, "@dba")).output).toContain(withoutDdlGuard);
    expect(await db.fenceline(install, "@dba")).toMatchObject(succeeded);

    const file = path.join(lab.folder, "managed.dump");
    await runClient("pg_dump", "-Fc", "-f", file, urlOf(db));
    await server.admin(async (client) => {
      await client.query(`drop database ${db.name}`);
      await client.query(db.expand("create database @shop owner @owner"));
    });
    await runClient("pg_restore", "--no-owner", "-d", urlOf(db), file);
    expect(await db.fenceline(install, "@dba")).toMatchObject(succeeded);
    await db.run("alter table orders owner to @owner; alter table orders_1 owner to @owner");
    await expectDdlGuard(db);
  });

  test("another installer guards its own tables, cannot change the schema, and can still add partitions", async () => {
    const db = await createDatabase();
    await db.fenceline(install, "@dba");
    await db.run(`grant fenceline_owner, fenceline_admin to @web; create schema team authorization @web;
    set role @web; create table team.items (id int) partition by list (id)`);
    const items = "--resource shop/items --table team.items";
    expect(await db.fenceline(`guard install ${items}`, "@web")).toMatchObject(succeeded);
    expect(await db.query("@dba", owners)).toBe("@dba,@dba,3");
    expect((await db.fenceline(`guard verify ${items}`, "@web")).output).toContain("grant @web to @dba");

    const partition = (id: number) =>
      `create table team.items_${id} partition of team.items for values in (${id})`;
    expect(await db.query("@web", partition(1))).toBe("");
    expect(await db.fenceline(`guard verify ${items}`, "@web")).toMatchObject({ code: 1 });
    expect(await db.fenceline(`guard install ${items}`, "@web")).toMatchObject(succeeded);
    expect(await db.query("@web", "truncate team.items_1")).toBe("FNC02");
    await db.run("grant fenceline_migrator to @web");
    expect(await db.query("@web", "alter table team.items detach partition team.items_1")).toBe("");
    const swap =
      "alter table team.items rename to old; create table team.items (id int) partition by list (id)";
    expect(await db.query("@web", swap)).toBe("");
    expect(await db.fenceline(`guard verify ${items}`, "@web")).toMatchObject({ code: 1 });
    expect(await db.fenceline(`guard install ${items}`, "@web")).toMatchObject(succeeded);

    await db.run("grant @web to @dba; revoke fenceline_migrator from @web");
    expect(await db.query("@web", `${partition(2)}; truncate team.items_2`)).toBe("FNC02");

    await db.run("drop function fenceline.mark(text)");
    expect((await db.fenceline("guard install", "@web")).output).toContain(
      "the role @dba installed the guard",
    );
    expect((await db.fenceline("guard remove --all", "@web")).output).toContain("high-water marks remain");
    expect(await db.fenceline(install)).toMatchObject(succeeded);
    expect(await db.query("@dba", owners)).toBe("postgres,postgres,3");
  });
});
