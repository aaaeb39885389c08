/** A Django application with one owner role uses fenced transactions under `fenceline dev`. */
import { readFile } from "node:fs/promises";
import path from "node:path";
import { expect, test } from "vitest";
import { freePorts } from "../../harness/local-cluster/ports.ts";
import { fenceline } from "../../support/cli/process.ts";
import { connectBank, manage, slowly, useAdminPages } from "../../support/django-bank.ts";
import { makeHome, startDev } from "../../support/postgres/dev.ts";

test("superseded Django jobs commit nothing, while the admin pages and migrations work unchanged", {
  timeout: 180_000,
}, async () => {
  const home = await makeHome();
  await using dev = await startDev(home, ["--postgres", "--transactions", "--lease", "600"]);
  const cli = async (...args: string[]) => {
    const run = fenceline(args, { HOME: home });
    expect([await run.ended, run.stderr()]).toEqual([0, expect.any(String)]);
    return run.stdout();
  };
  const env = {
    DATABASE_URL: (await dev.readUrl()).trim(),
    FENCELINE_LOCKS_URL: (await readFile(path.join(home, ".fenceline/dev/locks-url"), "utf8")).trim(),
  };
  await manage(env, "migrate", "bank", "0001").succeeded();
  // The first lock sets the resource up.
  await cli("exec", "--resource", "bank/accounts", "--key", "1", "--", "true");
  expect(await manage(env, "migrate").succeeded()).toContain("bank.0002_change... OK");
  await manage(env, "createsuperuser", "--noinput").succeeded();

  await using bank = await connectBank(env.DATABASE_URL);
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  await using web = manage({ ...env, PYTHONUNBUFFERED: "1" }, "runserver", "--noreload", address);
  await web.waitFor(/Quit the server/);
  await useAdminPages(`http://${address}`, bank);

  await bank.pauseJobs();
  await using inTransaction = manage(env, "close_month", "1", "stale", "--pause=during");
  await using beforeTransaction = manage(env, "close_month", "2", "stale", "--pause=before");
  await expect.poll(bank.countPausedJobs, slowly).toBe(2);
  for (const key of ["1", "2"]) {
    for (const fault of ["pause", "expire"]) await cli("dev", fault, "bank/accounts", "--key", key);
    expect(await manage(env, "close_month", key, `new${key}`).succeeded()).toBe("committed\n");
  }
  await bank.resumeJobs();

  expect(await inTransaction.succeeded()).toMatch(/^lost: terminating connection/);
  expect(await beforeTransaction.succeeded()).toMatch(/^lost: stale_fencing_token/);
  expect(await bank.listStatements()).toEqual([
    "/summary of new1/",
    "/summary of new2/",
    "alice/new1/new1",
    "bob/new2/new2",
  ]);
  expect(await cli("get", "bank/accounts")).toContain("Transactional");
});
