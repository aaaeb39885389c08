/** `fenceline init --transaction-role`: fenced transactions, and the later step to guarded tables. */
import { execFile } from "node:child_process";
import path from "node:path";
import { promisify } from "node:util";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { migrations } from "../../src/postgres/migrations.ts";
import { migrate } from "../../src/postgres/schema.ts";
import { makeLab } from "../harness/postgres-servers/lab.ts";
import { programsOf } from "../harness/postgres-servers/majors.ts";
import { startServer } from "../harness/postgres-servers/server.ts";
import { initDatabase } from "../support/postgres/init.ts";
import { openServer } from "../support/postgres/world.ts";

const cleanup = new AsyncDisposableStack();
afterAll(() => cleanup.disposeAsync());
const lab = cleanup.use(await makeLab(programsOf(18)));
const shared = cleanup.use(await startServer(lab));

const create = (server = shared) =>
  initDatabase(
    server,
    lab.folder,
    "set role @owner; create table orders (id serial); create table items (id int)",
  );
type Database = Awaited<ReturnType<typeof create>>;

const resource = "--resource shop/orders --transaction-role @owner";
const firstStep = `${resource} --issuer-role @issuer`;
const secondStep = `${resource} --table orders --enforcement Audit --worker-role @job --copy-privileges @owner`;
const grant = "select fenceline.reopen('shop/orders', 42, 'pod:a/42', null, 'cluster')";
const write = (db: Database, role: string, token: number) =>
  db.query(role, `select fenceline.enter('shop/orders', ${token}); insert into orders default values`);
const countTriggers =
  "select (select count(*) from pg_trigger where tgname ~ '^fenceline'), (select count(*) from pg_event_trigger)";

test.for(["postgres", "@owner"])(
  "run by %s, the script fences the owner's transactions and changes no table",
  async (admin) => {
    // Since PostgreSQL 16, CREATEROLE can grant only the roles that it created.
    const server = admin === "postgres" ? shared : cleanup.use(await startServer(lab));
    const db = await create(server);
    if (admin === "@owner") await db.run("alter role @owner createrole");
    const files = await db.generate(firstStep, admin);
    expect(files.list("Secret").map(({ metadata }) => metadata.name)).toEqual(["fenceline-orders-issuer"]);
    expect(files.list("FencedResource")[0].spec).toEqual({
      boundary: {
        type: "PostgreSQL",
        postgresql: {
          secretRef: { name: "fenceline-orders-issuer", key: "url" },
          transactionRoles: ["@owner"],
        },
      },
    });
    expect(files.output).toContain("fenceline.dev/on-demand: orders\n");
    expect(files.output).not.toMatch(/DATABASE_URL, |connection-tokens|outageTolerance/);

    expect(await files.apply()).toBe("");
    await db.query("@issuer", grant);
    expect(await files.apply()).toBe("");
    expect([await write(db, "@owner", 41), await write(db, "@owner", 42)]).toEqual(["FNC01", ""]);
    expect(
      await db.query(
        "@owner",
        "delete from orders; alter table orders alter id type bigint; drop table items",
      ),
    ).toBe("");
    expect(await db.query("postgres", countTriggers)).toBe("0,0");
    expect(await db.query("postgres", "select pg_has_role('@owner', 'fenceline_worker', 'USAGE')")).toBe(
      "false",
    );
    expect(await db.fenceline("guard verify")).toMatchObject({ code: 0 });
    await promisify(execFile)(path.join(server.clients, "pg_dump"), [
      "-f",
      "/dev/null",
      server.url(db.expand("@owner"), db.name),
    ]);
  },
);

test("upgrades schema 5 around a transaction that reads the key marks, and keeps the DDL guard", async () => {
  const db = await create();
  const installer = openServer(shared, "postgres", db.name);
  onTestFinished(() => installer.end());
  await migrate(installer, migrations.slice(0, 5));
  await db.run(
    `select fenceline.guard('items', 'shop/items'); grant fenceline_worker to @web; grant delete on items to @web`,
  );
  const files = await db.generate(firstStep);
  expect(files.output).toContain("upgrades the schema fenceline from version 5");

  // A writer with a key reads key_mark first. The script must yield to it, and not deadlock or time out.
  const writer = await shared.connect(db.name, "postgres");
  onTestFinished(() => writer.end());
  await writer.query("begin; select from fenceline.key_mark");
  const applied = files.apply();
  const attempts =
    "select count(*) from pg_stat_activity where datname = current_database() and wait_event = 'PgSleep'";
  await expect.poll(() => db.query("postgres", attempts), { timeout: 60_000, interval: 10 }).toBe("1");
  await writer.query("select from fenceline.mark; commit");
  await applied;

  await db.query("@issuer", grant);
  expect([await write(db, "@owner", 41), await write(db, "@owner", 42)]).toEqual(["FNC01", ""]);
  expect(await db.query("@web", "delete from items")).toBe("FNC02");
  expect(await db.query("@owner", "drop table items")).toBe("42501");
  expect(await db.fenceline("guard verify")).toMatchObject({ code: 0 });
  expect(await migrate(installer)).toEqual([]);
});

