/** Advances, cleanup and reopening of keys while transactions are open. */
import type { Client } from "pg";
import { expect, onTestFinished, test } from "vitest";
import { examine } from "../../../src/boundary/postgres/verification.ts";
import type { Token } from "../../../src/core/token.ts";
import { advanceKey, removeKeys } from "../../../src/postgres/statements/key-marks.ts";
import { startDatabase } from "../../support/postgres/file-database.ts";
import { keyedTable } from "../../support/postgres/keyed.ts";
import { issuerName, stateOf } from "../../support/postgres/world.ts";

const { db } = await startDatabase({ settings: { max_prepared_transactions: "1" } });
const issuer = db.open();
const token = (value: number) => BigInt(value) as Token;
const mark = (key: string, value: number) => ({ key, token: token(value) });

const pidOf = async (client: Client): Promise<number> =>
  (await client.query("select pg_backend_pid() as pid")).rows[0].pid;

const begin = async (text: string, role: "worker" | "issuer" = "worker") => {
  const client = await db.as(role);
  await client.query(`begin; ${text}`);
  return client;
};

const untilBlocked = () =>
  expect.poll(async () => (await db.admin.query("select from pg_locks where not granted")).rowCount).toBe(1);

test("reopening fences a former single lock without deadlocking with its writer", async () => {
  const { keys, resource } = await keyedTable(db, issuer);
  await db.admin.query("select fenceline.advance($1, 5, 'pod:a/1', $2)", [resource, issuerName]);
  await db.admin.query("update fenceline.key_floor set home = null where resource = $1", [resource]);
  expect(await keys.hasSingleLock?.()).toBe(true);
  // This writer has the gate, and has yet to lock the mark.
  const { rows } = await db.admin.query("select fenceline.gate($1)", [resource]);
  const writer = await begin(`select pg_advisory_xact_lock_shared(1179534156, ${rows[0].gate})`);
  const reopened = keys.reopen(token(20), [], "unissued", undefined, true);
  await untilBlocked();
  const enter = "select fenceline.enter($1, 5)";
  expect(await stateOf(writer.query(enter, [resource]))).toBe("00000");
  await writer.query("commit");
  expect(await reopened).toEqual({ outcome: "ok" });
  expect(await stateOf(writer.query(enter, [resource]))).toBe("FNC01");
});

test("a reopening that a writer blocks leaves no waiting session, and succeeds after that writer", async () => {
  const { keys, resource } = await keyedTable(db, issuer);
  await db.admin.query("select fenceline.advance($1, 5, 'pod:a/1', $2)", [resource, issuerName]);
  await db.admin.query("update fenceline.key_floor set home = null where resource = $1", [resource]);
  const writer = await begin(`select fenceline.enter('${resource}', 5)`);
  const reopen = () => keys.reopen(token(20), [], "unissued", undefined, true);
  const blocked = await reopen();
  const waiting = await db.admin.query("select from pg_locks where not granted");
  await writer.query("commit");
  expect(waiting.rowCount).toBe(0);
  expect(blocked).toEqual({ outcome: "unknown", message: expect.stringContaining("55P03") });
  expect(await reopen()).toEqual({ outcome: "ok" });
});

test("a grant evicts the paused holder of its key, and not the holder of a key with the same hash", async () => {
  const { under, grant, evicted, table } = await keyedTable(db, issuer, "create table @ (id text)");
  const [a, b] = ["shop/tenant-124489", "shop/tenant-147759"];
  expect((await db.admin.query("select where hashtext($1) = hashtext($2)", [a, b])).rowCount).toBe(1);
  await grant(a, 13);
  await grant(b, 14);
  const pid = await pidOf(await begin(under({ [a]: 13 }, `insert into @ values ('${a}')`)));
  const other = await begin(under({ [b]: 14 }, `insert into @ values ('${b}')`));
  await expect.poll(() => grant(a, 15)).toEqual({ outcome: "ok" });
  await other.query("commit");
  expect(new Set(evicted)).toEqual(new Set([pid]));
  expect((await other.query(`select id from ${table}`)).rows).toEqual([{ id: b }]);
});

