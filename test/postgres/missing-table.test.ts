import { readFile, writeFile } from "node:fs/promises";
import path from "node:path";
import { afterAll, expect, test } from "vitest";
import { acquire, connect } from "../../src/client/holding.ts";
import { findDev } from "../../src/holder/dev-discovery.ts";
import { fenceline, killAllRuns } from "../support/cli/process.ts";
import { callLocks } from "../support/lock-caller.ts";
import { makeHome, startDev } from "../support/postgres/dev.ts";
import { startDatabase } from "../support/postgres/file-database.ts";

const { server, db } = await startDatabase();
afterAll(killAllRuns);

const cause = String.raw`\[FL018\] table "public"\."ordres" does not exist in \S+: create it, or correct its name; to guard no table, use fenced transactions: set transactionRoles in the spec, or run fenceline dev --transactions \(boundary: [^)]+\)`;

test("every caller learns about a mistyped table once, and gets its lock when the table exists", async () => {
  const HOME = await makeHome();
  const urlFile = path.join(HOME, "url");
  await writeFile(urlFile, server.url("postgres", db.name));
  await using _ = await startDev(HOME, ["--database-url-file", urlFile]);
  const dev = findDev({ HOME });
  const url = await readFile(dev?.locksUrlFile ?? "", "utf8");
  const client = connect(dev);

  const run = fenceline(["exec", "--resource", "shop/ordres", "--", "true"], { HOME });
  const troubles: string[] = [];
  const library = acquire(client, "shop/ordres", { onTrouble: (why) => troubles.push(why) });
  const locks = [{ resource: "shop/ordres" }];
  const headers = { "fenceline-client": "worker", "fenceline-progress": "true" };
  const [patient, released] = [callLocks(url, { locks }, headers), callLocks(url, { locks })];
  const impatient = callLocks(url, { locks, waitSeconds: 0 }, headers);
  const waiting = {
    state: "waiting",
    resource: "shop/ordres",
    message: expect.stringMatching(`^shop/ordres is not granted yet, retrying: ${cause}$`),
  };
  await impatient.last;
  expect(impatient.lines).toEqual([
    waiting,
    expect.objectContaining({ code: "not_ready", detail: expect.stringMatching(cause) }),
  ]);
  await expect.poll(run.stderr, { timeout: 60_000 }).toContain("does not exist");

  await db.admin.query("create table ordres (id int)");
  await Promise.all([
    library.then((holding) => holding.release()),
    ...[patient, released].map(async (call) => {
      await expect.poll(() => call.lines.at(-1)?.["state"], { timeout: 60_000 }).toBe("held");
      call.disconnect();
    }),
  ]);
  client.close();
  expect(await run.ended).toBe(0);
  expect(run.stderr().match(/^.*does not exist.*$/gm)).toEqual([
    expect.stringMatching(`^fenceline: shop/ordres: ${cause}; retrying$`),
  ]);
  expect(troubles.filter((why) => why.includes("does not exist"))).toEqual([expect.stringMatching(cause)]);
  expect(patient.lines[0]).toEqual(waiting);
  // A client that did not ask for progress takes the first line for the grant.
  expect(released.lines[0]).toMatchObject({ state: "held" });
}, 120_000);