test("a superuser's upgrade adds no DDL guard to the tables of other resources", async () => {
  const db = await create();
  const installer = openServer(shared, "postgres", db.name);
  onTestFinished(() => installer.end());
  await migrate(installer, migrations.slice(0, 7), undefined, { ddlGuard: "skip" });
  await db.run("select fenceline.guard('items', 'shop/items')");
  await (await db.generate(firstStep)).apply();
  expect(await db.query("@owner", "alter table items alter id type bigint")).toBe("");
  expect(await db.query("postgres", "select count(*) from pg_event_trigger")).toBe("0");
});

test("the second step keeps the login and the holder, and its printed commands end with an enforced guard", async () => {
  const db = await create();
  const first = await db.generate(firstStep);
  await first.apply();
  await db.query("@issuer", grant);
  await expect(db.generate("--resource shop/orders --table orders")).rejects.toThrow(
    "add --transaction-role @owner",
  );
  await expect(db.generate(`${secondStep} --key-column id`)).rejects.toThrow("has no keys");
  const narrow = await db.generate(`${resource} --table orders`);
  expect(narrow.output).toContain("add --copy-privileges @owner");
  const second = await db.generate(secondStep);
  expect(second.list("Secret").map(({ metadata }) => metadata.name)).toEqual(["fenceline-orders-worker"]);
  expect(second.list("FencedResource")[0].spec).toEqual({
    boundary: {
      type: "PostgreSQL",
      postgresql: {
        ...first.list("FencedResource")[0].spec.boundary.postgresql,
        roles: ["@job"],
        enforcement: "Audit",
        tables: [{ schema: "public", name: "orders" }],
      },
    },
  });

  const holder = await shared.connect(db.name, db.expand("@owner"));
  onTestFinished(() => holder.end());
  await holder.query("begin; select fenceline.enter('shop/orders', 42); insert into items values (1)");
  await second.apply();
  expect(await second.apply()).not.toContain("WARNING");
  await holder.query("insert into orders default values; commit");
  for (const role of ["@owner", "@job"])
    expect([await write(db, role, 41), await write(db, role, 42)]).toEqual(["FNC01", ""]);
  expect(await db.query("@job", "delete from orders")).toBe("");
  expect(await db.query("@owner", "alter table orders alter id type bigint")).toBe("");

  const [audit = "", ...commands] = second.output.match(/(?<=^ +fenceline )guard .*/gm) ?? [];
  expect((await db.fenceline(audit)).output).toMatch(/@job .* public.orders +no token/);
  for (const command of commands) expect(await db.fenceline(command)).toMatchObject({ code: 0 });
  for (const files of [first, second])
    expect(await files.apply()).toContain("stays without transaction roles");
  expect(await db.query("@job", "delete from orders")).toBe("FNC02");
  expect([await write(db, "@job", 42), await write(db, "@owner", 42)]).toEqual(["", "42501"]);
  expect(await db.query("@owner", "drop table orders")).toBe("42501");
  expect(await db.fenceline("guard verify")).toMatchObject({ code: 0 });
});

test("the second step keeps the keys, and asks for a login that the resource shares", async () => {
  const db = await create();
  await (await db.init("", "postgres", { table: "items" })).apply();
  const login = "--issuer-role @job_issuer";
  const first = await db.generate(`${resource} --keys ${login}`);
  expect(first.list("FencedResource")[0].spec.keys).toEqual({});
  await first.apply();
  await db.run(`select fenceline.reopen_keys('shop/orders', 0, '[]', 'unissued', 'cluster');
    select fenceline.advance_key('shop/orders', '7', 42, 'pod:a/42', 'cluster')`);

  await expect(db.generate(`${secondStep} ${login}`)).rejects.toThrow(
    "has keys, which cannot be removed: add --key-column",
  );
  await expect(db.generate(`${secondStep} --key-column id`)).rejects.toThrow(
    "add --issuer-role with the role in its Secret",
  );
  const second = await db.generate(`${secondStep} --key-column id ${login}`);
  expect(second.list("FencedResource")[0].spec).toMatchObject({
    keys: {},
    boundary: { postgresql: { secretRef: { name: "fenceline-items-issuer" } } },
  });
  await second.apply();
  const insert = (token: number) =>
    db.query(
      "@job",
      `select fenceline.enter_key('shop/orders', '7', ${token}); insert into orders values (7)`,
    );
  expect([await insert(41), await insert(42)]).toEqual(["FNC01", ""]);
});

test("rejects a missing choice, and the options that do not apply to it", async () => {
  const db = await create();
  for (const [flags, message] of [
    ["--resource shop/orders", "--transaction-role or --table is required"],
    ["--resource shop/orders --table orders --keys", "requires --key-column"],
    [`${resource} --key-column id`, "use --keys"],
    [`${resource} --outage-tolerance 60`, "cannot be used with --transaction-role"],
    ...[
      "--worker-role a",
      "--copy-privileges a",
      "--migration-role a",
      "--all-roles",
      "--enforcement Audit",
    ].map((flag) => [`${resource} ${flag}`, `${flag.split(" ")[0]} applies only to guarded tables`]),
  ])
    expect(await db.fenceline(`init ${flags}`)).toEqual({
      code: 2,
      output: expect.stringContaining(String(message)),
    });
});
