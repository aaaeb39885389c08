import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { collectOnFailure } from "../../harness/local-cluster/shared.ts";
import { startTcpProxy } from "../../harness/fault-proxy/tcp.ts";
import { borrowInstalled } from "../../support/fenceline/borrow.ts";
import { heldBy } from "../../support/fenceline/caller.ts";
import { stateOf } from "../../support/postgres/world.ts";
import { startPrometheus } from "../../support/prometheus.ts";
import { createApplication } from "./application.ts";
import { currentController, startWorld, type World } from "./support.ts";

let world: World;
collectOnFailure(() => world.cluster);

beforeAll(async () => {
  world = await startWorld(borrowInstalled);
});
afterAll(async () => {
  await world?.[Symbol.asyncDispose]();
});

const soon = { timeout: 20_000, interval: 200 };
const stale = 'fenceline_stale_rejections_total{boundary="PostgreSQL"}';
const missing = 'fenceline_missing_token_rejections_total{boundary="PostgreSQL"}';

describe("a resource behind PostgreSQL", () => {
  it("becomes Fenced after verification and rejects the old holder from the next grant", async () => {
    const guarded = await world.guarded();
    const { resource, namespace } = guarded;
    await expect.poll(() => world.status(resource), soon).toMatchObject({ guarantee: "Fenced" });
    const caller = await world.caller(namespace);
    const a = await caller.acquire(resource, { label: "alice" });
    expect(a).toMatchObject({ status: 200, body: { token: "1", guarantee: "Fenced", advanced: true } });
    expect(await world.write(guarded, "1", "alice")).toBe("00000");
    expect(await world.write(guarded, undefined, "nobody")).toBe("FNC02");
    const before = await world.metric(currentController(world), stale);
    await caller.release(resource, heldBy(a));
    const b = await caller.acquire(resource, { label: "bob", waitMs: 10_000 });
    expect(b).toMatchObject({ status: 200, body: { token: "2", advanced: true } });
    // The old token is rejected even before the new holder's first write.
    expect(await world.write(guarded, "1", "alice again")).toBe("FNC01");
    expect(await world.write(guarded, "2", "bob")).toBe("00000");
    expect(await world.write(guarded, "3", "nobody's")).toBe("FNC04");
    expect(await world.value(guarded)).toBe("bob");
    await expect
      .poll(() => world.events(resource), soon)
      .toContainEqual(expect.stringMatching(/^StaleWriteRejected: .*1 write with a stale token/));
    expect(await world.metric(currentController(world), stale)).toBe(before + 1);
    expect(await world.metric(currentController(world), missing)).toBeGreaterThan(0);
    const time = expect.stringMatching(/^\d{4}-.*Z$/);
    await expect
      .poll(async () => (await world.status(resource)).boundary, soon)
      .toEqual({
        grantedMark: "2",
        verifiedTime: time,
        refusedStaleTime: time,
        evidence: expect.objectContaining({ notPresented: 0 }),
      });
  });

  it("rejects the write and renewal of a paused holder that resumes after a takeover", async () => {
    const guarded = await world.guarded({ durationSeconds: 3 });
    const { resource, namespace } = guarded;
    const caller = await world.caller(namespace);
    const a = await caller.acquire(resource, { label: "alice" });
    expect(a.body["token"]).toBe("1");
    // Alice stops renewing, as if paused just after checking her lease.
    const b = await caller.acquire(resource, { label: "bob", waitMs: 20_000 });
    expect(b.body["token"]).toBe("2");
    expect(await world.write(guarded, "2", "bob")).toBe("00000");
    expect(await world.write(guarded, "1", "alice")).toBe("FNC01");
    expect(await caller.renew(resource, heldBy(a))).toMatchObject({
      status: 409,
      body: { code: "lost", reason: "superseded" },
    });
    expect(await caller.renew(resource, heldBy(b))).toMatchObject({ status: 200 });
    expect(await world.value(guarded)).toBe("bob");
    for (const reason of ["LeaseExpired", "OwnershipTransferred", "StaleWriteRejected"])
      await expect
        .poll(() => world.events(resource), soon)
        .toContainEqual(expect.stringContaining(`${reason}: `));
  });

  it("rejects a delayed write that arrives after the next holder's write", async () => {
    const guarded = await world.guarded();
    const { resource, namespace, table } = guarded;
    const caller = await world.caller(namespace);
    const a = await caller.acquire(resource);
    await using proxy = await startTcpProxy({ target: { host: "127.0.0.1", port: world.server.port } });
    const alice = await world.db.as("worker", proxy.port);
    using hole = proxy.halfOpen("up");
    const late = stateOf(
      alice.query(`update ${table} set v = 'alice' where (select fenceline.enter($1, $2))`, [resource, "1"]),
    );
    await caller.release(resource, heldBy(a));
    expect((await caller.acquire(resource, { waitMs: 10_000 })).body["token"]).toBe("2");
    expect(await world.write(guarded, "2", "bob")).toBe("00000");
    hole.heal();
    expect(await late).toBe("FNC01");
    expect(await world.value(guarded)).toBe("bob");
  });

  it("terminates the session of a holder paused inside a transaction", async () => {
    const guarded = await world.guarded();
    const { resource, namespace, table } = guarded;
    const caller = await world.caller(namespace);
    const a = await caller.acquire(resource);
    const alice = await world.db.as("worker");
    await alice.query("begin");
    await alice.query("select fenceline.enter($1, 1)", [resource]);
    await alice.query(`update ${table} set v = 'alice'`);
    const before = await world.metric(currentController(world), "fenceline_evictions_total");
    await caller.release(resource, heldBy(a));
    const b = await caller.acquire(resource, { waitMs: 10_000 });
    expect(b).toMatchObject({ status: 200, body: { token: "2", advanced: true } });
    expect(await world.write(guarded, "2", "bob")).toBe("00000");
    await expect(alice.query("commit")).rejects.toThrow(/terminat|not queryable|connection/i);
    expect(await world.value(guarded)).toBe("bob");
    expect(await world.metric(currentController(world), "fenceline_evictions_total")).toBe(before + 1);
  });

  it("accepts all ten concurrent writes under one token in Hold mode, and one in Once mode", async () => {
    const [hold, once] = [await world.guarded(), await world.guarded({ mode: "Once" })];
    const results = async (guarded: typeof hold) => {
      const caller = await world.caller(guarded.namespace);
      const { token } = (await caller.acquire(guarded.resource)).body;
      const writes = Array.from({ length: 10 }, (_, index) =>
        world.write(guarded, String(token), `${index}`),
      );
      return (await Promise.all(writes)).toSorted();
    };
    expect(await results(hold)).toEqual(Array.from({ length: 10 }, () => "00000"));
    expect(await results(once)).toEqual(["00000", ...Array.from({ length: 9 }, () => "FNC08")]);
  });

  it("raises the sequence when the high-water mark exceeds every issued token", async () => {
    const guarded = await world.guarded();
    const { resource, namespace } = guarded;
    const caller = await world.caller(namespace);
    await caller.release(resource, heldBy(await caller.acquire(resource)));
    const [{ issuer }] = (
      await world.db.admin.query<{ issuer: string }>(
        "select issuer from fenceline.mark where resource = $1",
        [resource],
      )
    ).rows as [{ issuer: string }];
    await world.db.admin.query("select fenceline.advance($1, 4242, 'user:gone/1', $2)", [resource, issuer]);
    const next = await caller.acquire(resource, { waitMs: 10_000 });
    expect(next.status).toBe(200);
    expect(Number(next.body["token"])).toBeGreaterThan(4242);
    expect(await world.write(guarded, String(next.body["token"]), "next")).toBe("00000");
  });

  it("a rise in rejected writes fires a Prometheus alert", async () => {
    await using prometheus = await startPrometheus();
    await prometheus.read([new URL(currentController(world).ops).host]);
    const guarded = await world.guarded();
    const { resource, namespace } = guarded;
    const caller = await world.caller(namespace);
    await caller.release(resource, heldBy(await caller.acquire(resource)));
    await caller.acquire(resource, { waitMs: 10_000 });
    await expect.poll(() => prometheus.query("fenceline_stale_rejections_total"), soon).not.toEqual([]);
    expect(await prometheus.firing()).not.toContain("FencelineRefusalsRise");
    for (let write = 0; write < 12; write += 1) expect(await world.write(guarded, "1", "late")).toBe("FNC01");
    await expect.poll(() => prometheus.firing(), soon).toContain("FencelineRefusalsRise");
  });
});

