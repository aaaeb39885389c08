import { expect, test } from "vitest";
import { responseLost, requestLost } from "../../harness/in-memory/faults.ts";
import { makeTaskWorld, template } from "./task-world.ts";

const statusWrite = { verb: "update", resource: "fencedtasks/status" };
const jobWrite = { verb: "create", resource: "jobs" };

test.each([
  ["before the expiry was recorded", statusWrite, requestLost, "Running", 1],
  ["after the expiry was recorded", statusWrite, responseLost, "Pending", 1],
  ["before the next Job was created", jobWrite, requestLost, "Pending", 1],
  ["after the next Job was created", jobWrite, responseLost, "Pending", 2],
])("a new leader completes a takeover that was interrupted %s", async (_when, write, fault, state, jobs) => {
  const world = await makeTaskWorld({ jobTemplate: template, backoffSeconds: 0 });
  const stopFirst = await world.lead("one");
  await world.apply();
  const first = await world.pod("import-1");
  await first.begin();
  await world.reaches("Running");

  // Every request after the interrupted write is lost, as if the leader had been killed.
  let interrupted = false;
  world.api.fault({ ...write, client: "one" }, (serve) => {
    interrupted = true;
    world.api.fault({ client: "one" }, requestLost, Infinity);
    return fault(serve);
  });
  first.silence();
  await world.until("the write is interrupted", async () => interrupted);
  await world.within(stopFirst(), 60_000);
  expect(await world.status()).toMatchObject({ state });
  expect(await world.jobs()).toHaveLength(jobs);

  const stopSecond = await world.lead("two");
  const second = await world.pod("import-2");
  expect(await second.begin()).toBe("accepted");
  const { holder } = (await world.lease()).view;
  expect(await world.status()).toMatchObject({ ownerId: holder, generation: "2", attemptId: "import-2" });
  await second.exit(0);
  await world.reaches("Succeeded");
  expect(await world.jobs()).toEqual(["import-1", "import-2"]);
  expect((await world.status())?.attempts).toMatchObject([
    { token: "1", outcome: "Moved" },
    { token: "2", outcome: "Succeeded" },
  ]);
  await stopSecond();
});
