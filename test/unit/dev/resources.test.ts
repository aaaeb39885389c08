import { expect, test } from "vitest";
import { makeDevResources } from "../../../src/dev/resources.ts";
import { behind, FakeBoundary, fakeBoundaries } from "../controller/fake-boundary.ts";
import { makeWorld, name, namespace } from "../controller/world.ts";

test("an acquire request triggers reconciliation only if the resource is not ready", async () => {
  const world = await makeWorld();
  const orders = new FakeBoundary();
  orders.reachable = false;
  world.start("dev", { boundaries: fakeBoundaries({ orders }) });
  await world.apply(behind("orders"));
  await world.until("not ready", async () => (await world.condition("Ready"))?.status === "False");
  orders.reachable = true;
  const resources = makeDevResources({ ...world, leaseSeconds: 15, database: undefined });
  await resources.ensure({ namespace, name });
  await world.ready(5_000);
  const { metadata } = await world.read();
  await resources.ensure({ namespace, name });
  expect((await world.read()).metadata).toEqual(metadata);
});
