/** Runs Prometheus against a controller to check that every alert fires and every dashboard panel has data. */
import { readFile } from "node:fs/promises";
import path from "node:path";
import { Pool } from "pg";
import { afterAll, beforeAll, expect, test } from "vitest";
import { runEffect } from "../../src/client/effect.ts";
import type { AlertName } from "../../src/manifests/alerts.ts";
import { collectOnFailure } from "../harness/local-cluster/shared.ts";
import { heldBy } from "../support/fenceline/caller.ts";
import { type Controller, coordinatorCertificate, startController } from "../support/fenceline/install.ts";
import { startScripted } from "../support/gateway/scripted.ts";
import { startUpstream } from "../support/gateway/upstream.ts";
import { type Prometheus, startPrometheus } from "../support/prometheus.ts";
import { type Guarded, currentController, startWorld, type World } from "./postgres/support.ts";

const chart = path.join(import.meta.dirname, "../../charts/fenceline");

let world: World;
collectOnFailure(() => world.cluster);
let prometheus: Prometheus;
const others: Controller[] = [];

beforeAll(async () => {
  [world, prometheus] = await Promise.all([startWorld(), startPrometheus()]);
});
afterAll(async () => {
  await prometheus?.[Symbol.asyncDispose]();
  await Promise.all(others.map((each) => each.kill()));
  await world?.[Symbol.asyncDispose]();
});

const soon = { timeout: 30_000, interval: 500 };
const targets = () => [currentController(world), ...others].map(({ ops }) => new URL(ops).host);

test("fires FencelineMetricsMissing until metrics are scraped", async () => {
  await expect.poll(() => prometheus.firing(), soon).toEqual(["FencelineMetricsMissing"]);
  await world.guarded();
  await prometheus.read(targets());
  await expect.poll(() => prometheus.firing(), soon).toEqual([]);
});

test("the controller reports its leadership and its work queues", async () => {
  expect(await prometheus.query("fenceline_leader == 1")).toHaveLength(1);
  const queues = (await prometheus.query("fenceline_workqueue_depth")).map(({ metric }) => metric["queue"]);
  expect(queues).toEqual(expect.arrayContaining(["events", "fencedresources", "fencedtasks", "pods"]));
});

test("alerts when a waiter is stuck on a free resource without any failed request", async () => {
  const guarded = await world.guarded();
  const { resource, namespace } = guarded;
  const stuck = await startController(world.cluster, { replica: "stuck" });
  others.push(stuck);
  const holder = await world.caller(namespace);
  const held = heldBy(await holder.acquire(resource));
  const waiter = await world.caller(namespace, "waiter", stuck);
  const next = waiter.acquire(resource, { waitMs: 30_000 });
  await expect.poll(async () => (await world.status(resource)).waiters, soon).toBe(1);
  stuck.child.kill("SIGSTOP");
  await holder.release(resource, held);
  await expect.poll(() => prometheus.firing(), soon).toEqual(["FencelineNobodyGranted"]);
  stuck.child.kill("SIGCONT");
  expect(await next).toMatchObject({ status: 200 });
  await expect.poll(() => prometheus.firing(), soon).toEqual([]);
});

