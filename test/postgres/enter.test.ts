import { describe, expect, test } from "vitest";
import { findBypasses } from "../../src/postgres/statements/bypasses.ts";
import { startDatabase } from "../support/postgres/file-database.ts";
import { issuerName, stateOf, transact } from "../support/postgres/world.ts";

const { db } = await startDatabase();
const worker = await db.as("worker");

const value = async (table: string): Promise<string | null> =>
  (await db.admin.query(`select v from ${table} where id = 1`)).rows[0].v;

const oneStatement = (table: string, resource: string, token: number | string, v = "new") =>
  stateOf(
    worker.query(`update ${table} set v = $3 where id = 1 and (select fenceline.enter($1, $2))`, [
      resource,
      String(token),
      v,
    ]),
  );

describe("Hold, OnGrant", () => {
  test("accepts the current token and rejects a lower one without changing data", async () => {
    const { table, resource } = await db.guarded(42);
    expect(await transact(worker, { token: 42, resource }, `update ${table} set v = 'b' where id = 1`)).toBe(
      "00000",
    );
    expect(await transact(worker, { token: 41, resource }, `update ${table} set v = 'a' where id = 1`)).toBe(
      "FNC01",
    );
    expect(await value(table)).toBe("b");
    expect(await db.mark(resource)).toMatchObject({ granted: "42", used: "42", refused: "1", closing: null });
  });

  test("rejects a write without a token", async () => {
    const { table } = await db.guarded(42);
    expect(await stateOf(worker.query(`update ${table} set v = 'a'`))).toBe("FNC02");
  });

  test("rejects a late write from a holder that is unaware it lost the lease", async () => {
    const { table, resource } = await db.guarded(41);
    expect(await transact(worker, { token: 41, resource }, `update ${table} set v = 'a'`)).toBe("00000");
    await db.advance(resource, 42);
    expect(await transact(worker, { token: 41, resource }, `update ${table} set v = 'late'`)).toBe("FNC01");
    expect(await value(table)).toBe("a");
  });

  test.for([
    ["guarded", "FNC01", "B"],
    ["guard removed", "00000", "A"],
  ] as const)("A pauses past its lease, B writes, then A writes: %s", async ([guard, state, winner]) => {
    const { table, resource } = await db.guarded(41);
    // A writes the result it computed before the pause. An unguarded table needs no token.
    const store = (token: number, result: string) =>
      guard === "guarded"
        ? transact(worker, { token, resource }, `update ${table} set v = '${result}' where id = 1`)
        : transact(worker, { resource }, `update ${table} set v = '${result}' where id = 1`);
    if (guard === "guard removed") await db.admin.query("select fenceline.unguard($1)", [table]);
    await db.advance(resource, 42);
    expect(await store(42, "B")).toBe("00000");
    expect(await store(41, "A")).toBe(state);
    expect(await value(table)).toBe(winner);
  });

  test("rejects a token above the high-water mark as never issued", async () => {
    const { table, resource } = await db.guarded(42);
    expect(await oneStatement(table, resource, 43)).toBe("FNC04");
  });

  test("checks the token in a single-statement write, even if no row matches", async () => {
    const { table, resource } = await db.guarded(42);
    expect(await oneStatement(table, resource, 42, "one")).toBe("00000");
    expect(await oneStatement(table, resource, 41)).toBe("FNC01");
    expect(await value(table)).toBe("one");
    const nothing = `update ${table} set v = 'x' where id = 99 and (select fenceline.enter($1, $2))`;
    expect(await stateOf(worker.query(nothing, [resource, "42"]))).toBe("00000");
    expect(await stateOf(worker.query(nothing, [resource, "41"]))).toBe("FNC01");
  });

  test("accepts concurrent writes under one token", async () => {
    const { table, resource } = await db.guarded(41);
    const clients = await Promise.all(Array.from({ length: 10 }, () => db.as("worker")));
    const states = await Promise.all(
      clients.map((client, index) =>
        transact(client, { token: 41, resource }, `insert into ${table} (id) values (${100 + index})`),
      ),
    );
    expect(states).toEqual(Array.from({ length: 10 }, () => "00000"));
    expect(await db.mark(resource)).toMatchObject({ used: "41", refused: "0" });
  });

  test("checks each resource's own token in a multi-resource transaction", async () => {
    const a = await db.guarded(7);
    const b = await db.guarded(9);
    await worker.query("begin");
    await worker.query("select fenceline.enter($1, 7), fenceline.enter($2, 9)", [a.resource, b.resource]);
    await worker.query(`update ${a.table} set v = 'a'; update ${b.table} set v = 'b'`);
    await worker.query("commit");
    expect([await value(a.table), await value(b.table)]).toEqual(["a", "b"]);
    expect(await transact(worker, { token: 7, resource: a.resource }, `update ${b.table} set v = 'x'`)).toBe(
      "FNC02",
    );
  });

  test("compares tokens exactly up to the maximum and rejects invalid ones", async () => {
    const { table, resource } = await db.guarded(1);
    await db.advance(resource, 9_007_199_254_740_993n);
    expect(await oneStatement(table, resource, "9007199254740992")).toBe("FNC01");
    expect(await oneStatement(table, resource, "9007199254740993")).toBe("00000");
    await db.advance(resource, 9_223_372_036_854_775_807n);
    expect(await oneStatement(table, resource, "9223372036854775807")).toBe("00000");
    expect(await db.mark(resource)).toMatchObject({ granted: "9223372036854775807" });
    const { rows } = await db.admin.query("show server_version_num");
    for (const [text, state] of [
      ["0", "22023"],
      ["-1", "22023"],
      ["1e3", "22P02"],
      // PostgreSQL 16 added hexadecimal integers, so this is the stale token 42 there.
      ["0x2a", Number(rows[0].server_version_num) < 160_000 ? "22P02" : "FNC01"],
      ["9223372036854775808", "22003"],
    ] as const)
      expect([text, await oneStatement(table, resource, text)]).toEqual([text, state]);
    expect(await stateOf(worker.query("select fenceline.enter($1, null)", [resource]))).toBe("FNC02");
  });

  test("a rejection has its code as the message, a JSON detail and a hint", async () => {
    const { resource } = await db.guarded(42);
    const error = await worker.query("select fenceline.enter($1, 41)", [resource]).catch((e: unknown) => e);
    expect(error).toMatchObject({ code: "FNC01", message: "stale_fencing_token", severity: "ERROR" });
    const { detail, hint } = error as { detail: string; hint: string };
    expect(JSON.parse(detail)).toEqual({ resource, offered: "41", accepted: "42" });
    expect(hint).toContain("do not retry it");
    const unknown = await worker.query("select fenceline.enter('no/where', 1)").catch((e: unknown) => e);
    expect(unknown).toMatchObject({ code: "FNC03", message: "unknown_resource" });
  });

  test("a claim does not survive a savepoint rollback, RESET or commit", async () => {
    const { table, resource } = await db.guarded(42);
    const write = `update ${table} set v = 's'`;
    expect(
      await transact(worker, { token: 42, resource }, "savepoint a", write, "rollback to a", write),
    ).toBe("00000");
    expect(
      await transact(
        worker,
        { resource },
        "savepoint a",
        `select fenceline.enter('${resource}', 42)`,
        "rollback to a",
        write,
      ),
    ).toBe("FNC02");
    expect(await transact(worker, { token: 42, resource }, "reset all", write)).toBe("FNC02");
    expect(await transact(worker, { token: 42, resource })).toBe("00000");
    expect(await stateOf(worker.query(write))).toBe("FNC02");
  });

  test("a read-only transaction cannot enter", async () => {
    const { resource } = await db.guarded(42);
    expect(
      await transact(
        worker,
        { resource },
        "set transaction read only",
        `select fenceline.enter('${resource}', 42)`,
      ),
    ).toBe("25006");
  });
});

