import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, it } from "vitest";
import { type Clock, systemClock } from "../../../src/runtime/clock.ts";
import { until } from "../../harness/local-cluster/process.ts";
import { sharedCluster } from "../../harness/local-cluster/shared.ts";
import { direct, follow, churnLeases, startProxy, waitUntilSynced } from "./world.ts";

const cluster = sharedCluster();

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;

/** Runs backoff 1,000 times faster, because only the number of reconnects matters. */
const fastClock: Clock = { ...systemClock, sleep: (ms, signal) => systemClock.sleep(ms / 1000, signal) };

const rounds = process.env["FENCELINE_LONG"] ? 10_000 : 1_000;

it(`memory stays flat over ${rounds} reconnects`, { timeout: 120 * rounds }, async () => {
  await using server = direct(cluster);
  await using through = await startProxy(cluster);
  const namespace = await cluster.namespace("reconnects");
  await churnLeases(server.client, namespace);
  let resumed = 0;
  const heap: number[] = [];
  await using follower = follow(through.transport, namespace, {
    clock: fastClock,
    onResumed() {
      resumed++;
      if (resumed % (rounds / 10) === 0) {
        // The test's own logs grow with every reconnect.
        through.counts.length = 0;
        follower.interruptions.length = 0;
        collect();
        heap.push(process.memoryUsage().heapUsed / 2 ** 20);
      }
      if (resumed < rounds) setImmediate(() => through.proxy.wire.cut());
    },
  });
  await follower.reflector.synced();
  await expect.poll(() => through.proxy.counts()["watch leases"]).toBe(1);
  through.proxy.wire.cut();
  // The rate depends on the files that run beside this one, so only a lack of progress fails early.
  // Vitest retains every `expect.poll` until the test ends, which would count as growth.
  const waitForMore = (before: number) => until("the watch to resume", 60_000, () => resumed > before, 1_000);
  for (let before = resumed; before < rounds; before = resumed) await waitForMore(before);
  await waitUntilSynced(follower, server.client, namespace, 30_000);
  expect(follower.reflector.stats().interruptions).toBeGreaterThanOrEqual(rounds);
  expect(through.proxy.wire.connections()).toBeLessThanOrEqual(4);
  // The first sample is the baseline, taken after the JIT, connection pools and proxy have warmed up.
  const [warm = 0, ...later] = heap;
  console.log(`heap in MiB at each tenth: ${heap.map((mib) => mib.toFixed(1)).join(" ")}`);
  expect(Math.min(...later.slice(-3))).toBeLessThan(warm + 3);
});
