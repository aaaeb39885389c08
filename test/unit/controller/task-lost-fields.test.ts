/** The task controller with a task whose spec an older CRD has pruned. */
import { expect, test } from "vitest";
import { makeTaskWorld } from "./task-world.ts";

/** The in-memory API server has no managed fields, so they are added to each task that the controller reads. */
const loseField = ({ api }: Awaited<ReturnType<typeof makeTaskWorld>>, field: string) =>
  api.fault(
    { client: "one", verb: "get", resource: "fencedtasks" },
    async (serve) => {
      const response = await serve();
      const task = JSON.parse(response.body);
      task.metadata.managedFields = [{ fieldsV1: { "f:spec": { [`f:${field}`]: {} } } }];
      return { ...response, body: JSON.stringify(task) };
    },
    Infinity,
  );

test("an interrupted exit needs reconciliation if onInterruptedExit was lost", async () => {
  const world = await makeTaskWorld();
  await using _ = { [Symbol.asyncDispose]: await world.lead("one") };
  await world.apply();
  const pod = await world.pod("import-1");
  await pod.begin();
  loseField(world, "onInterruptedExit");
  await pod.exit(0, {
    conditions: [{ type: "DisruptionTarget", status: "True", reason: "EvictionByEvictionAPI" }],
  });
  await world.clock.advance(1000);
  expect(await world.status()).toMatchObject({ state: "NeedsReconciliation", reason: "InterruptedExit" });
});

test("no Job is created if the key was lost", async () => {
  const world = await makeTaskWorld();
  await using _ = { [Symbol.asyncDispose]: await world.lead("one") };
  loseField(world, "key");
  await world.apply();
  await world.clock.advance(10_000);
  expect(await world.jobs()).toEqual([]);
});