describe("forged claims", () => {
  const settingOf = async (resource: string): Promise<string> => {
    const { rows } = await db.admin.query(
      "select 'fenceline.c' || id as name from fenceline.mark where resource = $1",
      [resource],
    );
    return rows[0].name;
  };

  test.for(["42", "0:42", `${"0".repeat(64)}:42`])("rejects a claim of the form %s", async (claim) => {
    const { table, resource } = await db.guarded(42);
    const name = await settingOf(resource);
    expect(
      await transact(
        worker,
        { resource },
        `select set_config('${name}', '${claim}', true)`,
        `update ${table} set v = 'x'`,
      ),
    ).toBe("FNC02");
    expect(
      await transact(worker, { resource }, `set session ${name} = '${claim}'`, `update ${table} set v = 'x'`),
    ).toBe("FNC02");
    await worker.query(`reset ${name}`);
  });

  test("rejects the current token without its proof", async () => {
    const { table, resource } = await db.guarded(42);
    const name = await settingOf(resource);
    const forged = `select set_config('${name}', repeat('a', 64) || ':42', true)`;
    expect(await transact(worker, { resource }, forged, `update ${table} set v = 'x'`)).toBe("FNC02");
  });

  test("rejects a claim from another transaction", async () => {
    const { table, resource } = await db.guarded(42);
    const name = await settingOf(resource);
    await worker.query("begin");
    await worker.query("select fenceline.enter($1, 42)", [resource]);
    const claim = (await worker.query(`select current_setting('${name}') as claim`)).rows[0].claim;
    await worker.query("commit");
    expect(
      await transact(
        worker,
        { resource },
        `select set_config('${name}', '${claim}', true)`,
        `update ${table} set v = 'x'`,
      ),
    ).toBe("FNC02");
  });

  test("a claim rebuilt from an earlier one gets the same checks as enter", async () => {
    const { table, resource } = await db.guarded(42);
    const name = await settingOf(resource);
    await worker.query("begin");
    await worker.query("select fenceline.enter($1, 42)", [resource]);
    const claim: string = (await worker.query(`select current_setting('${name}') as claim`)).rows[0].claim;
    await worker.query("commit");
    const compose = `select set_config('${name}', pg_current_xact_id()::text || '${claim.slice(claim.indexOf(":"))}', true)`;
    const write = () => transact(worker, { resource }, compose, `update ${table} set v = 'x'`);
    expect(await write()).toBe("00000");
    await db.admin.query("select fenceline.configure($1, 'Once', 'OnGrant')", [resource]);
    expect(await write()).toBe("FNC08");
    await db.admin.query("select fenceline.configure($1, 'Hold', 'OnGrant')", [resource]);
    const home = "update fenceline.mark set home = $2 where resource = $1 returning home";
    const here = (await db.admin.query("select home from fenceline.mark where resource = $1", [resource]))
      .rows[0].home;
    await db.admin.query(home, [resource, "elsewhere"]);
    expect(await write()).toBe("FNC07");
    await db.admin.query(home, [resource, here]);
    await db.advance(resource, 43);
    expect(await write()).toBe("FNC01");
  });

  test("rejects a claim restored after its lock was released and the high-water mark advanced", async () => {
    const { table, resource } = await db.guarded(41);
    const name = await settingOf(resource);
    await worker.query("begin");
    await worker.query("savepoint a");
    await worker.query("select fenceline.enter($1, 41)", [resource]);
    const claim = (await worker.query(`select current_setting('${name}') as claim`)).rows[0].claim;
    await worker.query("rollback to a");
    // The rollback released the locks, so this does not block.
    await db.advance(resource, 42);
    await worker.query(`select set_config('${name}', '${claim}', true)`);
    expect(await stateOf(worker.query(`update ${table} set v = 'x'`))).toBe("FNC01");
    await worker.query("rollback");
  });

  test("a worker cannot unlock the gate before its transaction ends", async () => {
    const { table, resource } = await db.guarded(41);
    const issuer = await db.as("issuer");
    await issuer.query("set lock_timeout = '100ms'");
    const advance = () =>
      stateOf(issuer.query("select fenceline.advance($1, 42, 'pod:a/42', $2)", [resource, issuerName]));
    await worker.query("begin");
    await worker.query("select fenceline.enter($1, 41)", [resource]);
    await worker.query(`select pg_advisory_unlock_all(), pg_advisory_unlock_shared(objid::int, classid::int),
        pg_advisory_unlock_shared(classid::int, objid::int), pg_advisory_unlock(classid::int, objid::int)
      from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()`);
    expect(await advance()).toBe("55P03");
    await worker.query(`update ${table} set v = 'x'`);
    await worker.query("commit");
    expect(await advance()).toBe("00000");
  });
});

