import { describe, expect, test } from "vitest";
import { guardTables, installGuard } from "../../src/boundary/postgres/install.ts";
import { verifyGuard } from "../../src/boundary/postgres/verification.ts";
import { migrations } from "../../src/postgres/migrations.ts";
import { cli } from "../support/cli/in-process.ts";
import { startDatabase } from "../support/postgres/file-database.ts";
import { countBlocked, guardedWith } from "../support/postgres/policy.ts";
import { startApplication } from "../support/postgres/transactions.ts";
import { fencedDatabase, stateOf, transact } from "../support/postgres/world.ts";

const { server, db: shared } = await startDatabase();
const transactional = { outcome: "proven", guarantee: "Transactional" };
const settings = { mode: "Hold", advance: "OnGrant", tables: [] } as const;
const countTriggers = `select (select count(*) from pg_event_trigger)::int
  + (select count(*) from pg_trigger where tgrelid = 'orders'::regclass)::int as count`;

describe.for([
  ["a single lock", undefined],
  ["a key", "a"],
] as const)("with %s", ([, key]) => {
  const orders = { schema: "public", name: "orders", keyColumn: key === undefined ? null : "tenant" };

  test("the owner's transaction needs the current token, and its other statements need none", async () => {
    await using one = await startApplication(server, key);
    await one.grant(5);
    expect([await one.write(4), await one.write(null), await one.write(6), await one.write(5)]).toEqual([
      "FNC01",
      "FNC02",
      "FNC04",
      "00000",
    ]);
    await one.app.query("insert into orders default values; alter table orders rename tenant to owner");
    expect(await one.countRows()).toBe(2);
    expect((await one.guard("install")).code).toBe(0);
    expect((await one.app.query(countTriggers)).rows).toEqual([{ count: 0 }]);
    const evidence = await one.db.admin.query("select token, presented from fenceline.evidence($1, 5)", [
      one.resource,
    ]);
    expect(evidence.rows).toEqual([{ token: "5", presented: true }]);
  });

  test.for(["read committed", "repeatable read", "serializable"])(
    "a higher token waits for a transaction that has entered at %s",
    async (isolation) => {
      await using one = await startApplication(server, key);
      await one.grant(5);
      await one.app.query(`begin isolation level ${isolation}`);
      await one.enter(one.app, 5);
      const granted = one.grant(6);
      await expect.poll(() => countBlocked(one.db)).toBe(1);
      await one.app.query("insert into orders default values; commit");
      await granted;
      expect([await one.write(5), await one.countRows()]).toEqual(["FNC01", 1]);
    },
  );

  test("auditing a table accepts a write without a token, and still rejects a stale one", async () => {
    await using one = await startApplication(server, key);
    await one.grant(5);
    const spec = { tables: [orders], enforcement: "Audit" } as const;
    await guardTables(one.db.open("postgres"), one.resource, spec);
    await one.app.query("insert into orders default values");
    expect([await one.write(4), await one.write(5), await one.countRows()]).toEqual(["FNC01", "00000", 2]);
    const { rows } = await one.db.admin.query(
      "select a.code, r.stale from fenceline.audit_report($1) a, fenceline.refusals($1) r",
      [one.resource],
    );
    expect(rows).toEqual([{ code: "FNC02", stale: "1" }]);
    expect(await one.verify(spec)).toEqual(transactional);
  });

  test("checkpoints and side effects need the current token, and a side effect is no evidence", async () => {
    await using one = await startApplication(server, key);
    await one.grant(5);
    const scope = key === undefined ? one.resource : `${one.resource}/${key}`;
    const claim = (token: number) =>
      stateOf(
        one.app.query(`select fenceline.effect_claim($1, 'mail', '1', $2, '{"sends": []}', 1000, '1 day')`, [
          scope,
          token,
        ]),
      );
    expect([await claim(4), await claim(5)]).toEqual(["FNC01", "00000"]);
    expect((await one.db.admin.query("select from fenceline.presented_token")).rowCount).toBe(0);
    await one.app.query("begin");
    await one.enter(one.app, 5);
    await one.app.query("select fenceline.save_checkpoint($1, '7')", [scope]);
    await one.app.query("commit");
    const read = (token: number) =>
      one.app.query("select fenceline.read_checkpoint($1, $2) as value", [scope, token]);
    expect([(await read(5)).rows, await stateOf(read(4))]).toEqual([[{ value: 7 }], "FNC01"]);
  });
});

