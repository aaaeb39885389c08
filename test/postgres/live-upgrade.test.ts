/** Schema 7 changes the locks and the identity under running holders. */
import { readFileSync } from "node:fs";
import { expect, inject, test } from "vitest";
import { migrations } from "../../src/postgres/migrations.ts";
import { migrate } from "../../src/postgres/schema.ts";
import { exec } from "../harness/local-cluster/exec.ts";
import { serverEnvironment } from "../harness/postgres-servers/lab.ts";
import { startServer } from "../harness/postgres-servers/server.ts";
import { keyedTable } from "../support/postgres/keyed.ts";
import { carrying, guardedWith } from "../support/postgres/policy.ts";
import { fencedDatabase, stateOf } from "../support/postgres/world.ts";

test("holders write throughout the upgrade of schema 6, and stale or closed tokens never do", async () => {
  await using server = await startServer(inject("postgres"));
  await using db = await fencedDatabase(server, migrations.slice(0, 6));
  const { resource, write } = await guardedWith(db, "connection_tokens => true");
  const { under, resource: keyed } = await keyedTable(db, db.open());
  const closed = await db.guarded(42);
  await db.admin.query("update fenceline.mark set home = 'elsewhere' where resource = $1", [closed.resource]);
  const upgrade = { isDone: false };
  const startWriter = async (text: string, entry = "") => {
    const client = await db.connect("worker", carrying(entry));
    const states = new Set<string>();
    const writeOften = async () => {
      for (let round = 0; round < 10; round += 1) states.add(await stateOf(client.query(text)));
    };
    await writeOften();
    const finish = async () => {
      while (!upgrade.isDone) await writeOften();
      await writeOften();
      return [...states].join();
    };
    return { states: finish() };
  };
  const writers = [
    await startWriter(`select fenceline.enter('${resource}', 42); ${write}`),
    await startWriter(write, `${resource}:42`),
    await startWriter(under({ 1: 11 }, "update @ set balance = 1 where id = 1")),
    await startWriter(`select fenceline.read_checkpoint('${keyed}/1', 11)`),
    await startWriter(write, `${resource}:41`),
    await startWriter(under({ 1: 10 })),
    await startWriter(`select fenceline.enter('${closed.resource}', 42)`),
  ];
  const snapshot = await db.as("worker");
  await snapshot.query("begin isolation level repeatable read; select 1");
  const applied = await migrate(db.open("postgres"), migrations, 40_000).finally(
    () => (upgrade.isDone = true),
  );
  expect(applied).toEqual([7, 8]);
  expect(await stateOf(snapshot.query(`${under({ 2: 12 })}; commit`))).toBe("00000");
  expect(await Promise.all(writers.map(({ states }) => states))).toEqual([
    "00000",
    "00000",
    "00000",
    "00000",
    "FNC01",
    "FNC01",
    "FNC07",
  ]);
});

test("the manual's commands load dumps from before and after the upgrade, and the resource closes", async () => {
  await using server = await startServer(inject("postgres"));
  await using db = await fencedDatabase(server, migrations.slice(0, 6));
  const { resource } = await db.guarded(42);
  const page = readFileSync(new URL("../../docs/operations/backup-restore.md", import.meta.url), "utf8");
  const [load, loadOlder] = Array.from(page.matchAll(/```sh\n(pg_restore [^`]+)```/g), ([, text]) => text);
  const env = {
    ...serverEnvironment(),
    PATH: `${server.clients}:/usr/bin:/bin`,
    FENCELINE_DATABASE_URL: server.url("postgres", db.name),
  };
  const shell = (script: string) => exec("/bin/sh", ["-ec", `cd "$0"; ${script}`, server.folder], { env });
  const dump = 'pg_dump -Fc "$FENCELINE_DATABASE_URL" -f';
  const enter = async () =>
    stateOf((await db.as("worker")).query("select fenceline.enter($1, 42)", [resource]));
  await shell(`${dump} older.dump`);
  await migrate(db.open("postgres"));
  expect(await enter()).toBe("00000");
  await shell(`${dump} shop.dump; ${load}`);
  expect(await enter()).toBe("FNC07");
  await shell(`mv older.dump shop.dump; ${loadOlder}`);
  await server.restart();
  expect(await migrate(db.open("postgres"))).toEqual([7, 8]);
  expect(await enter()).toBe("FNC07");
});
