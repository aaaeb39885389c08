/** `fenceline dev` with a database. The other dev-*.test.ts files have the variants. */
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, beforeAll, expect, inject, test } from "vitest";
import { type PostgresServer, startServer } from "../harness/postgres-servers/server.ts";
import { startDevGateway } from "../support/gateway/dev.ts";
import { startUpstream } from "../support/gateway/upstream.ts";
import { makeHome, openSession, startDev } from "../support/postgres/dev.ts";
import { stateOf } from "../support/postgres/world.ts";
import { killAllRuns, fenceline } from "../support/cli/process.ts";

let server: PostgresServer;
let home: string;
beforeAll(async () => {
  server = await startServer(inject("postgres"));
  home = await mkdtemp(path.join(tmpdir(), "fenceline-dev-"));
});
afterAll(async () => {
  killAllRuns();
  await rm(home, { recursive: true, force: true });
  await server[Symbol.asyncDispose]();
});

test("guards a table during each run and removes the guard on exit", async () => {
  const query = (text: string) => server.admin((client) => client.query(text));
  await query("create table orders (id int primary key, state text); insert into orders values (1)");
  const urlFile = path.join(home, "url");
  await writeFile(urlFile, server.url("postgres", "postgres"));
  const env = { HOME: home };
  for (let start = 0; start < 2; start += 1) {
    const dev = fenceline(["dev", "-o", "json", "--database-url-file", urlFile], env);
    await expect.poll(() => dev.stdout() + dev.stderr(), { timeout: 60_000 }).toContain("\n");
    const worker = fenceline(["exec", "--resource", "shop/orders", "--wait", "40", "--", "true"], env);
    expect(await worker.ended).toBe(0);
    await expect(query("update orders set state = 'stale'")).rejects.toThrow("missing_fencing_token");
    dev.child.kill("SIGINT");
    expect(await dev.ended).toBe(0);
    await query("update orders set state = 'mine'");
  }
}, 150_000);

test("keeps roles that an administrator created before the run", async () => {
  const query = (text: string) => server.admin((client) => client.query(text));
  await query(
    "create role fenceline_worker; create role app in role fenceline_worker; create table items (id int)",
  );
  const urlFile = path.join(home, "url");
  await writeFile(urlFile, server.url("postgres", "postgres"));
  {
    await using dev = await startDev(home, ["--database-url-file", urlFile]);
    await (await dev.acquire("shop/items")).release();
  }
  const { rows } = await query(
    "select to_regnamespace('fenceline') as schema, pg_has_role('app', 'fenceline_worker', 'member') as member",
  );
  expect(rows).toEqual([{ schema: null, member: true }]);
}, 120_000);

test("stores the gateway's ledger in the database until exit", async () => {
  const schemas = "select to_regnamespace('fenceline') is not null as there";
  const schemaThere = () => server.admin(async (client) => (await client.query(schemas)).rows);
  await using upstream = await startUpstream();
  const urlFile = path.join(home, "url");
  await writeFile(urlFile, server.url("postgres", "postgres"));
  const dev = await startDevGateway(home, upstream.url, "--database-url-file", urlFile);
  const first = await dev.acquire();
  await first.release();
  const second = await dev.acquire();
  const { token } = second;
  expect(await dev.pay("1", token)).toMatchObject({ status: 201 });
  expect(await dev.pay("1", token)).toMatchObject({ headers: { "fenceline-effect": "replayed" } });
  expect(await dev.pay("2", first.token)).toMatchObject({ status: 409, code: "stale_fencing_token" });
  const listed = fenceline(["effects", "list", "--all"], { HOME: home });
  expect(await listed.ended).toBe(0);
  expect(listed.stdout()).toMatch(/shop\/orders +POST:charges\/1 +succeeded/);
  const direct = fenceline(["effects", "list", "--all", "--database-url-file", urlFile], { HOME: home });
  expect(await direct.ended).toBe(0);
  expect(direct.stdout()).toContain("POST:charges/1");
  await second.release();
  const past = async () => {
    const run = fenceline(["history", "shop/orders", "--database-url-file", urlFile], { HOME: home });
    expect(await run.ended).toBe(0);
    const rows =
      "select entry ->> 'token' as token, entry ->> 'ended' as ended from fenceline.history('shop/orders') entry";
    return [
      run.stdout().split("\n").length - 2,
      await server.admin(async (client) => (await client.query(rows)).rows),
    ];
  };
  const rows = [first, second].map((one) => ({ token: String(one.token), ended: "Released" }));
  await expect.poll(past, { timeout: 20_000 }).toEqual([2, rows]);
  expect(await schemaThere()).toEqual([{ there: true }]);
  await dev.stop();
  expect(await schemaThere()).toEqual([{ there: false }]);
}, 120_000);

const countTriggers = `select (select count(*) from pg_event_trigger) + count(*) as count
  from pg_trigger t join pg_class c on c.oid = t.tgrelid where c.relname = 'carts'`;