describe("the privilege", () => {
  test("covers only the named resource, whose neighbor stays Fenced", async () => {
    await using one = await startApplication(server);
    const { resource } = await one.db.guarded(42);
    const calls = [
      "enter($1, 42)",
      "enter_key($1, 'a', 42)",
      "read_checkpoint($1, 42)",
      "expire_steps($1, 42, 'uid', 1)",
      "effect($1, 'mail', '1')",
      "effects($1, true, 1)",
      "effects(nullif($1, $1), true, 1)",
      "same_request($1, 'mail', '1', 'digest')",
      `effect_claim($1, 'mail', '1', 42, '{}', 1000, '1 day')`,
      `effect_write($1, 'mail', '1', 0, 42, 'succeeded', '{}', null, 1000, '1 day')`,
    ];
    for (const call of calls)
      await expect(one.app.query(`select fenceline.${call}`, [resource])).rejects.toThrow(
        `role "${one.role}" is not a transaction role of`,
      );
    expect(await stateOf(one.app.query("select fenceline.save_checkpoint($1, '1')", [resource]))).toBe(
      "FNC02",
    );
    // A new function of workers must check the privilege too, and be added above.
    const granted = await one.db.admin.query(
      `select p.proname from pg_proc p, aclexplode(p.proacl) a where pg_get_userbyid(a.grantee) = $1`,
      [one.role],
    );
    expect(new Set(granted.rows.map(({ proname }) => proname))).toEqual(
      new Set(["check_access", "save_checkpoint", ...calls.map((call) => call.split("(")[0])]),
    );
    expect(await verifyGuard(one.db.open(), resource, settings)).toEqual({ outcome: "proven" });
  });

  test("leaves the owner able to read everything that pg_dump reads", async () => {
    await using one = await startApplication(server);
    await one.guard("install", "--resource", "shop/second", "--transaction-role", one.role);
    const { rows } = await one.app.query(`select c.relname from pg_class c
      where c.relnamespace = 'fenceline'::regnamespace and c.relkind in ('r', 'S') and not has_table_privilege(c.oid, 'SELECT')`);
    expect(rows).toEqual([]);
  });

  test("passes to members with the same limit, and ends with the listing", async () => {
    await using one = await startApplication(server);
    const { resource } = await one.db.guarded(42);
    await one.grant(5);
    await one.db.admin.query(`create role member login noinherit in role "${one.role}"`);
    const member = await one.db.connect("member");
    await member.query(`set role "${one.role}"`);
    expect([await one.write(5, member), await transact(member, { resource, token: 42 })]).toEqual([
      "00000",
      "42501",
    ]);
    await one.guard("install", "--resource", one.resource, "--no-transaction-role");
    expect([await one.write(5), await transact(one.app, { resource, token: 42 })]).toEqual([
      "42501",
      "42501",
    ]);
  });

  test("does not limit a role with a manual grant, or a worker that is also listed", async () => {
    const { resource } = await shared.guarded(42);
    await shared.admin.query(`create role manual login; grant usage on schema fenceline to manual;
      grant execute on function fenceline.enter to manual; create role both_kinds login in role fenceline_worker;
      select fenceline.configure_transactions('shop/other', '{both_kinds}')`);
    for (const role of ["manual", "both_kinds"])
      expect(await transact(await shared.connect(role), { resource, token: 42 })).toBe("00000");
  });

  test("replaces no manual grant, and an installation revokes none", async () => {
    await using one = await startApplication(server);
    const { resource } = await one.db.guarded(42);
    await one.db.admin.query(`create role by_hand login; create role everything login;
      grant usage on schema fenceline to by_hand, everything; grant execute on function fenceline.enter to by_hand;
      grant execute on all functions in schema fenceline to everything, fenceline_worker`);
    const listed = await one.guard("install", "--resource", "shop/new", "--transaction-role", "by_hand");
    expect(listed.stderr).toContain("by_hand has a manual grant");
    expect((await one.guard("install")).code).toBe(0);
    for (const role of ["by_hand", "everything", "worker"])
      expect(await transact(await one.db.connect(role), { resource, token: 42 })).toBe("00000");
  });

  test("is reported when it is lost, and an installation restores it", async () => {
    await using one = await startApplication(server);
    await one.grant(5);
    await one.db.admin.query(`revoke all on all functions in schema fenceline from "${one.role}"`);
    expect(await one.verify()).toMatchObject({
      outcome: "open",
      message: expect.stringContaining("lacks its privileges"),
    });
    await one.guard("install");
    expect([await one.verify(), await one.write(5)]).toEqual([transactional, "00000"]);
  });

  test("keeps another member of fenceline_admin from changing the resource", async () => {
    await using one = await startApplication(server);
    const admin = await one.db.as("admin");
    for (const call of [
      "configure($1, 'Hold', 'OnFirstWrite')",
      "take_over($1, 'other', 'test')",
      "configure_transactions($1, '{}')",
    ])
      expect([call, await stateOf(admin.query(`select fenceline.${call}`, [one.resource]))]).toEqual([
        call,
        "42501",
      ]);
  });
});

