/** `fenceline dev` on a database that has guards, roles or data of others. */
import { writeFile } from "node:fs/promises";
import path from "node:path";
import { afterAll, beforeAll, expect, inject, test } from "vitest";
import { acquire, connect } from "../../src/client/holding.ts";
import { runTask } from "../../src/client/task.ts";
import { withLogin } from "../../src/dev/database.ts";
import { readManifests } from "../../src/dev/manifests.ts";
import { makeDevResources } from "../../src/dev/resources.ts";
import { runServer } from "../../src/dev/server.ts";
import { dropDdlGuard } from "../../src/postgres/schema/ddl-guard.ts";
import { migrate } from "../../src/postgres/schema.ts";
import { systemClock as clock, systemRandom as random } from "../../src/runtime/clock.ts";
import { type PostgresServer, startServer } from "../harness/postgres-servers/server.ts";
import { makeHome } from "../support/postgres/dev.ts";

let server: PostgresServer;
let databases = 0;
beforeAll(async () => {
  server = await startServer(inject("postgres"));
  await server.admin((client) => client.query("create role job login"));
});
afterAll(() => server[Symbol.asyncDispose]());

const guardState = `select mode, advance, (select to_jsonb(p) from fenceline.policy p where p.resource = m.resource) as policy,
    array(select name || ' ' || coalesce(key_column, '') from fenceline.guarded order by 1) as tables,
    array(select pg_get_triggerdef(oid) from pg_trigger order by 1) as triggers
  from fenceline.mark m`;

const createDatabase = async () => {
  const name = `shop_${(databases += 1)}`;
  await server.admin((client) => client.query(`create database ${name}`));
  const query = (text: string) => server.admin((client) => client.query(text), name);
  await query("create table orders (id int, tenant text); create table items (id int, tenant text)");
  return {
    query,
    async install(text: string) {
      await withLogin({ url: server.url("postgres", name) }, clock, (database) => migrate(database));
      await query(text);
    },
    readState: async () => (await query(guardState)).rows,
    /** Runs the server in this process. `spec` declares shop/orders. */
    async startDev({
      role = "postgres",
      spec,
      transactions,
    }: {
      role?: string;
      spec?: object;
      transactions?: true;
    } = {}) {
      const folder = await makeHome();
      const file = path.join(folder, "orders.json");
      const resource = { apiVersion: "fenceline.dev/v1alpha1", kind: "FencedResource", spec };
      await writeFile(file, JSON.stringify({ ...resource, metadata: { namespace: "shop", name: "orders" } }));
      const login = { url: server.url(role, name) };
      const warnings: string[] = [];
      const events: string[] = [];
      const dev = await runServer({
        folder,
        port: 0,
        leaseSeconds: 15,
        transactions,
        database: { where: `127.0.0.1:${server.port}/${name}`, login, worker: login },
        manifests: spec === undefined ? [] : readManifests(file).taken,
        clock,
        random,
        process: { pid: process.pid, on: () => {}, exit: () => {} },
        onEvent: ({ note }) => events.push(note),
        onWarning: (text) => warnings.push(text),
      });
      const client = connect(dev.found);
      return {
        warnings,
        resources: makeDevResources({ client: dev.client, clock, leaseSeconds: 15, database: login }),
        events,
        client,
        async use(key?: string, name = "shop/orders") {
          await (await acquire(client, name, { waitMs: 20_000, ...(key && { key }) })).release();
        },
        async [Symbol.asyncDispose]() {
          client.close();
          await dev.stop();
        },
      };
    },
  };
};

const secretRef = { name: "db" };
const managed = (postgresql: object) => ({
  boundary: {
    type: "PostgreSQL",
    postgresql: { secretRef, adminSecretRef: secretRef, manage: true, ...postgresql },
  },
});
const guardItems = "select fenceline.guard('items', 'shop/items')";
const insertItem = "insert into items values (1)";

test.for([["line_items"], ['"line-items"']] as const)(
  "the resource line-items guards the table %s, even if it is created late",
  async ([table]) => {
    const db = await createDatabase();
    await using dev = await db.startDev();
    const waiting = dev.use(undefined, "shop/line-items");
    await expect.poll(() => dev.events.join(), { timeout: 30_000 }).toContain('"line_items" does not exist');
    await db.query(`create table ${table} (id int)`);
    await waiting;
    expect((await db.query("select name from fenceline.guarded")).rows).toEqual([
      { name: `public.${table}` },
    ]);
  },
);

test("a resource with a dash and a high-water mark is granted without a table", async () => {
  const db = await createDatabase();
  await db.install("select fenceline.add_resource('shop/nightly-job', 'OnGrant')");
  await using dev = await db.startDev();
  await expect(dev.use(undefined, "shop/nightly-job")).resolves.toBeUndefined();
});

test("a task waits for its table for longer than it retries other requests", async () => {
  const db = await createDatabase();
  await using dev = await db.startDev();
  const task = { id: "import", resource: "shop/line-items" };
  const options = { contactMs: 1_000, waitMs: 40_000 };
  const running = runTask(dev.client, task, async ({ guarantee }) => guarantee, options);
  await Promise.race([running, clock.sleep(3_000)]);
  await db.query("create table line_items (id int)");
  expect(await running).toEqual({ status: "completed", value: "Fenced" });
});