describe("a resource with fenced transactions", { timeout: 120_000 }, () => {
  it("is Transactional without tables, becomes Fenced under the same holder, and reports the downgrade", async () => {
    const app = await createApplication(world);
    const resource = `${app.namespace}/orders` as const;
    const transactionRoles = [app.role];
    const lease = { durationSeconds: 600, outageToleranceSeconds: 300 };
    const apply = (postgresql: object) => app.apply("orders", postgresql, { lease });
    const listChanges = async () =>
      (await world.events(resource)).filter((note) => note.startsWith("GuaranteeChanged: the guarantee is"));

    await apply({ transactionRoles });
    await app.untilGuarantee(resource, "Transactional");
    expect(await app.countTriggers()).toEqual({ triggers: 0, eventTriggers: 0 });
    const caller = await world.caller(app.namespace);
    const old = heldBy(await caller.acquire(resource));
    expect(await app.write(resource, old)).toBe("00000");
    await caller.release(resource, old);
    const granted = await caller.acquire(resource, { waitMs: 10_000 });
    expect(granted.body).toMatchObject({ guarantee: "Transactional", advanced: true });
    expect(granted.body).not.toHaveProperty("outageToleranceMs");
    const held = heldBy(granted);
    const writeEach = async (role?: string) => ({
      held: await app.write(resource, held, { role }),
      stale: await app.write(resource, old, { role }),
      missing: await app.write(resource, undefined, { role }),
    });
    const transactional = { held: "00000", stale: "FNC01", missing: "00000" };
    expect(await writeEach()).toEqual(transactional);
    await expect
      .poll(async () => (await world.status(resource)).boundary?.evidence?.presented, soon)
      .toBeGreaterThan(0);
    await expect.poll(listChanges, soon).toContainEqual(expect.stringContaining("is Transactional"));
    const earlier = await listChanges();

    await app.sql("grant insert on orders to worker; grant usage on orders_id_seq to worker");
    const tables = { tables: [{ name: "orders" }], roles: ["worker"] };
    await apply({ transactionRoles, ...tables, enforcement: "Audit" });
    await app.untilGuarantee(resource, "Transactional");
    expect((await app.countTriggers()).triggers).toBeGreaterThan(0);
    expect(await writeEach()).toEqual(transactional);
    expect(await writeEach("worker")).toEqual(transactional);
    expect((await caller.renew(resource, held)).body).not.toHaveProperty("outageToleranceMs");

    await apply(tables);
    await app.untilGuarantee(resource, "Fenced");
    expect(await writeEach("worker")).toEqual({ ...transactional, missing: "FNC02" });
    expect(await app.write(resource, held)).toBe("42501");
    expect((await caller.renew(resource, held)).body).toMatchObject({ outageToleranceMs: 300_000 });

    // The next event would replace this one if it were still unwritten.
    await expect.poll(listChanges, soon).toContainEqual(expect.stringContaining("is Fenced"));

    await expect(apply({})).rejects.toThrow("list the tables to guard, or set transactionRoles");
    await apply({ transactionRoles });
    await app.untilGuarantee(resource, "Transactional");
    expect(await writeEach()).toEqual(transactional);
    const renewed = await caller.renew(resource, held);
    expect(renewed.status).toBe(200);
    expect(renewed.body).not.toHaveProperty("outageToleranceMs");
    await expect
      .poll(async () => (await listChanges()).filter((note) => !earlier.includes(note)).toSorted(), soon)
      .toEqual([
        expect.stringContaining("the guarantee is Fenced"),
        expect.stringContaining("the guarantee is Transactional, down from Fenced"),
      ]);
  });
});