describe("verification", () => {
  test.for(["Hold", "Once"] as const)(
    "passes at every mark in mode %s, and counts no rejection",
    async (mode) => {
      await using one = await startApplication(server);
      await one.guard("install", "--resource", one.resource, "--mode", mode);
      expect(await one.verify({ mode })).toEqual(transactional);
      for (const token of [1, 2]) {
        await one.grant(token);
        expect([await one.write(token), await one.verify({ mode })]).toEqual(["00000", transactional]);
      }
      expect((await one.db.mark(one.resource)).refused).toBe("0");
      const { code, stdout } = await one.guard("verify");
      expect([code, stdout]).toEqual([0, expect.stringContaining("shop/orders has fenced transactions")]);
      expect(stdout).not.toContain("--ddl-guard");
    },
  );

  test.for(["enter(resource text, token bigint)", "enter_key(resource text, key text, token bigint)"])(
    "finds that %s accepts every token, even if the schema is too new to compare",
    async (signature) => {
      await using one = await startApplication(server);
      await one.grant(5);
      await one.db.admin.query(`comment on schema fenceline is 'Fenceline, version 999';
        create or replace function fenceline.${signature} returns boolean language sql as 'select true'`);
      const found = await one.verify();
      expect(found).toMatchObject({
        message: expect.stringContaining(`${signature.split("(")[0]} failed the probe`),
      });
      expect(found).not.toHaveProperty("guarantee");
      expect((await one.guard("verify")).code).toBe(1);
    },
  );

  test("finds a mark that advances at the first write", async () => {
    await using one = await startApplication(server);
    expect(await one.verify({ advance: "OnFirstWrite", transactionRoles: undefined })).not.toHaveProperty(
      "guarantee",
    );
    await one.db.admin.query("select fenceline.add_resource($1, 'OnFirstWrite')", [one.resource]);
    expect(await one.verify()).toEqual(transactional);
    await one.db.admin.query("select fenceline.configure($1, 'Hold', 'OnFirstWrite')", [one.resource]);
    const found = await one.verify();
    expect(found.outcome).toBe("open");
    expect(found).not.toHaveProperty("guarantee");
  });

  test("is Fenced only after both the spec and the database have lost the transaction roles", async () => {
    await using one = await startApplication(server);
    await one.grant(5);
    const tables = [{ schema: "public", name: "orders" }];
    const fenced = { tables, roles: ["worker"], transactionRoles: undefined };
    const pending = { outcome: "open", guarantee: "Transactional" };
    expect(await one.verify({ tables })).toMatchObject(pending);
    await one.guard("install", "--resource", one.resource, "--table", "orders", "--role", "worker");
    expect(await one.verify(fenced)).toMatchObject({
      ...pending,
      message: expect.stringContaining("--no-transaction-role"),
    });
    await one.guard("install", "--resource", one.resource, "--no-transaction-role");
    expect(await one.verify({ tables, roles: ["worker"] })).toMatchObject(pending);
    expect(await one.verify(fenced)).toEqual({ outcome: "proven", scope: expect.anything() });
  });
});