test("draws another gate when the first one is taken", async () => {
  const { grant, keys, resource } = await keyedTable(db, issuer);
  await db.admin.query(`create sequence gates; grant usage on gates to public;
    alter table fenceline.key_mark alter gate set default nextval('gates') / 3`);
  for (const n of [13, 14, 15]) expect(await grant(`k${n}`, n)).toEqual({ outcome: "ok" });
  expect(await keys.list()).toHaveLength(5);
  await db.admin.query("update fenceline.key_floor set home = null where resource = $1", [resource]);
  const held = [21, 22, 23, 24].map((n) => ({ ...mark(`k${n}`, n), holder: "pod:a/1" as const }));
  expect(await keys.reopen(token(30), held, "unissued")).toEqual({ outcome: "ok" });
  expect(await keys.list()).toHaveLength(4);
});

test("a late or repeated advance, cleanup and the probe leave an open transaction alone", async () => {
  const { under, grant, keys, boundary } = await keyedTable(db, issuer);
  const holder = await begin(under({ 1: 11 }, "delete from @ where id = 1"));
  expect(await grant("1", 11)).toEqual({ outcome: "ok" });
  expect(await grant("1", 10)).toEqual({ outcome: "rejected", mark: 11n });
  await keys.remove(await keys.list());
  expect(await boundary.verify()).toMatchObject({ outcome: "proven" });
  expect(await keys.list()).toEqual([mark("1", 11)]);
  expect((await holder.query("commit")).command).toBe("COMMIT");
});

test("a writer queued behind an advance is rejected", async () => {
  const { under, resource } = await keyedTable(db, issuer);
  const advance = await begin(advanceKey(resource, mark("1", 13), "pod:b/1", issuerName).text, "issuer");
  const write = stateOf((await db.as("worker")).query(under({ 1: 11 }, "delete from @ where id = 1")));
  await untilBlocked();
  await advance.query("commit");
  expect(await write).toBe("FNC01");
});

test.each(["advanced", "removed"])("an old snapshot cannot use a mark that was %s", async (change) => {
  const { under, grant, keys } = await keyedTable(db, issuer);
  const stale = await begin("set transaction isolation level repeatable read; select 1");
  await (change === "advanced" ? grant("1", 13) : keys.remove([mark("1", 11)]));
  expect(await stateOf(stale.query(under({ 1: 11 })))).toBe("40001");
});

const dropConstraint = "alter table fenceline.key_mark drop constraint if exists key_mark_locked_columns";

/** The constraint is restored afterwards with the fix that verification suggests. */
const changeConstraint = async (resource: string, text = dropConstraint) => {
  await db.admin.query(text);
  const restore = async () => {
    const bypasses = (await examine(issuer, resource, []))?.bypasses ?? [];
    for (const { kind, closeWith } of bypasses) if (kind === "key") await db.admin.query(closeWith);
  };
  onTestFinished(restore);
  return restore;
};

test.for([
  ["repeatable read", "an advance"],
  ["serializable", "an advance"],
  ["repeatable read", "a reopening"],
  ["serializable", "a reopening"],
])("without the constraint, a %s snapshot cannot write after %s", async ([level, change]) => {
  const { under, grant, keys, resource } = await keyedTable(db, issuer);
  await changeConstraint(resource);
  const stale = await begin(`set transaction isolation level ${level}; select 1`);
  // Recording the token adds a row version between the snapshot and the change.
  await (await begin(under({ 1: 11 }))).query("commit");
  const reopen = async () => {
    await db.admin.query("update fenceline.key_floor set home = null where resource = $1", [resource]);
    const held = [{ ...mark("1", 13), holder: "pod:b/1" as const }];
    return keys.reopen(token(13), held, "unissued");
  };
  expect(await (change === "an advance" ? grant("1", 13) : reopen())).toEqual({ outcome: "ok" });
  const state = await stateOf(stale.query(under({ 1: 11 }, "delete from @ where id = 1")));
  await stale.query("rollback");
  expect(state).toBe("40001");
});

