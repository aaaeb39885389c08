/** What counts as holding the resource of a task. */
import { expect, test } from "vitest";
import { answered } from "../../test/harness/in-memory/faults.ts";
import { caller, makeWorld } from "../../test/harness/in-memory/world.ts";
import type { Boundary } from "../boundary/port.ts";
import type { ResourceSpec } from "../core/resource.ts";
import type { Token } from "../core/token.ts";
import { silentLogger } from "../runtime/logger.ts";
import { makeTaskResources } from "./task-resource.ts";

const [alice, bob] = [caller("alice"), caller("bob")];
const first = 1n as Token;

const start = async (boundary: Partial<Boundary> = {}) => {
  const world = await makeWorld();
  await world.declare();
  const one = await world.replica("one");
  const resources = makeTaskResources({
    leases: world.leases,
    cache: one.cache,
    log: silentLogger,
    resources: { cached: () => ({}) as ResourceSpec, fresh: async () => undefined },
    boundaries: {
      find: async () => ({ kind: "ready", hash: "", onGrant: true, boundary: boundary as Boundary }),
    },
  });
  await one.acquire(alice);
  await world.settle();
  return { world, one, resources };
};

test("a lease that ran out counts until somebody takes it", async () => {
  const { world, one, resources } = await start();
  await world.clock.advance(600_000);
  expect(await resources.speaker(world.orders, alice, first, { fresh: true })).toMatchObject({ holds: true });
  expect(await one.acquire(bob)).toMatchObject({ outcome: "granted" });
  expect(await resources.speaker(world.orders, alice, first, { fresh: true })).toMatchObject({
    holds: false,
  });
});

test("who gave the resource back is known to the next one", async () => {
  const { world, one, resources } = await start();
  await one.release(alice, first);
  await one.acquire(bob);
  expect(await resources.speaker(world.orders, bob, 2n as Token, { fresh: true })).toMatchObject({
    holds: true,
    released: ["pod:alice/alice-1"],
  });
});

test("a token of another attempt, and one that was never granted, hold nothing", async () => {
  const { world, resources } = await start();
  expect(await resources.speaker(world.orders, bob, first)).toMatchObject({ holds: false });
  expect(await resources.speaker(world.orders, alice, 2n as Token)).toMatchObject({ holds: false });
});

test("what the watch shows is enough for a yes, unless a fresh read was asked for; a no is always read", async () => {
  const { world, resources } = await start();
  const reads = () => world.api.counts({ client: "admin" })["get leases"] ?? 0;
  const before = reads();
  await resources.speaker(world.orders, alice, first);
  expect(reads()).toBe(before);
  await resources.speaker(world.orders, alice, first, { fresh: true });
  await resources.speaker(world.orders, bob, first);
  expect(reads()).toBe(before + 2);
  world.api.fault({ client: "admin", resource: "leases" }, answered("InternalError"));
  await expect(resources.speaker(world.orders, alice, first, { fresh: true })).rejects.toThrow(
    "InternalError",
  );
});

test.each<[string, Partial<Boundary>, number | string]>([
  [
    "counts them",
    {
      taskActivity: async () => ({
        effects: [{ tokens: [first], inFlight: false, resendable: false }],
        checkpointTokens: [],
      }),
    },
    1,
  ],
  ["keeps none", {}, 0],
  [
    "is of an older version",
    { taskActivity: async () => undefined, marks: async () => ({ outcome: "missing" }) },
    0,
  ],
  [
    "does not answer",
    { taskActivity: async () => undefined, marks: async () => ({ outcome: "unknown", message: "no route" }) },
    "the boundary of shop/orders does not say which effects are open (no route): ask again",
  ],
])("effects of which nobody knows, where the boundary %s", async (_, boundary, expected) => {
  const { world, resources } = await start(boundary);
  const counted = resources.activity(world.orders).then(
    ({ effects }) => effects.length,
    (error: Error) => error.message,
  );
  expect(await counted).toBe(expected);
});
