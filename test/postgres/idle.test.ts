/** Resources without a holder or waiter. No periodic check occurs, so only a poll can notice a change. */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, inject, test } from "vitest";
import { checkConnections } from "../../src/cli/commands/doctor/connections.ts";
import { startTcpProxy } from "../harness/fault-proxy/tcp.ts";
import { startServer } from "../harness/postgres-servers/server.ts";
import { heldBy } from "../support/fenceline/caller.ts";
import { isLongRun } from "../support/long-run.ts";
import { eventually } from "../support/postgres/controller.ts";
import { startInstallation } from "../support/postgres/replicas.ts";
import { fencedDatabase, stateOf } from "../support/postgres/world.ts";

const slow = { timeout: 180_000 };

const startWorld = async () => {
  await using stack = new AsyncDisposableStack();
  const server = stack.use(await startServer(inject("postgres"), { settings: { max_connections: "100" } }));
  const db = stack.use(await fencedDatabase(server));
  const proxy = stack.use(await startTcpProxy({ target: { host: "127.0.0.1", port: server.port } }));
  const installation = stack.use(await startInstallation());
  const query = (text: string, database = db.name) =>
    server.admin(async (client) => (await client.query(text)).rows, database);
  const guard = (name: string, hasKeys = false, database = db.name) =>
    query(
      `create table ${name} (id int); alter table ${name} owner to owner;
      select fenceline.${hasKeys ? `guard_keys('${name}', 'shop/${name}', 'id')` : `guard('${name}', 'shop/${name}')`}`,
      database,
    );
  /** Gives the resource a database role of its own. */
  const declare = async (name: string, hasKeys = false, database = db.name) => {
    await query(`create role ${name} login in role fenceline_issuer`);
    const url = `postgres://${name}@127.0.0.1:${proxy.port}/${database}?sslmode=disable`;
    await installation.declare(name, url, hasKeys);
  };
  const owned = stack.move();
  return {
    ...installation,
    server,
    db,
    proxy,
    query,
    guard,
    declare,
    async add(...resource: Parameters<typeof declare>) {
      await guard(...resource);
      await declare(...resource);
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
};

test("idle resources with their own roles share four connections, and are not polled", slow, async () => {
  await using world = await startWorld();
  const resources = isLongRun ? 50 : 12;
  for (let index = 0; index < resources; index += 1) await world.add(`job${index}`, index % 2 === 0);
  const sampling = { peak: 0, isDone: false };
  const sample = async () => {
    while (!sampling.isDone) {
      const { rows } = await world.db.admin.query("select from pg_stat_activity where usename like 'job%'");
      sampling.peak = Math.max(sampling.peak, rows.length);
      await sleep(10);
    }
  };
  const sampled = sample();
  try {
    await world.startReplica("leader");
    await world.untilFenced();
    // Any poll would open a connection, or keep one open, within this time.
    const isQuiet = async () => {
      const before = world.proxy.accepted();
      await sleep(1_500);
      return world.proxy.accepted() === before && world.proxy.connections() === 0;
    };
    await expect.poll(isQuiet, eventually).toBe(true);
  } finally {
    sampling.isDone = true;
    await sampled;
  }
  expect(sampling.peak).toBeOneOf([1, 2, 3, 4]);

  // The fixture has one more controller role.
  const details: string[] = [];
  const check = (replicas: number) =>
    checkConnections(world.db.open("reader"), { replicas, resources }, (line) => details.push(line));
  expect(await check(2)).toMatchObject([
    {
      result: "warning",
      message: expect.stringContaining(`can open ${(resources + 1) * 2 * 4 + 3} connections`),
    },
  ]);
  for (let index = 0; index < resources; index += 1) await world.query(`alter role job${index} nologin`);
  expect(await check(2)).toEqual([]);
  expect(details).toEqual([expect.stringContaining("can open 11 connections")]);
});

test("a request to a replica that is not the leader reopens an idle resource", slow, async () => {
  await using world = await startWorld();
  const locks = [
    { resource: "shop/orders", request: {}, enter: "enter('shop/orders', " },
    { resource: "shop/accounts", request: { key: "1" }, enter: "enter_key('shop/accounts', '1', " },
  ];
  await world.add("orders");
  await world.add("accounts", true);
  await world.add("reports");
  const first = await world.startReplica("first");
  await world.untilFenced();
  const stale: string[] = [];
  for (const { resource, request } of locks) {
    const held = heldBy(await first.acquire(resource, request));
    await first.release(resource, held);
    stale.push(held.token);
  }
  const enterStale = () =>
    Promise.all(locks.map(({ enter }, at) => stateOf(world.query(`select fenceline.${enter}${stale[at]})`))));

  // A new leader has not seen the grants. It checks each resource once, and then closes its connections.
  await first.stop();
  const accepted = world.proxy.accepted();
  await world.startReplica("leader");
  await expect.poll(() => world.proxy.accepted(), eventually).toBeGreaterThanOrEqual(accepted + 3);
  const follower = await world.startReplica("follower");
  await expect.poll(() => world.proxy.connections(), eventually).toBe(0);
  await world.server.restart();
  expect(await enterStale()).toEqual(["FNC07", "FNC07"]);

  for (const { resource, request } of locks) {
    const attempt = randomUUID();
    const acquire = () => follower.acquire(resource, { ...request, attempt });
    expect(await acquire()).toMatchObject({ body: { code: "boundary_closed" } });
    await expect.poll(acquire, eventually).toMatchObject({ status: 200, body: { guarantee: "Fenced" } });
  }
  expect(await enterStale()).toEqual(["FNC01", "FNC01"]);

  // This request reads the ledger without a lease.
  const task = "/v1/namespaces/shop/tasks/report";
  expect(await follower.post(`${task}/open`, { resource: "reports" })).toMatchObject({ status: 200 });
  const end = async () =>
    JSON.stringify(
      (await follower.post(`${task}/end`, { attempt: randomUUID(), token: "1", outcome: "Failed" })).body,
    );
  expect(await end()).toContain("another server");
  await expect.poll(end, eventually).not.toContain("another server");
});

test("polls a resource before its guard is installed, and after a release", slow, async () => {
  await using world = await startWorld();
  await world.declare("orders");
  const leader = await world.startReplica("leader");
  const readStatus = async () => JSON.stringify(await world.listStatuses());
  await expect.poll(readStatus, eventually).toContain("BoundaryNotInstalled");
  await world.guard("orders");
  await world.untilFenced();

  const accepted = world.proxy.accepted();
  for (let grant = 0; grant < 30; grant += 1)
    await leader.release("shop/orders", heldBy(await leader.acquire("shop/orders")));
  expect(world.proxy.accepted() - accepted).toBeLessThan(10);
  expect(await stateOf(world.query("select fenceline.enter('shop/orders', 1)"))).toBe("FNC01");
  await expect.poll(readStatus, eventually).toContain("refusedStaleTime");
});
