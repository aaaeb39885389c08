/**
 * Injects faults into task attempts in real pods and checks the first and last writer, their tokens, the charges at an
 * external bank and the final state. Each step is a row that must be written once across all attempts.
 */
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { afterAll, beforeAll, describe, type ExpectStatic, test } from "vitest";
import { sandboxAddress } from "../../harness/local-cluster/node.ts";
import { sharedNodes } from "../../harness/local-cluster/shared.ts";
import { sharedInstallation } from "../../support/e2e/shared-installation.ts";
import type { Shop } from "../../support/e2e/shop.ts";
import { cutFromCoordinator } from "../../support/e2e/slow-holder.ts";
import { isLongRun } from "../../support/long-run.ts";

const lab = sharedNodes();
const { openShop } = sharedInstallation(lab);
const slowly = { timeout: 120_000, interval: 250 };
/** Long enough for a busy machine to keep the lease while three containers start. */
const lease = { durationSeconds: 15, renewIntervalSeconds: 3 };
const steps = 40;

/** Requests received by the bank, by path (one per task). The bank ignores idempotency keys, so duplicates are counted. */
const charges = new Map<string, number>();
const bank = createServer(({ url = "" }, response) => {
  charges.set(url, (charges.get(url) ?? 0) + 1);
  response.writeHead(201).end();
});
beforeAll(() => new Promise<void>((resolve) => void bank.listen(0, sandboxAddress, resolve)));
afterAll(() => void bank.close());

/** Environment variable with the bank URL for this shop's task. */
const bankEnv = ({ resource }: Shop) => ({
  BANK: `http://${sandboxAddress}:${(bank.address() as AddressInfo).port}/${resource}`,
});

const takeover = { writers: ["import-1", "import-2"], token: "higher" };

/** Waits for the task to succeed, checks its writers, rows and charges, and returns the attempts' outcomes. */
const end = async (expect: ExpectStatic, shop: Shop, expected: object = takeover): Promise<string[]> => {
  await expect.poll(async () => (await shop.taskStatus("import"))?.state, slowly).toBe("Succeeded");
  const status = await shop.taskStatus("import");
  const turns = await shop.turns();
  const [before, after] = [turns[0], turns.at(-1)];
  const rows = await shop.rows();
  const token = before?.token === after?.token ? "same" : "higher";
  expect({ writers: [before?.job, after?.job], token }).toMatchObject(expected);
  expect(charges.get(`/${shop.resource}`)).toBe(1);
  expect(rows.map(({ step }) => step)).toEqual(Array.from({ length: steps }, (_, index) => index + 1));
  expect(status).toMatchObject({ attemptId: after?.job, generation: after?.token });
  return (status?.attempts ?? []).map(
    ({ attemptId, outcome, reason }) => `${attemptId} ${outcome} ${reason}`,
  );
};

/** Starts a task and waits until its first attempt has written a row. */
const startTask = async ({ env, ...pod }: Parameters<Shop["task"]>[2] = {}): Promise<Shop> => {
  const shop = await openShop(lease);
  await shop.task("import", steps, { ...pod, env: { ...bankEnv(shop), ...env } });
  await shop.writes("import-1");
  return shop;
};

const report = { annotations: { "fenceline.dev/on-loss": "Report" } };
const done = "import-2 Succeeded Completed";

