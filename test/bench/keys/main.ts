/**
 * Keyed resources on a real API server and PostgreSQL, through two replicas. The baseline is a resource without keys.
 *
 *     node test/bench/keys/main.ts [--held 2000] [--sequence 20000] [--concurrency 32] [--rounds 200]
 */
import { readFile } from "node:fs/promises";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { countKeyState, createKeyedResource } from "../../cluster/postgres/keyed-resource.ts";
import { startWorld } from "../../cluster/postgres/support.ts";
import { until } from "../../harness/local-cluster/process.ts";
import { type Caller, type CallerResponse, type Held, heldBy } from "../../support/fenceline/caller.ts";
import { type Controller, killAll, startController } from "../../support/fenceline/install.ts";
import { quantile, table } from "../support.ts";

const { values } = parseArgs({
  options: {
    held: { type: "string", default: "2000" },
    sequence: { type: "string", default: "20000" },
    concurrency: { type: "string", default: "32" },
    rounds: { type: "string", default: "200" },
  },
});
const [heldCount, sequenceCount, rounds] = [
  Number(values.held),
  Number(values.sequence),
  Number(values.rounds),
];

await using world = await startWorld();
await killAll(world.cluster, world.controllers.splice(0));
const program = path.join(import.meta.dirname, "controller.ts");
for (const replica of ["bench-0", "bench-1"])
  world.controllers.push(await startController(world.cluster, { replica, program }));
// No key expires during the run, however slow the machine is. Renewals are measured separately.
const keyed = await createKeyedResource(world, { idleSeconds: 5, maxLive: Math.max(4096, heldCount) }, 600);
const plain = await world.guarded();
const plainCaller = await world.caller(plain.namespace);
const leader = await world.caller(keyed.namespace, "worker", world.controllers[0]);
const standby = await world.caller(keyed.namespace);
const via = (index: number): Caller => (index % 2 === 0 ? leader : standby);

let retries = 0;
/** Retries a 503 as clients do. */
const send = async (request: () => Promise<CallerResponse>): Promise<CallerResponse> => {
  for (let tries = 1; ; tries += 1) {
    const response = await request();
    if (response.status === 200) return response;
    if (response.status !== 503 || tries === 5) throw new Error(JSON.stringify(response.body));
    retries += 1;
    await sleep(200);
  }
};

const acquire = async (caller: Caller, resource: string, key?: number): Promise<Held> => {
  const body = { attempt: crypto.randomUUID(), ...(key !== undefined && { key: String(key) }) };
  return heldBy(await send(() => caller.acquire(resource, body)));
};

/** Acquires and releases, and returns the milliseconds taken. */
const cycle = async (caller: Caller, resource: string, key?: number): Promise<number> => {
  const started = performance.now();
  const held = await acquire(caller, resource, key);
  await send(() => caller.release(resource, held));
  return performance.now() - started;
};

/** Returns the rate per second. */
const runAll = async <T>(
  items: readonly T[],
  run: (item: T, index: number) => Promise<unknown>,
  concurrency = Number(values.concurrency),
): Promise<string> => {
  const started = performance.now();
  const remaining = items.entries();
  const work = async () => {
    for (const [index, item] of remaining) await run(item, index);
  };
  await Promise.all(Array.from({ length: concurrency }, work));
  return ((items.length * 1000) / (performance.now() - started)).toFixed(0);
};

let lastKey = 0;
const newKeys = (count: number): number[] => Array.from({ length: count }, () => (lastKey += 1));