test.for([
  ["connection tokens and roles", "select fenceline.configure_policy('shop/orders', true, '{job}')"],
  [
    "mode and enforcement",
    `select fenceline.configure('shop/orders', 'Once', 'OnFirstWrite');
      select fenceline.configure_policy('shop/orders', enforcement => 'Audit')`,
  ],
  ["key columns", "select fenceline.set_key_column('items', 'tenant')", "a"],
] as const)("an undeclared resource keeps the tables, %s of its guard", async ([, settings, key]) => {
  const db = await createDatabase();
  const guard = "select fenceline.guard('items', 'shop/orders')";
  await db.install(`${guard}; ${settings}; ${guard}`);
  const before = await db.readState();
  {
    await using dev = await db.startDev();
    await dev.use(key);
    await expect.poll(() => dev.events.join()).toContain("the guarantee is");
    expect(await db.readState()).toEqual(before);
  }
  expect(await db.readState()).toEqual(before);
});

const transactionRoles = "select resource, role from fenceline.transaction_role";
const fenceTransactions = "select fenceline.configure_transactions('shop/orders', '{job}')";

test.for([
  ["an earlier transaction role", fenceTransactions, undefined],
  ["an earlier transaction role, with --transactions", fenceTransactions, true],
  ["another resource's guard, with --transactions", guardItems, true],
  [
    "an earlier mark, with --transactions",
    "select fenceline.add_resource('shop/orders', 'OnFirstWrite')",
    true,
  ],
] as const)("grants Transactional, and restores %s", async ([, setup, transactions]) => {
  const db = await createDatabase();
  await db.install(setup);
  const before = (await db.query(transactionRoles)).rows;
  {
    await using dev = await db.startDev({ ...(transactions && { transactions }) });
    await using holding = await acquire(dev.client, "shop/orders", { waitMs: 20_000 });
    expect(holding.guarantee).toBe("Transactional");
  }
  expect((await db.query(transactionRoles)).rows).toEqual(before);
});

test("an undeclared resource is not created until its guard can be read", async () => {
  const db = await createDatabase();
  await db.install("select fenceline.guard('items', 'shop/orders')");
  const before = await db.readState();
  await using dev = await db.startDev();
  await db.query("alter table fenceline.mark rename to hidden");
  await expect(dev.resources.ensure({ namespace: "shop", name: "orders" })).rejects.toThrow(
    "cannot read the guard of shop/orders",
  );
  await db.query("alter table fenceline.hidden rename to mark");
  await dev.use();
  expect(await db.readState()).toEqual(before);
});

test("restores the key column that a manifest changed", async () => {
  const db = await createDatabase();
  await db.install(`select fenceline.guard_keys('orders', 'shop/orders', 'tenant');
    select fenceline.configure_policy('shop/orders', roles => '{job}')`);
  const before = await db.readState();
  {
    const tables = [{ name: "orders", keyColumn: "id" }];
    await using dev = await db.startDev({ spec: { keys: {}, ...managed({ tables, roles: ["job"] }) } });
    await dev.use("1");
    await expect.poll(db.readState).toMatchObject([{ tables: ["public.orders id"] }]);
  }
  expect(await db.readState()).toEqual(before);
});

test("keeps the guard of a table that a migration renamed during the run", async () => {
  const db = await createDatabase();
  await db.install("select fenceline.guard('items', 'shop/orders')");
  {
    await using dev = await db.startDev();
    await dev.use();
    // Installations without a superuser have no DDL guard.
    await db.query(`${dropDdlGuard}; alter table items rename to goods`);
  }
  await expect(db.query("insert into goods values (1)")).rejects.toThrow("missing_fencing_token");
});

test("does not change or release the guard of another cluster", async () => {
  const db = await createDatabase();
  await db.install(`select fenceline.guard('items', 'shop/orders');
    select fenceline.advance('shop/orders', 7, 'pod:a/1', 'production')`);
  const before = await db.readState();
  {
    await using dev = await db.startDev({
      spec: managed({ tables: [{ name: "orders" }], enforcement: "Audit" }),
    });
    await expect
      .poll(() => dev.events.join(), { timeout: 20_000 })
      .toContain("belongs to the cluster production");
  }
  expect(await db.readState()).toEqual(before);
  expect((await db.query("select issuer, granted from fenceline.mark")).rows).toEqual([
    { issuer: "production", granted: "7" },
  ]);
});

test("starts and warns if --database-url-file names an issuer-only role", async () => {
  const db = await createDatabase();
  await db.install(
    "select fenceline.guard('orders', 'shop/orders'); create role issuer login in role fenceline_issuer",
  );
  const dev = await db.startDev({ role: "issuer" });
  await dev.use();
  await dev[Symbol.asyncDispose]();
  expect(dev.warnings).toEqual([
    expect.stringContaining("cannot release the guard on exit"),
    expect.stringContaining("the guard was not released"),
  ]);
});

test.for([
  ["a guard", guardItems, "select from pg_trigger where tgname = 'fenceline_statement'"],
  [
    "another cluster's sequence",
    "select fenceline.sequence_open('shop/other', 7, 'production')",
    "select from fenceline.sequence",
  ],
  ["a transaction role", "select fenceline.configure_transactions('shop/jobs', '{job}')", transactionRoles],
  ["a view of the ledger", "create view paid as select from fenceline.effect", "select 'paid'::regclass"],
] as const)("keeps %s that was added to its schema during the run", async ([, add, find]) => {
  const db = await createDatabase();
  {
    await using dev = await db.startDev();
    await dev.use();
    await db.query(add);
  }
  expect((await db.query(find)).rowCount).toBe(1);
  await db.query("insert into orders values (1)");
});

test("keeps a guard that was installed between its start and the first use", async () => {
  const db = await createDatabase();
  {
    await using dev = await db.startDev();
    await db.install("select fenceline.guard('items', 'shop/orders')");
    await dev.use();
  }
  await expect(db.query(insertItem)).rejects.toThrow("missing_fencing_token");
});