describe("search_path", () => {
  test("ignores caller-defined operators and functions that shadow built-in ones", async () => {
    const { table, resource } = await db.guarded(42);
    await db.admin.query(`create schema if not exists evil authorization worker;
      grant create on database ${db.name} to worker`);
    await worker.query(`set search_path = evil, pg_temp, pg_catalog, public;
      create function evil.yes(bigint, bigint) returns boolean language sql as 'select true';
      create operator evil.= (leftarg = bigint, rightarg = bigint, function = evil.yes);
      create function evil.yes(text, text) returns boolean language sql as 'select true';
      create operator evil.= (leftarg = text, rightarg = text, function = evil.yes);
      create function evil.glue(text, text) returns text language sql as $$ select 'x'::text $$;
      create operator evil.|| (leftarg = text, rightarg = text, function = evil.glue);
      create function evil.here() returns pg_catalog.text language sql as $$ select 'x' $$;
      create function evil.pg_current_xact_id() returns xid8 language sql as $$ select '1'::xid8 $$;
      create function evil.hashtext(text) returns integer language sql as 'select 0';
      create function evil.sha256(bytea) returns bytea language sql as $$ select ''::bytea $$;
      create function evil.current_setting(text, boolean) returns text language sql as $$ select 'x' $$;
      create temp table mark (resource text, granted bigint);
      create domain evil.int8 as integer;
      create domain evil.text as integer;
      create temp table "text" (x integer)`);
    const write = `update ${table} set v = 'x'`;
    expect(await transact(worker, { token: 41, resource }, write)).toBe("FNC01");
    expect(await stateOf(worker.query(write))).toBe("FNC02");
    expect(await transact(worker, { token: 42, resource }, write)).toBe("00000");
    await worker.query("reset search_path; drop table pg_temp.mark, pg_temp.text");
  });
});

