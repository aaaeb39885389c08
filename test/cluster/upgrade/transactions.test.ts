/** Fenced transactions beside the controller, the CLI and the CRDs of 0.3.0, which does not know them. */
import path from "node:path";
import { expect, test } from "vitest";
import { exec } from "../../harness/local-cluster/exec.ts";
import { fenceline } from "../../support/cli/process.ts";
import { heldBy } from "../../support/fenceline/caller.ts";
import { extractChart, rollBackChart, upgradeChart } from "../../support/fenceline/helm.ts";
import { killAll, startController, workerToken } from "../../support/fenceline/install.ts";
import { installRelease } from "../../support/fenceline/released.ts";
import { createApplication } from "../postgres/application.ts";
import { currentController, startWorld } from "../postgres/support.ts";

const release = "45b9972f";
const slowly = { timeout: 60_000, interval: 250 };

test("after a rollback to 0.3.0, a resource without tables grants nothing, repeats no token and disturbs no other", {
  timeout: 600_000,
}, async () => {
  await using world = await startWorld();
  const { cluster, server } = world;
  const installCharts = async () => {
    await upgradeChart(cluster, await extractChart(release, cluster.access.cache));
    await upgradeChart(cluster);
  };
  const [program] = await Promise.all([installRelease(release, cluster.access.cache), installCharts()]);
  const runReleased = async (args: string[], env = {}) => {
    const run = fenceline(args, env, [], program);
    return { code: await run.ended, stdout: run.stdout(), stderr: run.stderr() };
  };
  const stopControllers = () => killAll(cluster, world.controllers.splice(0));

  const app = await createApplication(world);
  const { namespace } = app;
  const [single, keyed, guarded, audited, added] = [
    `${namespace}/single`,
    `${namespace}/keyed`,
    `${namespace}/guarded`,
    `${namespace}/audited`,
    `${namespace}/added`,
  ] as const;
  await app.sql(`create table guarded (id int); create table audited (id int); create table added (id int);
    grant insert on guarded, audited, added to worker`);
  const transactionRoles = [app.role];
  const guard = (name: string) => ({ tables: [{ name }], roles: ["worker"] });
  const lease = { durationSeconds: 600 };
  await app.apply("single", { transactionRoles }, { lease });
  await app.apply("keyed", { transactionRoles }, { lease, keys: {} });
  await app.apply("guarded", guard("guarded"), { lease });
  await app.apply("audited", { transactionRoles, ...guard("audited"), enforcement: "Audit" }, { lease });
  const untilUpgraded = async () => {
    for (const resource of [single, keyed, audited]) await app.untilGuarantee(resource, "Transactional");
    await app.untilGuarantee(guarded, "Fenced");
  };
  await untilUpgraded();

  // The released client holds a Transactional resource, and the released CLI shows the others.
  const tokenFile = await workerToken(cluster, namespace, "worker");
  const { server: url, caFile } = currentController(world);
  const script = `import { connect, withHolding } from ${JSON.stringify(path.join(program, "../../src/client/index.ts"))};
    const client = connect(${JSON.stringify({ server: url, caFile, tokenFile })});
    console.log(await withHolding(client, "${single}", async ({ guarantee }) => guarantee));
    client.close();`;
  expect(await exec(process.execPath, ["--input-type=module", "--eval", script])).toBe("Advisory\n");
  const target = ["--kubeconfig", cluster.kubeconfig, "--context", cluster.context];
  const get = (resource: string) => runReleased(["get", resource, ...target]);
  expect(await Promise.all([guarded, audited, single].map(get))).toMatchObject([
    { code: 0, stdout: expect.stringContaining("Fenced") },
    { code: 0, stdout: expect.stringContaining("Advisory") },
    { code: 1, stderr: expect.stringContaining("cannot parse the response") },
  ]);

  let caller = await world.caller(namespace);
  /** Returns a superseded grant, and the one that is held. */
  const grantTwice = async (resource: `${string}/${string}`, request = {}) => {
    const acquire = async () => {
      const response = await caller.acquire(resource, { ...request, waitMs: 10_000 });
      expect(response).toMatchObject({ status: 200 });
      return heldBy(response);
    };
    const stale = await acquire();
    await caller.release(resource, stale);
    return { resource, request, stale, held: await acquire() };
  };
  const withoutTables = [await grantTwice(single), await grantTwice(keyed, { key: "a" })];
  const withTables = [await grantTwice(guarded), await grantTwice(audited)];
  const writeBoth = async ({ resource, stale, held }: Awaited<ReturnType<typeof grantTwice>>) => {
    const options = resource === guarded ? { role: "worker", table: "guarded" } : {};
    return [await app.write(resource, stale, options), await app.write(resource, held, options)];
  };
  const fenced = ["FNC01", "00000"];
  /** Releases the held grant, and checks the next two. */
  const transfer = async (last: Awaited<ReturnType<typeof grantTwice>>) => {
    expect(await caller.release(last.resource, last.held)).toMatchObject({ status: 200 });
    const next = await grantTwice(last.resource, last.request);
    expect(BigInt(next.stale.token)).toBeGreaterThan(BigInt(last.held.token));
    expect(await writeBoth(next)).toEqual(fenced);
    return next;
  };

  await stopControllers();
  await rollBackChart(cluster);
  world.controllers.push(await startController(cluster, { replica: "released", program }));
  caller = await world.caller(namespace);
  // The new resource makes 0.3.0 run its installer against the newer schema.
  await app.apply("added", guard("added"));
  await app.untilGuarantee(added, "Fenced");
  await expect.poll(async () => (await world.status(audited)).guarantee, slowly).toBe("Advisory");
  const underRelease = [];
  for (const grant of withTables) underRelease.push(await transfer(grant));
  await app.untilGuarantee(guarded, "Fenced");
  const env = { FENCELINE_DATABASE_URL: server.url("postgres", app.database) };
  expect(await runReleased(["guard", "install"], env)).toMatchObject({ code: 0 });
  expect(await runReleased(["guard", "verify", "--resource", guarded], env)).toMatchObject({ code: 0 });
  for (const grant of withoutTables) {
    const { resource, request, held } = grant;
    for (const { body } of [await caller.renew(resource, held), await caller.acquire(resource, request)])
      expect(body).toMatchObject({ code: "store_unavailable", detail: expect.stringContaining("tables") });
    expect(await writeBoth(grant)).toEqual(fenced);
  }
  // With both fields, 0.3.0 reports the guarantee of the tables alone.
  await app.apply("audited", { transactionRoles, ...guard("audited"), enforcement: "Enforce" }, { lease });
  await app.untilGuarantee(audited, "Fenced");

  await stopControllers();
  await upgradeChart(cluster);
  await world.startController();
  caller = await world.caller(namespace);
  await untilUpgraded();
  for (const grant of [...withoutTables, ...underRelease]) await transfer(grant);
});