describe("installation", () => {
  test("accepts no token for a new mark before the controller opens it, because a restore may have lost the old one", async () => {
    await using one = await startApplication(server);
    await one.grant(6);
    await one.db.admin.query("drop schema fenceline cascade");
    await one.guard("install", "--resource", one.resource, "--transaction-role", one.role);
    expect([await one.write(5), (await one.guard("verify")).code]).toEqual(["FNC07", 0]);
  });

  test("adds no DDL guard with the tables, and repairs them after a transaction role was renamed", async () => {
    await using one = await startApplication(server);
    await one.guard("install", "--resource", one.resource, "--table", "orders", "--enforcement", "Audit");
    await one.app.query("alter table orders alter id type bigint");
    await one.db.admin.query(`alter role "${one.role}" rename to renamed`);
    expect(await one.guard("install")).toMatchObject({ code: 0 });
    expect((await one.db.admin.query("select from pg_event_trigger")).rowCount).toBe(0);
  });

  test("keeps the exempt roles of a table that was removed from the spec", async () => {
    const { resource, write } = await guardedWith(shared, "roles => '{worker}'");
    await shared.admin.query("create role web login");
    const spec = { ...settings, transactionRoles: ["web"] };
    expect(await installGuard(shared.open("postgres"), { ...spec, resource, issuer: "issuer" })).toEqual({
      outcome: "ok",
    });
    expect(await stateOf((await shared.connect("web")).query(write))).toBe("00000");
    expect(await verifyGuard(shared.open(), resource, spec)).toEqual(transactional);
  });

  test("upgrades schema 7 and keeps its holder", async () => {
    await using old = await fencedDatabase(server, migrations.slice(0, 7));
    const { resource, table } = await old.guarded(42);
    const spec = { ...settings, resource: "shop/new", issuer: "issuer", transactionRoles: ["reader"] };
    expect(await installGuard(old.open("postgres"), spec)).toEqual({ outcome: "ok" });
    await old.admin.query("select fenceline.reopen('shop/new', 0, null, null, 'cluster')");
    expect(await verifyGuard(old.open(), "shop/new", spec)).toEqual(transactional);
    const worker = await old.as("worker");
    const write = (token: number) => transact(worker, { resource, token }, `update ${table} set v = 'x'`);
    expect([await write(41), await write(42)]).toEqual(["FNC01", "00000"]);
    expect((await old.admin.query("select from pg_event_trigger")).rowCount).toBe(3);
  });

  test("the plan sets up the same resource without a trigger", async () => {
    await shared.admin.query("create database planned");
    const { stdout } = await cli(["guard", "plan", "--resource", "a/b", "--transaction-role", "reader"]);
    const client = await server.connect("planned");
    try {
      await client.query(stdout);
      const { rows } = await client.query(
        "select resource, role, (select count(*) from pg_event_trigger)::int as triggers from fenceline.transaction_role",
      );
      expect(rows).toEqual([{ resource: "a/b", role: "reader", triggers: 0 }]);
    } finally {
      await client.end();
    }
  });

  test.for([
    ["--transaction-role typo", 'role "typo" does not exist'],
    ["--transaction-role fenceline_worker", "cannot be a transaction role"],
    ["--advance OnFirstWrite", "require advance OnGrant"],
  ] as const)("rejects %s and changes nothing", async ([flags, message]) => {
    await using one = await startApplication(server);
    expect((await one.guard("install", "--resource", one.resource, ...flags.split(" "))).stderr).toContain(
      message,
    );
    expect(await one.verify()).toEqual(transactional);
  });
});

test("an exempt role that presents a token gets one notice, and a fenced role gets none", async () => {
  await shared.admin.query("create role other_job login in role fenceline_worker");
  const { resource } = await guardedWith(shared, "roles => '{worker}'");
  const present = async (role: string) => {
    const client = await shared.connect(role);
    const notices: unknown[] = [];
    client.on("notice", ({ message }) => notices.push(message));
    const enter = async (token: number) => {
      await shared.advance(resource, token);
      const text = "select fenceline.enter($1, $2), current_setting('fenceline.warning', true) as warning";
      return (await client.query(text, [resource, token])).rows[0].warning;
    };
    const first = Number((await shared.mark(resource)).granted) + 1;
    return { warnings: [await enter(first), await enter(first + 1)], notices };
  };
  expect(await present("worker")).toEqual({ warnings: [null, null], notices: [] });
  const warning = expect.stringMatching(/other_job is exempt from the guard of shop\/.*connect as worker/);
  expect(await present("other_job")).toEqual({ warnings: [warning, warning], notices: [warning] });
});
