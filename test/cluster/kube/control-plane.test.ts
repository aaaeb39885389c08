import { cp, rm } from "node:fs/promises";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { leaseKind } from "../../../src/kube/kinds.ts";
import { startApi } from "../../harness/local-cluster/api.ts";
import type { Lab } from "../../harness/local-cluster/lab.ts";
import { collectOnFailure } from "../../harness/local-cluster/shared.ts";
import { type Connection, created, direct, follow, churnLeases, waitUntilSynced } from "./world.ts";

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

describe("reflector under control plane faults", () => {
  let lab: Lab;
  beforeAll(async () => {
    lab = await startApi();
  });
  afterAll(() => lab?.[Symbol.asyncDispose]());
  afterEach(() => lab.heal());
  collectOnFailure(() => lab);

  const setup = async (connection: Connection) => {
    const namespace = await lab.namespace("plane");
    await churnLeases(connection.client, namespace);
    const follower = follow(connection.transport, namespace);
    await follower.reflector.synced();
    await waitUntilSynced(follower, connection.client, namespace, 10_000);
    return {
      namespace,
      follower,
      asked: () => connection.counts.filter(({ verb }) => /list|watch/.test(verb)).length,
    };
  };

  it("resyncs after ten API server crashes", { timeout: 180_000 }, async () => {
    await using connection = direct(lab);
    await using writer = direct(lab);
    const { namespace, follower, asked } = await setup(connection);
    await using _ = follower;
    const [start, before] = [performance.now(), asked()];
    const metadata = { name: "witness", namespace };
    let lease = created(await writer.client.create(leaseKind, { metadata, spec: {} }));
    for (let round = 0; round < 10; round++) {
      await lab.apiserver.kill();
      await lab.apiserver.start();
      // Write immediately after the restart to check that the reflector does not miss it.
      lease = created(
        await writer.client.update(leaseKind, { ...lease, spec: { holderIdentity: `user:a/${round}` } }),
      );
    }
    const seconds = await waitUntilSynced(follower, writer.client, namespace, 15_000);
    expect(asked() - before).toBeLessThanOrEqual(30 * Math.ceil((performance.now() - start) / 60_000));
    console.log(
      `synced ${seconds.toFixed(1)} s after the last of ten restarts, ${asked() - before} list and watch requests`,
    );
  });

  it("resyncs after etcd is paused for 10 s", { timeout: 240_000 }, async () => {
    await using connection = direct(lab);
    await using writer = direct(lab);
    const { namespace, follower } = await setup(connection);
    await using _ = follower;
    const frozen = await lab.etcd.pause();
    await pause(10_000);
    await frozen.heal();
    await expect
      .poll(
        () =>
          churnLeases(writer.client, namespace).then(
            () => "written",
            () => "not yet",
          ),
        { timeout: 15_000 },
      )
      .toBe("written");
    await waitUntilSynced(follower, writer.client, namespace, 40_000);
  });

  it("rolls the cache back after etcd is restored from a snapshot", {
    timeout: 90_000,
  }, async () => {
    await using connection = direct(lab);
    await using writer = direct(lab);
    const { namespace, follower } = await setup(connection);
    await using _ = follower;
    const snapshot = await lab.etcd.snapshot();
    for (let i = 0; i < 3; i++) await churnLeases(writer.client, namespace);
    await waitUntilSynced(follower, writer.client, namespace, 10_000);
    const before = BigInt(follower.reflector.stats().resourceVersion ?? 0);
    const objects = follower.reflector.stats().objects;
    await lab.etcd.restore(snapshot);
    await waitUntilSynced(follower, writer.client, namespace, 40_000);
    expect(BigInt(follower.reflector.stats().resourceVersion ?? 0)).toBeLessThan(before);
    expect(follower.reflector.stats().objects).toBeLessThan(objects);
    expect(follower.regressions()).toBe(1);
    await churnLeases(writer.client, namespace);
    await waitUntilSynced(follower, writer.client, namespace, 5_000);
  });

  it("resyncs when etcd is restored under a running API server that restarts later", {
    timeout: 120_000,
  }, async () => {
    await using connection = direct(lab);
    await using writer = direct(lab);
    const { namespace, follower } = await setup(connection);
    await using _ = follower;
    const snapshot = await lab.etcd.snapshot();
    for (let i = 0; i < 3; i++) await churnLeases(writer.client, namespace);
    await waitUntilSynced(follower, writer.client, namespace, 10_000);
    await lab.etcd.stop();
    const data = join(lab.folder, "etcd");
    await rm(data, { recursive: true });
    await cp(snapshot, data, { recursive: true });
    await lab.etcd.start();
    // The cache must match the API server, even if the server's own state is stale.
    await waitUntilSynced(follower, writer.client, namespace, 45_000);
    await lab.apiserver.kill();
    await lab.apiserver.start();
    await waitUntilSynced(follower, writer.client, namespace, 45_000);
    expect(follower.regressions()).toBeGreaterThan(0);
    await churnLeases(writer.client, namespace);
    await waitUntilSynced(follower, writer.client, namespace, 5_000);
  });
});
