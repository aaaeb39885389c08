import { readFileSync, statSync } from "node:fs";
import path from "node:path";
import { Client } from "pg";
import { afterAll, expect, inject, test } from "vitest";
import { parseAllDocuments } from "yaml";
import { migrations } from "../../src/postgres/migrations.ts";
import { migrate } from "../../src/postgres/schema.ts";
import { exec } from "../harness/local-cluster/exec.ts";
import { serverPrograms } from "../harness/postgres-servers/installed.ts";
import { startServer } from "../harness/postgres-servers/server.ts";
import { applicationDatabase } from "../support/postgres/application.ts";
import { openServer, stateOf } from "../support/postgres/world.ts";

const lab = inject("postgres");
const workerRole = "Night's :job%";
const server = await startServer(lab, {
  access: [`host all "${workerRole}",shop_orders_issuer 127.0.0.1/32 scram-sha-256`],
});
afterAll(() => server[Symbol.asyncDispose]());

const odd = `"it's\n\\q :x"`;
const tables = `create table orders (id serial); create table customers (id int); create table ${odd} (id int)`;

const runSetup = (directory: string, url: string) =>
  exec(path.join(serverPrograms(), "psql"), ["-X", url, "-f", path.join(directory, "setup.sql")]);

const runAs = async (connectionString: string, statement: string, options?: string) => {
  const client = new Client({ connectionString, options });
  await client.connect();
  const state = await stateOf(client.query(statement));
  await client.end();
  return state;
};

test("the generated files fence a new worker role without a superuser, and leave the application working", async () => {
  const db = await applicationDatabase(server, tables);
  await db.admin.query(`alter role ${db.name} createrole`);
  const directory = path.join(lab.folder, "init");
  const args = [
    "init",
    "--resource",
    "shop/orders",
    "--table",
    "orders",
    "--output-dir",
    directory,
    "--worker-role",
    workerRole,
    "--copy-privileges",
    db.name,
  ];
  const printed = await db.fenceline(...args);
  expect(printed).toMatchObject({ code: 0, stderr: "" });
  expect(printed.stdout).toMatch(new RegExp(`keep writing without a token.*: ${db.name}, ${db.jobRole}`));
  expect(printed.stdout).toContain("fenceline.dev/connection-tokens: PGOPTIONS");
  expect((await db.admin.query("select from pg_namespace where nspname = 'fenceline'")).rowCount).toBe(0);
  expect(await db.fenceline(...args)).toMatchObject({ code: 2, stderr: expect.stringContaining("EEXIST") });

  const read = (name: string) => readFileSync(path.join(directory, name), "utf8");
  const [issuer = "", worker = ""] = parseAllDocuments(read("credentials.yaml")).map((secret) =>
    String(secret.getIn(["stringData", "url"])),
  );
  expect(statSync(path.join(directory, "credentials.yaml")).mode & 0o077).toBe(0);
  for (const url of [issuer, worker])
    expect(printed.stdout + read("setup.sql") + read("resource.yaml")).not.toContain(new URL(url).password);

  await runSetup(directory, server.url(db.name, db.name));
  const keys = parseAllDocuments(read("credentials.yaml"))[1]?.toJS().stringData as Record<string, string>;
  expect(keys).toMatchObject({
    "jdbc-url": `jdbc:postgresql://127.0.0.1:${server.port}/${db.name}?sslmode=disable`,
    username: workerRole,
    password: new URL(worker).password,
  });
  const variables = Object.fromEntries(
    [...printed.stdout.matchAll(/name: (\w+), valueFrom: .* key: (\S+)/g)].map(([, name = "", key = ""]) => [
      name,
      keys[key],
    ]),
  );
  expect(variables).toMatchObject({ DATABASE_URL: worker, SPRING_DATASOURCE_URL: keys["jdbc-url"] });
  expect(
    await exec(path.join(serverPrograms(), "psql"), ["-XAtwc", "select current_user"], { env: variables }),
  ).toBe(`${workerRole}\n`);
  expect(await runAs(issuer, "select fenceline.advance('shop/orders', 42, 'pod:a/42', 'cluster')")).toBe(
    "00000",
  );
  const write = `insert into ${odd} select id from customers; insert into orders default values`;
  expect(await runAs(worker, write)).toBe("FNC02");
  expect(await runAs(worker, write, "-c fenceline.tokens=shop/orders:41")).toBe("FNC01");
  expect(await runAs(worker, write, "-c fenceline.tokens=shop/orders:42")).toBe("00000");
  await db.job.query(write);
  expect(await db.guard("verify")).toMatchObject({ code: 0 });
  expect((await db.fenceline(...args)).stderr).toContain("orders is already guarded for shop/orders");
});

