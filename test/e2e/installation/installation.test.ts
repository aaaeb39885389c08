/**
 * Disrupts the installation while twenty pods each hold a resource. No holder may lose a lease that outlasts the
 * disruption. The tests run sequentially because they share one installation.
 */
import { readFile } from "node:fs/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { systemNamespace } from "../../../src/api/names.ts";
import { wallTime } from "../../../src/core/time.ts";
import { systemClock } from "../../../src/runtime/clock.ts";
import { isMatchingPair, issueAuthority, splitBundle } from "../../../src/runtime/tls/x509.ts";
import { sharedNodes } from "../../harness/local-cluster/shared.ts";
import { configure, roll, scale } from "../../support/e2e/installation.ts";
import { sharedInstallation } from "../../support/e2e/shared-installation.ts";
import type { Shop } from "../../support/e2e/shop.ts";
import { isLongRun } from "../../support/long-run.ts";

const lab = sharedNodes();
const { openShop, openShops } = sharedInstallation(lab);
let holders: Shop[];
const slowly = { timeout: 120_000, interval: 250 };

beforeAll(async () => {
  holders = await openShops(isLongRun ? 20 : 2, { durationSeconds: 60, renewIntervalSeconds: 3 });
  await Promise.all(holders.map((shop) => shop.job(shop.name, { env: { PAUSE_MS: "1000" } })));
  for (const shop of holders) await shop.writes(shop.name);
});
afterAll(() => holders?.[0]?.kubectl("delete", "jobs", "--all", "--wait=false"));

/** Asserts that every holder still holds its lease and is writing under its original token. */
const expectNoLeaseLost = async () => {
  const before = await Promise.all(holders.map(async (shop) => (await shop.rows()).length));
  for (const [index, shop] of holders.entries()) {
    await expect.poll(async () => (await shop.states(shop.name)).at(-1), slowly).toBe("held");
    expect(await shop.states(shop.name)).not.toContain("lost");
    await expect.poll(async () => (await shop.rows()).length, slowly).toBeGreaterThan(before[index] ?? 0);
    expect(await shop.turns()).toMatchObject([{ job: shop.name, token: "1" }]);
  }
};

/** Asserts that a new Job can acquire a resource and complete. */
const expectNewJobCompletes = async () => {
  const shop = await openShop();
  await shop.job("another", { steps: 3 });
  await shop.completes("another");
  expect(await shop.turns()).toEqual([{ job: "another", token: "1", rows: 3 }]);
};

const secret = ["secret", "fenceline-tls", "-n", systemNamespace];
const certificates = async (): Promise<Record<string, string>> => {
  const { data } = JSON.parse(await lab.kubectl(["get", ...secret, "-o", "json"])) as {
    data: Record<string, string>;
  };
  return Object.fromEntries(
    Object.entries(data).map(([key, value]) => [key, Buffer.from(value, "base64").toString()]),
  );
};
const change = (stringData: Record<string, string>) =>
  lab.kubectl(["patch", ...secret, "-p", JSON.stringify({ stringData })]);

if (isLongRun)
  test("holders keep their leases when the TLS Secret is deleted", async () => {
    const before = await certificates();
    await lab.kubectl(["delete", ...secret]);
    await expect.poll(certificates, slowly).toEqual(before);
    await expectNoLeaseLost();
  });

test("holders keep their leases and tokens through a rolling restart and a CA rotation", async () => {
  // Short-lived certificates make the controller reconcile them three times a minute.
  await using short = await configure(lab, ({ certificate }) => {
    certificate.managed.servingSeconds = 400;
  });
  await expectNoLeaseLost();
  const before = await certificates();
  const days = (count: number) => wallTime(systemClock.wall() + BigInt(count) * 86_400_000_000n);
  // Simulate a next CA that was announced two days ago.
  const next = await issueAuthority("the next", { from: days(-2), until: days(300) });
  await change({ "next.crt": next.cert, "next.key": next.key });
  await expect.poll(async () => (await certificates())["authority.crt"], slowly).toBe(next.cert);
  expect(splitBundle((await certificates())["ca.crt"] ?? "")).toContain(before["authority.crt"]);
  // After this restart, new connections get a certificate signed by the new CA.
  await short.heal();
  await expectNoLeaseLost();
  await expectNewJobCompletes();
});

