/** Counts the coordinator's requests to the API server. */
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { startApi } from "../../harness/local-cluster/api.ts";
import type { Lab } from "../../harness/local-cluster/lab.ts";
import { collectOnFailure } from "../../harness/local-cluster/shared.ts";
import { type Caller, heldBy, pathOf } from "../../support/fenceline/caller.ts";
import { type Controller, install } from "../../support/fenceline/install.ts";
import type { Call } from "../../harness/fault-proxy/call.ts";
import type { HttpProxy } from "../../harness/fault-proxy/http.ts";
import { behindProxy, callerFor, readyResource } from "./support.ts";

/** Dedicated cluster, because controllers elect one leader per cluster and these tests kill them. */
let cluster: Lab;
collectOnFailure(() => cluster);
let proxies: HttpProxy[];
let replicas: Controller[];
let callers: Caller[];

/**
 * Starts recording requests for one namespace, except lists and watches. The leader election Lease is in another
 * namespace and is not counted. Sequences are cluster-scoped, so tests that count them must run alone.
 */
const record = (namespace: string): string[] => {
  const calls: string[] = [];
  const counted = ({ verb, resource, namespace: where }: Call) =>
    verb !== "list" &&
    verb !== "watch" &&
    (where === namespace || resource.startsWith("fencedsequences") || resource.endsWith("reviews"));
  for (const proxy of proxies)
    proxy.fault({ when: counted }, (call, forward) => {
      calls.push(`${call.verb} ${call.resource}`);
      return forward();
    });
  return calls;
};

/** Status updates and events are asynchronous and counted separately. */
const backgroundWrites = /fencedresources\/status$|events$/;
const protocol = (calls: readonly string[]) => calls.filter((call) => !backgroundWrites.test(call));
const tally = (calls: readonly string[]): Record<string, number> => {
  const counts: Record<string, number> = {};
  for (const call of calls) counts[call] = (counts[call] ?? 0) + 1;
  return counts;
};

beforeAll(async () => {
  cluster = await startApi();
  await install(cluster);
  const both = [await behindProxy(cluster, "counts-0"), await behindProxy(cluster, "counts-1")];
  proxies = both.map(({ proxy }) => proxy);
  replicas = both.map(({ controller }) => controller);
});
afterEach(async () => {
  await Promise.all((callers ?? []).map((caller) => caller.close()));
  callers = [];
  for (const proxy of proxies ?? []) proxy.heal();
});
afterAll(async () => {
  await Promise.all((replicas ?? []).map((replica) => replica.kill()));
  await Promise.all((proxies ?? []).map((proxy) => proxy[Symbol.asyncDispose]()));
  await cluster?.[Symbol.asyncDispose]();
});

/** Creates a resource and one caller per replica, and warms the authorization caches. */
const warm = async (spec: object = {}) => {
  const resource = await readyResource(cluster, spec);
  callers = await Promise.all(replicas.map((replica) => callerFor(cluster, replica, resource)));
  for (const caller of callers) {
    const first = await caller.acquire(resource, { waitMs: 20_000 });
    expect(first.status).toBe(200);
    await caller.release(resource, heldBy(first));
  }
  return resource;
};

/** Starts recording once the leader has finished its writes for earlier operations. */
const quietRecord = async (resource: string): Promise<string[]> => {
  const calls = record(resource.split("/")[0] ?? "");
  let before = -1;
  await expect
    .poll(
      () => {
        const still = calls.length === before;
        before = calls.length;
        return still;
      },
      { timeout: 20_000, interval: 2_000 },
    )
    .toBe(true);
  calls.length = 0;
  return calls;
};

const firstCaller = (): Caller => {
  const [caller] = callers;
  if (caller === undefined) throw new Error("no caller");
  return caller;
};

/** A caller whose reviews the first replica has just cached. An invalid request is reviewed and then goes no further. */
const newlyReviewed = async (resource: string, sa: string): Promise<Caller> => {
  const [replica] = replicas;
  if (replica === undefined) throw new Error("no replica");
  const caller = await callerFor(cluster, replica, resource, sa);
  callers.push(caller);
  expect(await caller.post(`${pathOf(resource)}/renew`, {})).toMatchObject({ status: 400 });
  return caller;
};

describe("API server requests per operation", () => {
  it("acquire, renew and release each need exactly one Lease write", async () => {
    const resource = await warm();
    const caller = firstCaller();
    const calls = await quietRecord(resource);
    const granted = await caller.acquire(resource);
    expect(protocol(calls)).toEqual(["update leases"]);
    await caller.renew(resource, heldBy(granted));
    expect(protocol(calls)).toEqual(["update leases", "update leases"]);
    await caller.release(resource, heldBy(granted));
    expect(tally(protocol(calls))).toEqual({ "update leases": 3 });
  });

  it("1,000 acquires cost 1 + 1/reserve writes each, at most 2 requests, and tokens only grow", async () => {
    const resource = await warm();
    let caller = firstCaller();
    const calls = await quietRecord(resource);
    const acquires = 1_000;
    let last = 0n;
    let costliest = 0;
    for (let round = 0; round < acquires; round += 1) {
      // Cached reviews expire after a minute, which the whole loop can outlast.
      if (round % 100 === 0) caller = await newlyReviewed(resource, `worker-${round}`);
      const before = protocol(calls).length;
      const granted = await caller.acquire(resource);
      expect(granted.status).toBe(200);
      costliest = Math.max(costliest, protocol(calls).length - before);
      expect(BigInt(String(granted.body["token"]))).toBeGreaterThan(last);
      last = BigInt(String(granted.body["token"]));
      await caller.release(resource, heldBy(granted));
    }
    expect(costliest).toBeLessThanOrEqual(2);
    const {
      "update leases": leases,
      "update fencedsequences/status": sequences,
      ...others
    } = tally(protocol(calls));
    expect(leases).toBe(2 * acquires);
    expect(sequences).toBeLessThanOrEqual(Math.ceil(acquires / 64) + 1);
    // Authentication and authorization reviews are repeated once a minute.
    expect(Object.keys(others).filter((what) => !what.endsWith("reviews"))).toEqual([]);
  }, 300_000);

  it("grants one of 40 contenders on two replicas, with at most one request per loser", async () => {
    const resource = await warm();
    const contenders = 40;
    const calls = await quietRecord(resource);
    const responses = await Promise.all(
      Array.from({ length: contenders }, async (_, index) =>
        callers[index % callers.length]?.acquire(resource),
      ),
    );
    expect(responses.filter((response) => response?.status === 200)).toHaveLength(1);
    expect(protocol(calls).length - 1).toBeLessThanOrEqual(contenders - 1);
  });

  it("a held resource causes only renewal writes over three intervals", async () => {
    const resource = await warm({ lease: { durationSeconds: 9, renewIntervalSeconds: 2 } });
    const caller = firstCaller();
    // This replica may not have observed the other replica's release yet.
    const first = await caller.acquire(resource, { waitMs: 20_000 });
    expect(first).toMatchObject({ status: 200 });
    const held = heldBy(first);
    const calls = await quietRecord(resource);
    for (let interval = 0; interval < 3; interval += 1) {
      // Real time must pass to expose any periodic requests.
      await sleep(2_000);
      expect(await caller.renew(resource, held)).toMatchObject({ status: 200 });
    }
    expect(tally(calls)).toEqual({ "update leases": 3 });
  });
});

it("logs no errors during normal operation", async () => {
  for (const replica of replicas)
    expect(replica.log.filter((line) => line.includes('"level":"error"'))).toEqual([]);
});
