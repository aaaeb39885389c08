/** Tests Helm upgrade, rollback, uninstall and reinstall with live holders. */
import { beforeAll, expect, test } from "vitest";
import { sharedNodes } from "../../harness/local-cluster/shared.ts";
import { releaseVersion } from "../../../src/api/release.ts";
import { helm, loadImage, release, upgrade } from "../../support/e2e/installation.ts";
import { sharedInstallation } from "../../support/e2e/shared-installation.ts";
import type { Shop } from "../../support/e2e/shop.ts";
import { isLongRun } from "../../support/long-run.ts";

const lab = sharedNodes();
const { openShop } = sharedInstallation(lab);
const slowly = { timeout: 90_000, interval: 250 };

beforeAll(async () => {
  await loadImage(lab, "next");
});

/** Asserts that the holder writes over twenty more rows under the same token. */
const expectStillWriting = async (shop: Shop, token: string) => {
  const { length } = await shop.rows();
  await expect.poll(async () => (await shop.rows()).length, slowly).toBeGreaterThan(length + 20);
  expect(new Set((await shop.rows()).map((row) => row.token))).toEqual(new Set([token]));
};

const images = () =>
  lab.kubectl(["get", "deployment/fenceline", "-n", "fenceline-system", "-o=jsonpath={..image}"]);

test("a holder keeps its lease and token through an upgrade and a rollback", async () => {
  const shop = await openShop();
  await shop.job("holder");
  const token = await shop.writes("holder");
  await upgrade(lab, "next");
  expect(await images()).toContain(":next");
  await expectStillWriting(shop, token);
  await helm(lab, ["rollback", release, "--wait", "--timeout", "120s"]);
  expect(await images()).toContain(`:${releaseVersion}`);
  await expectStillWriting(shop, token);
  await shop.kubectl("delete", "job/holder", "--wait=false");
});

if (isLongRun)
  test("uninstall and reinstall preserve resources, sequences, fencing and token order", async () => {
    const shop = await openShop({ durationSeconds: 60, renewIntervalSeconds: 10 });
    await shop.job("old", { annotations: { "fenceline.dev/on-loss": "Report" } });
    expect(await shop.writes("old")).toBe("1");
    await helm(lab, ["uninstall", release, "--wait", "--timeout", "120s"]);
    // Resources and sequences survive the uninstall, which waits for no finalizer.
    expect(await shop.kubectl("get", `fr/${shop.name}`, "-o=jsonpath={.metadata.name}")).toBe(shop.name);
    expect(await lab.kubectl(["get", "fs", "-o=jsonpath={.items[*].spec.resource}"])).toContain(
      shop.resource,
    );
    await expectStillWriting(shop, "1");
    await shop.job("unguarded");
    await expect.poll(() => shop.log("unguarded").catch(() => ""), slowly).toContain("FNC02");
    await shop.kubectl("delete", "job/unguarded");
    await upgrade(lab, releaseVersion);
    await shop.kubectl("wait", `fr/${shop.name}`, "--for=condition=Ready", "--timeout=60s");
    await (await shop.handle("old")).kill("worker", "SIGINT");
    await shop.completes("old");
    await shop.job("new", { steps: 3 });
    await shop.completes("new");
    const turns = await shop.turns();
    expect(turns).toMatchObject([
      { job: "old", token: "1" },
      { job: "new", rows: 3 },
    ]);
    expect(BigInt(turns[1]?.token ?? "0")).toBeGreaterThan(1n);
  });

if (isLongRun)
  test("watchNamespaces: Jobs run in the listed namespaces and are rejected elsewhere", async () => {
    const [served, other] = [await openShop(), await openShop()];
    await upgrade(lab, releaseVersion, { watchNamespaces: [served.namespace] });
    try {
      await served.job("inside", { steps: 3 });
      await served.completes("inside");
      expect(await served.turns()).toMatchObject([{ job: "inside", rows: 3 }]);
      await other.job("outside");
      const messages = () => other.kubectl("get", "events", "-o=jsonpath={.items[*].message}");
      await expect.poll(messages, slowly).toContain("or does not serve this namespace");
      const controller = "--as=system:serviceaccount:fenceline-system:fenceline-controller";
      const may = ["auth", "can-i", "list", "fencedresources.fenceline.dev", controller, "-n"];
      expect(await lab.kubectl([...may, served.namespace])).toContain("yes");
      expect(await lab.kubectl([...may, other.namespace]).catch(() => "no")).toContain("no");
    } finally {
      await upgrade(lab, releaseVersion);
    }
  });
