import { expect, onTestFinished, test } from "vitest";
import { startApi } from "../../harness/local-cluster/api.ts";
import { heldBy } from "../../support/fenceline/caller.ts";
import { install, killAll, startController } from "../../support/fenceline/install.ts";
import { installRelease } from "../../support/fenceline/released.ts";
import { callerFor, fetchLease, readyResource } from "./support.ts";

test("a replica that predates keys neither grants nor rebinds a keyed resource", {
  timeout: 420_000,
}, async () => {
  await using cluster = await startApi();
  await install(cluster);
  const program = await installRelease("158f451", cluster.access.cache);
  const current = await startController(cluster);
  onTestFinished(() => current.kill());
  const resource = await readyResource(cluster, { keys: {} });
  const released = await startController(cluster, { replica: "released", program });
  onTestFinished(() => released.kill());
  const viaCurrent = await callerFor(cluster, current, resource);
  const viaReleased = await callerFor(cluster, released, resource);
  const held = heldBy(await viaCurrent.acquire(resource, { key: "a" }));

  const unknownField = { code: "invalid_request", field: "key" };
  expect((await viaReleased.acquire(resource, { key: "b" })).body).toMatchObject(unknownField);
  expect((await viaReleased.release(resource, held)).body).toMatchObject(unknownField);
  expect((await viaReleased.acquire(resource)).body).toMatchObject({ condition: "LeaseBound/NewerFormat" });

  const lease = await fetchLease(cluster, resource);
  await killAll(cluster, [current]);
  await expect
    .poll(() => cluster.kubectl(["get", "fr", "-A", "-o", "json"]), { timeout: 60_000, interval: 500 })
    .toContain("NewerFormat");
  expect(await fetchLease(cluster, resource)).toEqual(lease);
  await Promise.all([viaCurrent.close(), viaReleased.close()]);
});