test("adds a resource for an existing role to a database that has the schema", async () => {
  const db = await applicationDatabase(server, tables);
  await db.fence("orders");
  const directory = path.join(lab.folder, "init-second");
  const args = [
    "init",
    "--resource",
    "shop/no",
    "--table",
    "customers",
    "--worker-role",
    db.jobRole,
    "--migration-role",
    db.name,
    "--all-roles",
  ];
  const { stdout } = await db.fenceline(
    ...args,
    "--database-host",
    "db.shop.svc:5433",
    "--enforcement",
    "audit",
  );
  expect(stdout.match(/^==> \S+ <==$/gm)).toEqual([
    "==> setup.sql <==",
    "==> guard.sql <==",
    "==> credentials.yaml <==",
    "==> resource.yaml <==",
  ]);
  expect(stdout.match(/url: .*/g)).toEqual([
    expect.stringContaining(`@db.shop.svc:5433/${db.name}?sslmode=disable`),
  ]);
  for (const text of ['name: "no"', "enforcement: Audit", "'Audit'"]) expect(stdout).toContain(text);

  await db.fenceline(...args, "--output-dir", directory);
  await runSetup(directory, server.url("postgres", db.name));
  for (const client of [db.job, db.admin])
    expect(await stateOf(client.query("delete from customers"))).toBe("FNC02");
  await db.owner.query("delete from customers; alter table customers alter id type bigint");
});

test("--key-column generates a keyed resource and guards each row by its key", async () => {
  const db = await applicationDatabase(server, tables);
  const directory = path.join(lab.folder, "init-keys");
  const args = "init --resource shop/keyed --table customers --key-column id".split(" ");
  const { stdout } = await db.fenceline(...args, "--worker-role", db.jobRole, "--output-dir", directory);
  expect(stdout).toContain("fenceline.dev/key: KEY");
  expect(stdout).toContain('fenceline.dev/on-demand: "keyed"');
  const resource = parseAllDocuments(readFileSync(path.join(directory, "resource.yaml"), "utf8")).at(-1);
  expect(resource?.toJS()).toMatchObject({
    spec: {
      keys: {},
      lease: { outageToleranceSeconds: 600 },
      boundary: { postgresql: { tables: [{ name: "customers", keyColumn: "id" }] } },
    },
  });

  await runSetup(directory, server.url("postgres", db.name));
  await db.admin.query("select fenceline.reopen_keys('shop/keyed', 0, '[]', 'unissued', 'cluster')");
  await db.admin.query("select fenceline.advance_key('shop/keyed', '7', 42, 'pod:a/42', 'cluster')");
  const insert = (id: number, token: number) =>
    runAs(
      server.url(db.jobRole, db.name),
      `insert into customers values (${id})`,
      `-c fenceline.tokens=shop/keyed:${token}:37`,
    );
  expect([await insert(7, 42), await insert(7, 41), await insert(8, 42)]).toEqual([
    "00000",
    "FNC01",
    "FNC02",
  ]);
  expect(await db.fenceline("guard", "verify", "--resource", "shop/keyed")).toMatchObject({ code: 0 });
});

test("the setup script yields to a transaction that locks the tables in the opposite order", async () => {
  const db = await applicationDatabase(server, tables);
  const directory = path.join(lab.folder, "init-busy");
  await db.fenceline(
    "init",
    "--resource",
    "shop/busy",
    "--table",
    odd,
    "orders",
    "--all-roles",
    "--output-dir",
    directory,
  );
  await db.admin.query(`alter database ${db.name} set deadlock_timeout = '1h'`);
  const writer = await db.connect(db.jobRole);
  await writer.query("begin; delete from orders");
  const setup = runSetup(directory, server.url("postgres", db.name));
  await Promise.race([db.blocked(1), setup]);
  await writer.query(`delete from ${odd}; commit`);
  await setup;
  expect(await stateOf(writer.query(`delete from ${odd}`))).toBe("FNC02");
});

test("rejects invalid input with one line and prints no files", async () => {
  const db = await applicationDatabase(server, `${tables}; create view recent as select 1`);
  for (const [flag, value, message] of [
    ["--table", "missing", "does not exist"],
    ["--table", "recent", "only an ordinary table"],
    ["--key-column", "tenant", "has no column tenant"],
    ["--resource", "Shop/Orders", "invalid Kubernetes name"],
    ["--worker-role", db.name, "could disable the guard"],
    ["--worker-role", "w".repeat(64), "1 to 63 bytes"],
    ["--issuer-role", db.jobRole, "already exists"],
    ["--migration-role", "shop_new_worker", "must differ"],
    ["--copy-privileges", "nobody", "role nobody does not exist"],
    ["--database-host", "db/shop", "expected host or host:port"],
    ["--transaction-role", "nobody", "role nobody does not exist"],
    ["--transaction-role", "shop_new_issuer", "must differ"],
  ] as const) {
    const { code, stdout, stderr } = await db.fenceline(
      "init",
      "--resource",
      "shop/new",
      "--table",
      "orders",
      flag,
      value,
    );
    expect([code > 0, stdout, stderr.split("\n")]).toEqual([
      true,
      "",
      [expect.stringContaining(message), ""],
    ]);
  }
});

test("guards a table in a database that still has schema 5", async () => {
  const db = await applicationDatabase(server, tables);
  const installer = openServer(server, "postgres", db.name);
  await migrate(installer, migrations.slice(0, 5));
  await installer.end();
  const directory = path.join(lab.folder, "init-schema-5");
  const args = ["--resource", "shop/older", "--table", "orders", "--output-dir", directory];
  expect(await db.fenceline("init", ...args, "--worker-role", db.jobRole)).toMatchObject({
    code: 0,
    stderr: "",
  });
  await runSetup(directory, server.url("postgres", db.name));
  expect(await stateOf(db.job.query("insert into orders default values"))).toBe("FNC02");
});