describe.concurrent("a task has one current attempt and commits each step once", () => {
  if (isLongRun)
    test("the worker is killed", async ({ expect }) => {
      const shop = await startTask();
      await (await shop.handle("import-1")).kill("worker");
      expect(await end(expect, shop)).toEqual(["import-1 Failed ExitCode", done]);
    });

  if (isLongRun)
    test("the worker cannot reach the coordinator and keeps running", async ({ expect }) => {
      // The work takes longer than the lease duration.
      const shop = await startTask({ env: { PAUSE_MS: "700" } });
      await using _ = await cutFromCoordinator(lab, await shop.handle("import-1"));
      expect(await end(expect, shop)).toEqual([expect.stringMatching(/^import-1 Moved Lease/), done]);
    });

  if (isLongRun)
    test("the worker briefly cannot reach the database", async ({ expect }) => {
      const shop = await startTask();
      await using cut = await (await shop.handle("import-1")).cut({ to: [sandboxAddress] });
      await shop.renews(2);
      await cut.heal();
      expect(await end(expect, shop, { writers: ["import-1", "import-1"], token: "same" })).toEqual([
        "import-1 Succeeded Completed",
      ]);
    });

  test("the worker renews after a takeover", async ({ expect }) => {
    const shop = await startTask(report);
    await using frozen = await (await shop.handle("import-1")).freeze();
    await shop.writes("import-2");
    await frozen.heal();
    // Both the superseded attempt's write and its charge are rejected.
    await expect
      .poll(() => shop.log("import-1"), slowly)
      .toMatch(/^charge import-1-\S+ stale_fencing_token$/m);
    // The container may write to the database before the API server reports it as running.
    const readLog = () => shop.log("import-2").catch(() => "");
    await expect.poll(readLog, slowly).toContain("charge all done before");
    expect(await end(expect, shop)).toEqual(["import-1 Moved LeaseExpired", done]);
  });

  if (isLongRun)
    test("two workers start at once", async ({ expect }) => {
      const shop = await openShop(lease);
      const env = bankEnv(shop);
      await Promise.all([
        shop.task("import", steps, { env }),
        shop.job("rival", { task: "import", steps, env }),
      ]);
      await end(expect, shop, { token: "same" });
      expect(await shop.turns()).toHaveLength(1);
    });

  if (isLongRun)
    test("the worker reports success after a takeover", async ({ expect }) => {
      const shop = await startTask(report);
      const first = await shop.handle("import-1");
      await using frozen = await first.freeze();
      await shop.writes("import-2");
      await frozen.heal();
      await first.kill("worker", "SIGINT");
      await shop.completes("import-1");
      expect(await end(expect, shop)).toEqual(["import-1 Moved LeaseExpired", done]);
    });

  if (isLongRun)
    test("the controller restarts during a takeover", async ({ expect }) => {
      const shop = await startTask();
      await using _ = await (await shop.handle("import-1")).freeze();
      const leader = await lab.kubectl([
        "get",
        "lease/controller.fenceline.dev",
        "-n",
        "fenceline-system",
        "-o=jsonpath={.spec.holderIdentity}",
      ]);
      await lab.kubectl([
        "delete",
        "pod",
        leader.split("/")[0] ?? "",
        "-n",
        "fenceline-system",
        "--wait=false",
      ]);
      expect(await end(expect, shop)).toEqual(["import-1 Moved LeaseExpired", done]);
    });
});

/** Sums the side effects of finished tasks over all replicas' metrics. */
const effectsCounted = async (): Promise<number> => {
  const system = "/api/v1/namespaces/fenceline-system/pods";
  const { items } = JSON.parse(
    await lab.get(`${system}?labelSelector=app.kubernetes.io/name%3Dfenceline`),
  ) as { items: { metadata: { name: string } }[] };
  const texts = await Promise.all(
    items.map(({ metadata }) => lab.get(`${system}/${metadata.name}:9464/proxy/metrics`)),
  );
  return texts.reduce(
    (sum, text) => sum + Number(/^fenceline_task_effects_adopted_sum (\d+)$/m.exec(text)?.[1]),
    0,
  );
};

if (isLongRun)
  test("the metrics have one effect for a task that charged once", async ({ expect }) => {
    const shop = await openShop(lease);
    const before = await effectsCounted();
    await shop.task("import", 3, { env: bankEnv(shop) });
    await expect.poll(effectsCounted, slowly).toBe(before + 1);
    expect(await shop.taskStatus("import")).toMatchObject({ state: "Succeeded", attempts: [{ checks: 1 }] });
  });