/** Triggers each alert. */
const causes: Record<Exclude<AlertName, "FencelineMetricsMissing">, () => Promise<void>> = {
  async FencelineNobodyGranted() {
    const { resource, namespace } = await world.guarded();
    await world.cluster.kubectl([
      "patch",
      "fr/orders",
      "-n",
      namespace,
      "--type=merge",
      "-p",
      '{"spec":{"suspend":true}}',
    ]);
    const caller = await world.caller(namespace);
    await expect.poll(async () => (await caller.acquire(resource)).body["code"], soon).toBe("not_ready");
  },
  async FencelineCallerMisconfigured() {
    const { namespace } = await world.guarded();
    const caller = await world.caller(namespace);
    // A new series has a rate only once it has increased between two scrapes.
    const failing = async () => {
      await caller.acquire(`${namespace}/misspelled`);
      await caller.acquire("kube-system/orders");
      const series = await prometheus.query(`ALERTS{caller_namespace="${namespace}"}`);
      return new Set(series.map(({ metric }) => metric["outcome"]));
    };
    await expect.poll(failing, soon).toEqual(new Set(["forbidden", "unknown_resource"]));
  },
  async FencelineTaskStalled() {
    const { namespace } = await world.guarded();
    // The API server rejects a Job without containers.
    await world.cluster.apply({
      apiVersion: "fenceline.dev/v1alpha1",
      kind: "FencedTask",
      metadata: { namespace, name: "import" },
      spec: { resource: "orders", jobTemplate: {} },
    });
  },
  async FencelineGuaranteeLost() {
    await world.declare(await world.table());
  },
  async FencelineNeedsReconciliation() {
    const guarded = await world.guarded();
    const token = await transferOwnership(guarded);
    const pool = new Pool({
      host: "127.0.0.1",
      port: world.server.port,
      database: world.db.name,
      user: "worker",
    });
    const cut = () => Promise.reject(new Error("socket hang up"));
    await expect(
      runEffect(pool, { resource: guarded.resource, token }, { name: "charge", id: "1" }, cut),
    ).rejects.toMatchObject({ code: "effect_unknown" });
    await pool.end();
    // Activity at the boundary triggers the controller's next check.
    await world.write(guarded, "1", "late");
  },
  async FencelineTokenNotPresented() {
    const { resource, namespace } = await world.guarded();
    const caller = await world.caller(namespace);
    for (let run = 0; run < 3; run += 1)
      await caller.release(resource, heldBy(await caller.acquire(resource)));
  },
  async FencelineRefusalsRise() {
    const guarded = await world.guarded();
    await transferOwnership(guarded);
    for (let write = 0; write < 12; write += 1) expect(await world.write(guarded, "1", "late")).toBe("FNC01");
  },
  async FencelineBoundaryClosed() {
    const { resource, namespace } = await world.guarded();
    // Prevent the controller from reopening the boundary.
    await world.sql("revoke execute on function fenceline.reopen from fenceline_issuer");
    await world.sql("update fenceline.mark set home = 'another server' where resource = $1", [resource]);
    // An idle resource is not polled.
    await (await world.caller(namespace)).acquire(resource);
  },
  async FencelineCertificateExpires() {
    others.push(
      await startController(world.cluster, { replica: "late", certificate: coordinatorCertificate(6) }),
    );
    await prometheus.read(targets());
  },
  async FencelineKeyChanged() {
    const { post, gateway } = await startScripted("none");
    await using ops = await startUpstream();
    const { registry } = gateway.metrics;
    ops.answer = (_, response) =>
      void registry
        .metrics()
        .then((text) => response.writeHead(200, { "content-type": registry.contentType }).end(text));
    await prometheus.read([...targets(), new URL(ops.url).host]);
    const count = (value: number) => prometheus.query(`fenceline_effect_key_changes_total == ${value}`);
    await expect.poll(() => count(0), soon).toHaveLength(1);
    await post("/charges");
    gateway.state.mark = 43n;
    await post("/charges", { "fencing-token": "43", "idempotency-key": "generated" });
    await expect.poll(() => count(1), soon).toHaveLength(1);
  },
  // Last, because this alert ends by itself.
  async FencelineRenewalsBehind() {
    const namespace = await world.cluster.namespace("shop");
    await world.cluster.apply({
      apiVersion: "fenceline.dev/v1alpha1",
      kind: "FencedResource",
      metadata: { namespace, name: "keys" },
      spec: { keys: {}, lease: { durationSeconds: 9 } },
    });
    const resource = `${namespace}/keys` as const;
    await world.ready(resource);
    const caller = await world.caller(namespace);
    const held = await Promise.all(
      Array.from({ length: 40 }, async (_, key) => heldBy(await caller.acquire(resource, { key: `${key}` }))),
    );
    const renewAll = async () => {
      await Promise.all(held.map((each) => caller.renew(resource, each)));
      return prometheus.firing();
    };
    // The interval makes every renewal late.
    await expect.poll(renewAll, { timeout: 60_000, interval: 4_500 }).toContain("FencelineRenewalsBehind");
    await Promise.all(held.map((each) => caller.release(resource, each)));
  },
};

/** Transfers the lease to a waiter, renews it and returns the new token. */
const transferOwnership = async ({ resource, namespace }: Guarded): Promise<bigint> => {
  const caller = await world.caller(namespace);
  const first = await caller.acquire(resource);
  const next = caller.acquire(resource, { waitMs: 10_000 });
  await caller.release(resource, heldBy(first));
  const held = heldBy(await next);
  await caller.renew(resource, held);
  expect(await caller.renew(resource, heldBy(first))).toMatchObject({ status: 409 });
  return BigInt(held.token);
};

test("fires every remaining alert on its cause", async () => {
  const fired: string[] = [];
  for (const [name, cause] of Object.entries(causes)) {
    await cause();
    fired.push(name);
    await expect.poll(() => prometheus.firing(), soon).toEqual(fired.toSorted());
  }
}, 240_000);

test("every dashboard query returns a value", async () => {
  const { panels } = JSON.parse(await readFile(path.join(chart, "dashboard.json"), "utf8"));
  for (const { title, targets } of panels)
    for (const { expr } of targets) {
      const series = await prometheus.query(
        expr.replaceAll("$__rate_interval", "5m").replaceAll(/\$(cluster|namespace)/g, ""),
      );
      const values = series.map(({ value }) => Number(value[1]));
      expect(values.filter(Number.isFinite), `${title}: ${expr}`).not.toEqual([]);
    }
});