/** Takes over a resource and a key, and checks which writes of the application's one role are rejected. */
const expectFencedTransactions = async (dev: Awaited<ReturnType<typeof startDev>>, name: string) => {
  await using app = await openSession(await dev.readUrl());
  await app.query("create table if not exists carts (id serial)");
  const write = async (enter: string) => stateOf(app.query(`${enter}; insert into carts default values`));
  for (const [resource, key] of [[name], [`${name}-keys`, "7"]] as const) {
    const enter = ({ token }: { token: bigint }) =>
      key === undefined
        ? `select fenceline.enter('${resource}', ${token})`
        : `select fenceline.enter_key('${resource}', '${key}', ${token})`;
    const stale = await dev.acquire(resource, key);
    await stale.release();
    await using current = await dev.acquire(resource, key);
    expect([stale.guarantee, current.guarantee]).toEqual(["Transactional", "Transactional"]);
    expect(current.fencedTransactions).toBe(true);
    expect([await write(enter(stale)), await write(enter(current)), await write("")]).toEqual([
      "FNC01",
      "00000",
      "00000",
    ]);
  }
  expect((await app.query(countTriggers)).rows).toEqual([{ count: "0" }]);
  await app.query("alter table carts alter id type bigint; alter table carts rename to old; drop table old");
};

/** Like the output of `init`, it names a role and a setup that only the application's own database has. */
const transactionsManifest = (name: string, more: object = {}) =>
  JSON.stringify({
    apiVersion: "fenceline.dev/v1alpha1",
    kind: "FencedResource",
    metadata: { namespace: "shop", name },
    spec: {
      boundary: {
        type: "PostgreSQL",
        postgresql: { secretRef: { name: "issuer" }, transactionRoles: ["shop"], ...more },
      },
    },
  });

test("--postgres --transactions fences the transactions of undeclared and declared resources", async () => {
  await using dev = await startDev(
    await makeHome(),
    ["--postgres", "--transactions", "-f", "-"],
    transactionsManifest("declared"),
  );
  expect(dev.banner).toContain("writes without a token are not");
  expect(dev.banner).not.toMatch(/create table|web URL/);
  await expectFencedTransactions(dev, "shop/undeclared");
  await expectFencedTransactions(dev, "shop/declared");
}, 120_000);

test("--transactions leaves the application's database as it was", async () => {
  await using own = await startServer(inject("postgres"));
  await own.admin(async (client) => {
    await client.query("create role shop login createrole");
    await client.query("create database shop owner shop");
  });
  await using app = await openSession(own.url("shop", "shop"));
  const urlFile = path.join(home, "url");
  await writeFile(urlFile, own.url("shop", "shop"));
  {
    await using dev = await startDev(home, ["--database-url-file", urlFile, "--transactions"]);
    expect(dev.banner).not.toContain("create table");
    await expectFencedTransactions(dev, "shop/jobs");
  }
  expect((await app.query("select to_regnamespace('fenceline') as schema")).rows).toEqual([{ schema: null }]);
}, 120_000);

test("with --keep, --transactions applies to a resource that waited for its table, and not to a guarded one", async () => {
  const HOME = await makeHome();
  const flags = ["--postgres", "--keep", path.join(HOME, "kept")];
  {
    await using dev = await startDev(HOME, flags);
    await using app = await openSession(await dev.readUrl());
    await app.query("create table orders (id serial)");
    await (await dev.acquire("shop/orders")).release();
    const waiting = fenceline(["exec", "--resource", "shop/jobs", "--key", "1", "--", "true"], { HOME });
    await expect.poll(waiting.stderr, { timeout: 60_000 }).toContain("dev --transactions");
    waiting.child.kill("SIGINT");
    await waiting.ended;
  }
  const audited = transactionsManifest("items", {
    tables: [{ name: "items" }],
    roles: ["worker"],
    enforcement: "Audit",
  });
  await using dev = await startDev(HOME, [...flags, "--transactions", "-f", "-"], audited);
  await using app = await openSession(await dev.readUrl());
  await app.query("create table items (id int)");
  await using jobs = await dev.acquire("shop/jobs", "1");
  await using orders = await dev.acquire("shop/orders");
  await using items = await dev.acquire("shop/items");
  expect([jobs, orders, items].map(({ guarantee }) => guarantee)).toEqual([
    "Transactional",
    "Fenced",
    "Transactional",
  ]);
  await app.query("insert into items values (1)");
}, 120_000);

test("the web URL writes guarded tables without a token, and the guarantee stays Fenced", async () => {
  await using dev = await startDev(await makeHome(), ["--postgres"]);
  expect(dev.banner).toMatch(/web URL +\S+\/database-web-url /);
  await using worker = await openSession(await dev.readUrl());
  await using web = await openSession(await dev.readWebUrl());
  await worker.query(`create table orders (id serial); create table accounts (id serial);
    create schema office; create table office.notes (id serial)`);
  await using orders = await dev.acquire("shop/orders");
  await using account = await dev.acquire("shop/accounts", "1");
  expect([orders.guarantee, account.guarantee]).toEqual(["Fenced", "Fenced"]);
  await worker.query("alter table orders add line serial");
  for (const table of ["orders", "accounts", "office.notes"])
    await web.query(
      `insert into ${table} default values; update ${table} set id = id + 1; delete from ${table}`,
    );
  expect(await stateOf(worker.query("insert into orders default values"))).toBe("FNC02");
  const denied = [
    "table fenceline.mark",
    "drop table orders",
    `select fenceline.enter('shop/orders', ${orders.token})`,
  ];
  for (const text of denied) expect([text, await stateOf(web.query(text))]).toEqual([text, "42501"]);
}, 120_000);
