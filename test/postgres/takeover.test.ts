/** A takeover from a stopped process, through `fenceline dev`, `fenceline exec` and a real server. */
import { writeFile } from "node:fs/promises";
import path from "node:path";
import { afterAll, expect, test } from "vitest";
import { fenceline, killAllRuns } from "../support/cli/process.ts";
import { makeHome, startDev } from "../support/postgres/dev.ts";
import { startDatabase } from "../support/postgres/file-database.ts";

const { server, db } = await startDatabase();
afterAll(killAllRuns);

/** Inserts each line of its input under its token, and prints the result. */
const worker = `
  import { createInterface } from "node:readline";
  import { Client } from "pg";
  for await (const line of createInterface({ input: process.stdin })) {
    const client = new Client(process.env.DATABASE_URL);
    await client.connect();
    const insert = client
      .query("begin")
      .then(() => client.query("select fenceline.enter('shop/orders', $1)", [process.env.FENCELINE_TOKEN]))
      .then(() => client.query("insert into orders (note) values ($1)", [line]))
      .then(() => client.query("commit"));
    console.log(line, await insert.then(() => "stored", (error) => error.message));
    await client.end();
  }`;

test("a waiter takes over an expired lease, and the previous holder's write is rejected", async () => {
  const HOME = await makeHome();
  const DATABASE_URL = server.url("postgres", db.name);
  const urlFile = path.join(HOME, "url");
  await writeFile(urlFile, DATABASE_URL);
  await db.admin.query("create table orders (id serial, note text)");
  await using _ = await startDev(HOME, ["--database-url-file", urlFile]);
  const start = () => {
    const command = [process.execPath, "--input-type=module", "--eval", worker];
    return fenceline(["exec", "--resource", "shop/orders", "--", ...command], { HOME, DATABASE_URL }, [
      "env",
    ]);
  };

  const first = start();
  first.child.stdin?.write("early\n");
  await first.waitForOutput("early stored");
  const second = start();
  await second.waitForOutput("waiting for");
  // This stops the renewals, while the worker keeps running.
  first.child.kill("SIGSTOP");
  second.child.stdin?.end("successor\n");
  expect(await second.ended).toBe(0);
  first.child.stdin?.write("late\n");
  await first.waitForOutput("late stale_fencing_token");
  first.child.kill("SIGCONT");
  expect(await first.ended).toBe(122);

  const { rows } = await db.admin.query("select note from orders order by id");
  expect(rows).toEqual([{ note: "early" }, { note: "successor" }]);
}, 120_000);