describe("Once", () => {
  const once = async (token: number, advance = "OnGrant") => {
    const guarded = await db.guarded(token);
    await db.admin.query("select fenceline.configure($1, 'Once', $2)", [guarded.resource, advance]);
    return guarded;
  };

  test("accepts one of ten concurrent writes and rejects the rest as already used", async () => {
    const { table, resource } = await once(41);
    const clients = await Promise.all(Array.from({ length: 10 }, () => db.as("worker")));
    const states = await Promise.all(
      clients.map((client) => transact(client, { token: 41, resource }, `update ${table} set v = 'once'`)),
    );
    expect(states.toSorted()).toEqual(["00000", ...Array.from({ length: 9 }, () => "FNC08")]);
    expect(await db.mark(resource)).toMatchObject({ granted: "41", used: "41", refused: "9" });
    expect(await oneStatement(table, resource, 40)).toBe("FNC01");
    await db.advance(resource, 42);
    expect(await oneStatement(table, resource, 42)).toBe("00000");
  });

  test("neither a grant nor a rollback consumes the token", async () => {
    const { table, resource } = await once(41);
    expect(await db.mark(resource)).toMatchObject({ granted: "41", used: "0" });
    expect(await transact(worker, { token: 41, resource }, "select 1 / 0")).toBe("22012");
    expect(await oneStatement(table, resource, 41)).toBe("00000");
    expect(await oneStatement(table, resource, 41)).toBe("FNC08");
  });

  test("a transaction without a write, or the claim of a side effect, consumes the token", async () => {
    const { table, resource } = await once(41);
    expect(await transact(worker, { token: 41, resource })).toBe("00000");
    expect(await oneStatement(table, resource, 41)).toBe("FNC08");
    await db.advance(resource, 42);
    await worker.query(
      `select fenceline.effect_write($1, 'charge', '1', 0, 42, 'sent', '{"sends": []}', null, 1000, '1 day')`,
      [resource],
    );
    expect(await oneStatement(table, resource, 42)).toBe("FNC08");
  });

  test("one transaction may enter again and write several statements", async () => {
    const { table, resource } = await once(41);
    const again = `update ${table} set v = 'x' where (select fenceline.enter('${resource}', 41))`;
    expect(await transact(worker, { resource }, again, again, `delete from ${table} where id = 3`)).toBe(
      "00000",
    );
    expect(await oneStatement(table, resource, 41)).toBe("FNC08");
  });

  test("a claim saved from a savepoint does not allow a second write", async () => {
    const { table, resource } = await once(41);
    const name = (
      await db.admin.query("select 'fenceline.c' || id as name from fenceline.mark where resource = $1", [
        resource,
      ])
    ).rows[0].name;
    const other = await db.as("worker");
    await worker.query("begin");
    await worker.query("savepoint a");
    await worker.query("select fenceline.enter($1, 41)", [resource]);
    const claim = (await worker.query(`select current_setting('${name}') as claim`)).rows[0].claim;
    await worker.query("rollback to a");
    expect(await transact(other, { token: 41, resource }, `update ${table} set v = 'first'`)).toBe("00000");
    await worker.query(`select set_config('${name}', '${claim}', true)`);
    expect(await stateOf(worker.query(`update ${table} set v = 'second'`))).toBe("FNC08");
    await worker.query("rollback");
  });

  test("a token used in Hold mode stays used after a mode change", async () => {
    const { table, resource } = await db.guarded(41);
    expect(await oneStatement(table, resource, 41)).toBe("00000");
    await db.admin.query("select fenceline.configure($1, 'Once', 'OnGrant')", [resource]);
    expect(await oneStatement(table, resource, 41)).toBe("FNC08");
  });
});