if (isLongRun)
  test("regenerates corrupted serving and CA keys without losing a lease", async () => {
    await change({ "tls.key": "no key at all", "authority.key": "no key at all" });
    await roll(lab);
    const { "tls.crt": cert = "", "tls.key": key = "" } = await certificates();
    expect(isMatchingPair({ cert, key })).toBe(true);
    await expectNoLeaseLost();
    await expectNewJobCompletes();
  });

/** Reads the number of writes rejected for a missing token from the controllers' metrics. */
const missingTokens = async () => {
  const pods = ["pods", "-n", systemNamespace, "-l=app.kubernetes.io/name=fenceline"];
  const addresses = await lab.kubectl(["get", ...pods, "-o=jsonpath={.items[*].status.podIP}"]);
  const counts = await Promise.all(
    addresses.split(" ").map(async (address) => {
      const text = await (await fetch(`http://${address}:9464/metrics`)).text();
      return Number(/^fenceline_missing_token_rejections_total\{.*\} (\d+)$/m.exec(text)?.[1] ?? 0);
    }),
  );
  return Math.max(...counts);
};

if (isLongRun)
  test("with no coordinator, rejects labelled pods but admits other pods and its own", async () => {
    const shop = await openShop();
    const failurePolicy = (value: string) =>
      lab.kubectl([
        "patch",
        "mutatingwebhookconfiguration",
        "inject.fenceline.dev",
        "--type=json",
        `--patch=${JSON.stringify([{ op: "replace", path: "/webhooks/0/failurePolicy", value }])}`,
      ]);
    const setPolicyAction = (action: string) =>
      lab.kubectl([
        "patch",
        "validatingadmissionpolicybinding",
        "pods.fenceline.dev",
        "--type=merge",
        `--patch=${JSON.stringify({ spec: { validationActions: [action] } })}`,
      ]);
    const rejection = (text: string) =>
      expect
        .poll(() => shop.kubectl("get", "events", "-o=jsonpath={.items[*].message}"), slowly)
        .toContain(text);
    await scale(lab, 0);
    try {
      await shop.job("first");
      await rejection('failed calling webhook "inject.fenceline.dev"');
      await shop.job("unlabelled", { labels: {}, steps: 1, spec: {} });
      // The pod runs, but the database rejects its writes because it has no token.
      await expect.poll(() => shop.log("unlabelled").catch(() => ""), slowly).toContain("FNC02");
      await failurePolicy("Ignore");
      await shop.job("ignored");
      await rejection("has no agent: the webhook inject.fenceline.dev is missing, is ignored");
      await setPolicyAction("Audit");
      await shop.job("unguarded");
      await expect.poll(() => shop.log("unguarded").catch(() => ""), slowly).toContain("FNC02");
      expect(await shop.rows()).toEqual([]);
    } finally {
      await failurePolicy("Fail");
      await setPolicyAction("Deny");
      await scale(lab, 2);
    }
    // The pods without a token keep retrying, and the restarted controller counts their rejections.
    await expect.poll(missingTokens, slowly).toBeGreaterThan(0);
    await shop.kubectl("delete", "jobs", "--all", "--wait=false");
    await expectNoLeaseLost();
    await expectNewJobCompletes();
  });

if (isLongRun)
  test("an API server outage transfers a shorter lease to a waiter and preserves longer leases", async () => {
    const shop = await openShop();
    await shop.job("old", { env: { ON_TERM: "late" }, spec: { terminationGracePeriodSeconds: 120 } });
    expect(await shop.writes("old")).toBe("1");
    await shop.job("new", { steps: 5 });
    await expect.poll(() => shop.container("new", "fenceline-gate"), slowly).toHaveProperty("state.running");
    const state = await (await shop.handle("old")).file("worker", `/var/run/fenceline/${shop.name}/state`);
    await using outage = await lab.apiserver.kill();
    await expect.poll(() => readFile(state, "utf8"), slowly).toBe("lost");
    // There has been no takeover, so the database still accepts the old token.
    const { length } = await shop.rows();
    await expect.poll(async () => (await shop.rows()).length, slowly).toBeGreaterThan(length);
    await outage.heal();
    await shop.completes("new");
    await expect.poll(() => shop.phase("old"), slowly).toBe("Failed");
    const turns = await shop.turns();
    expect(turns).toMatchObject([
      { job: "old", token: "1" },
      { job: "new", rows: 5 },
    ]);
    expect(BigInt(turns[1]?.token ?? "0")).toBeGreaterThan(1n);
    await expectNoLeaseLost();
  });