/** All write requests of both replicas, including conflicts, leader election and the periodic status. */
const countWrites = async (): Promise<number> => {
  let writes = 0;
  for (const { ops } of world.controllers) {
    const text = await (await fetch(`${ops}/metrics`)).text();
    for (const [line, count] of text.matchAll(
      /kube_requests_total\{verb="(?:create|update|patch|delete)".* (\d+)/g,
    ))
      if (!line.includes("reviews")) writes += Number(count);
  }
  return writes;
};

const measureMemory = async ({ child, log }: Controller) => {
  const since = log.length;
  child.kill("SIGUSR2");
  const line = await until("a garbage collection", 30_000, () =>
    log.slice(since).find((each) => each.startsWith("heap ")),
  );
  const status = await readFile(`/proc/${child.pid}/status`, "utf8");
  const mebibytes = (field: string) => Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1]) / 1024;
  return { heap: Number(line.split(" ")[1]) / 2 ** 20, rss: mebibytes("VmRSS"), peak: mebibytes("VmHWM") };
};

const levels: string[][] = [];
const recordLevel = async (when: string) => {
  const { leases, marks } = await countKeyState(world, keyed);
  const replicas = await Promise.all(world.controllers.map(measureMemory));
  const memory = (["heap", "rss", "peak"] as const).map((kind) =>
    Math.max(...replicas.map((each) => each[kind])).toFixed(1),
  );
  levels.push([when, String(leases), String(marks), ...memory]);
};

const waitForCleanup = () =>
  until("all keys to be removed", 300_000, async () => {
    await sleep(1_000);
    const { leases, marks } = await countKeyState(world, keyed);
    return leases + marks === 0;
  });

const loads: string[][] = [];
const recordLoad = async (name: string, count: number, run: () => Promise<string>) => {
  console.error(`${process.uptime().toFixed(0)} s: ${name}`);
  const before = await countWrites();
  const rate = await run();
  loads.push([name, String(count), rate, (((await countWrites()) - before) / count).toFixed(2)]);
};

const latencies = { "no keys": [] as number[], "warm key": [] as number[], "cold key": [] as number[] };
for (const key of newKeys(rounds)) {
  latencies["no keys"].push(await cycle(plainCaller, plain.resource));
  latencies["cold key"].push(await cycle(standby, keyed.resource, key));
  latencies["warm key"].push(await cycle(standby, keyed.resource, key));
}
await waitForCleanup();
await recordLevel("start");

await recordLoad("cold key, one at a time", rounds, async () => {
  const rate = await runAll(newKeys(rounds), (key) => cycle(leader, keyed.resource, key), 1);
  await waitForCleanup();
  return rate;
});
await cycle(leader, keyed.resource, 0);
await recordLoad("warm key, one at a time", rounds, () =>
  runAll(Array.from({ length: rounds }), () => cycle(leader, keyed.resource, 0), 1),
);

const held: Held[] = [];
await recordLoad("acquire and hold", heldCount, () =>
  runAll(newKeys(heldCount), async (key) => held.push(await acquire(via(key), keyed.resource, key))),
);
await recordLoad("renew", heldCount, () =>
  runAll(held, (each, index) => send(() => via(index).renew(keyed.resource, each))),
);
await recordLevel(`${heldCount} held`);
await runAll(held, (each, index) => send(() => via(index).release(keyed.resource, each)));
await waitForCleanup();

await recordLoad("cold keys in sequence", sequenceCount, async () => {
  const rate = await runAll(newKeys(sequenceCount), (key) => cycle(via(key), keyed.resource, key));
  await recordLevel(`${sequenceCount} used`);
  await waitForCleanup();
  return rate;
});
await recordLevel("after cleanup");

const baseline = quantile(latencies["no keys"], 0.5);
table(
  ["acquire and release", "median ms", "ratio"],
  Object.entries(latencies).map(([name, samples]) => [
    name,
    quantile(samples, 0.5).toFixed(1),
    (quantile(samples, 0.5) / baseline).toFixed(2),
  ]),
);
console.log();
table(["load", "count", "per second", "API writes each"], loads);
console.log();
table(["when", "Leases", "marks", "live heap MiB", "RSS MiB", "peak RSS MiB"], levels);
console.log(`\n${retries} requests were retried. Memory is that of the larger replica.`);