test.for([
  ["dropped", dropConstraint],
  ["changed", `${dropConstraint}, add constraint key_mark_locked_columns unique (gate, home)`],
] as const)("verification reports a %s constraint until its fix is applied", async ([, text]) => {
  const { boundary, resource } = await keyedTable(db, issuer);
  const restore = await changeConstraint(resource, text);
  expect(await boundary.verify()).toMatchObject({
    outcome: "open",
    cause: expect.stringContaining("key_mark_locked_columns"),
  });
  await restore();
  expect(await boundary.verify()).toMatchObject({ outcome: "proven" });
});

test.for(["granted = 13", "secret = default", "home = 'elsewhere'"])(
  "a manual update with %s waits for writers, and aborts a snapshot from before the token was recorded",
  async (change) => {
    const { under, resource } = await keyedTable(db, issuer);
    const stale = await begin("set transaction isolation level repeatable read; select 1");
    const [first, second] = [await begin(under({ 1: 11 })), await begin(under({ 1: 11 }))];
    const text = `update fenceline.key_mark set ${change} where resource = '${resource}' and key = '1'`;
    await first.query("commit");
    const admin = await db.as("postgres");
    expect(await stateOf(admin.query(`set lock_timeout = 50; ${text}`))).toBe("55P03");
    await second.query("commit");
    await db.admin.query(text);
    expect(await stateOf(stale.query(under({ 1: 11 })))).toBe("40001");
  },
);

test.each(["1", "new"])("an advance of key %s sees the floor of a concurrent cleanup", async (key) => {
  const { resource } = await keyedTable(db, issuer);
  const cleanup = await begin(removeKeys(resource, [mark("1", 11)], token(20), issuerName).text, "issuer");
  const advance = issuer.run(advanceKey(resource, mark(key, 13), "pod:b/1", issuerName));
  await untilBlocked();
  await cleanup.query("commit");
  expect(await advance).toEqual([{ markFloor: 20n }]);
});

test("raising the floor waits for an advance that has passed it", async () => {
  const { resource, keys } = await keyedTable(db, issuer);
  const advance = await begin(advanceKey(resource, mark("3", 13), "pod:b/1", issuerName).text, "issuer");
  const listed = keys.raiseMarkFloor(token(20)).then(() => keys.list());
  await untilBlocked();
  await advance.query("commit");
  expect(await listed).toContainEqual(mark("3", 13));
});

test("names a prepared transaction that blocks a key", async () => {
  const { under, grant } = await keyedTable(db, issuer);
  const holder = await begin(under({ 1: 11 }, "prepare transaction 'stuck'"));
  await expect
    .poll(() => grant("1", 13))
    .toEqual({
      outcome: "unknown",
      message: expect.stringContaining("the prepared transaction stuck"),
      isStuck: true,
    });
  await holder.query("rollback prepared 'stuck'");
});

test("only the resource's issuer changes key marks", async () => {
  const { resource, grant, keys } = await keyedTable(db, issuer);
  const worker = await db.as("worker");
  expect(await stateOf(worker.query(advanceKey(resource, mark("1", 99), "pod:b/1", issuerName).text))).toBe(
    "42501",
  );
  await db.admin.query("select fenceline.take_over($1, 'cluster-2', 'moved')", [resource]);
  expect(await grant("1", 13)).toEqual({ outcome: "issuer_mismatch", issuer: "cluster-2" });
  await expect(keys.remove([mark("1", 11)])).rejects.toMatchObject({ sqlstate: "FNC06" });
});