describe("OnFirstWrite", () => {
  test("accepts any positive first token when there is no issuer", async () => {
    const { table, resource } = await db.guarded();
    expect(await db.mark(resource)).toMatchObject({ granted: "0", used: "0", closing: null });
    expect(await oneStatement(table, resource, 0)).toBe("22023");
    expect(await oneStatement(table, resource, 41)).toBe("00000");
    expect(await oneStatement(table, resource, 43)).toBe("00000");
    expect(await oneStatement(table, resource, 42)).toBe("FNC01");
    expect(await db.mark(resource)).toMatchObject({ granted: "43", used: "43" });
  });

  test("a rollback undoes raising the high-water mark", async () => {
    const { table, resource } = await db.guarded();
    expect(await transact(worker, { token: 50, resource }, "select 1 / 0")).toBe("22012");
    expect(await oneStatement(table, resource, 41)).toBe("00000");
  });

  test("the first advance switches to OnGrant", async () => {
    const { table, resource } = await db.guarded();
    expect(await oneStatement(table, resource, 41)).toBe("00000");
    await db.advance(resource, 42);
    expect(await oneStatement(table, resource, 43)).toBe("FNC04");
    expect(await oneStatement(table, resource, 42)).toBe("00000");
  });

  test("stays in effect when configured after an issuer is set", async () => {
    const { table, resource } = await db.guarded(42);
    await db.admin.query("select fenceline.configure($1, 'Hold', 'OnFirstWrite')", [resource]);
    expect(await oneStatement(table, resource, 44)).toBe("00000");
    expect(await oneStatement(table, resource, 43)).toBe("FNC01");
  });

  test("with an issuer, limits token jumps and warns that other workers could lock out the holder", async () => {
    const { table, resource } = await db.guarded(42);
    await db.admin.query("select fenceline.configure($1, 'Hold', 'OnFirstWrite')", [resource]);
    for (const token of ["9223372036854775807", String(42n + 2n ** 32n + 1n)])
      expect(await transact(worker, { token, resource }, `update ${table} set v = 'x'`)).toBe("FNC04");
    expect(await db.mark(resource)).toMatchObject({ granted: "42" });
    expect(
      await transact(worker, { token: String(42n + 2n ** 32n), resource }, `update ${table} set v = 'x'`),
    ).toBe("00000");
    const trust = async () =>
      (await findBypasses(db.open(), resource)).filter(({ kind }) => kind === "trust");
    expect(await trust()).toEqual([]);
    await db.admin.query("create role another login in role fenceline_worker");
    const [found] = await trust();
    expect(found).toMatchObject({
      state: "warning",
      door: expect.stringContaining("can raise the high-water mark"),
    });
    await db.admin.query(found?.closeWith ?? "");
    expect(await trust()).toEqual([]);
    await db.admin.query("drop role another");
  });

  test("two sessions that raise to the same token do not deadlock", async () => {
    const { table, resource } = await db.guarded();
    const [a, b] = [await db.as("worker"), await db.as("worker")];
    for (let token = 1; token <= 40; token += 1) {
      const states = await Promise.all(
        [a, b].map((client, index) =>
          transact(client, { token, resource }, `update ${table} set v = '${token}' where id = ${index + 1}`),
        ),
      );
      expect(states).toEqual(["00000", "00000"]);
    }
  });
});
