/** The agent of a pod that is an attempt at a FencedTask. */
import { describe, expect, test } from "vitest";
import { type PodFixtures, podFixtures, startGateContainer } from "../../support/agent/fixtures.ts";
import {
  granted,
  ok,
  rejection,
  type ScriptedCoordinator,
  shortLease,
} from "../../support/cli/coordinator.ts";

const it = test.extend<PodFixtures>(podFixtures);

const timeout = 30_000;
const here = "/v1/holdings/orders";

const attempt = { FENCELINE_TASK: "import", FENCELINE_TASK_ATTEMPT: "import-1" };

const taskCalls = (coordinator: ScriptedCoordinator) =>
  coordinator.calls.filter(({ resource }) => resource === "shop/import");

describe("an attempt at a task", { timeout }, () => {
  it("registers under its token and provides the last checkpoint before the application starts", async ({
    coordinator,
    agent,
  }) => {
    const response = Promise.withResolvers<void>();
    coordinator.on["begin"] = async () => {
      await response.promise;
      return ok({ id: "import-1", checkpoint: { sequence: 7, value: "row 7\n" } });
    };
    const run = await agent(attempt);
    const started = run.probe("/startupz");
    await expect.poll(() => coordinator.count("begin")).toBe(1);
    await run.in("held");
    expect(await Promise.race([started, Promise.resolve("waits")])).toBe("waits");
    response.resolve();
    expect(await started).toBe(200);
    const acquired = coordinator.calls.find(({ verb }) => verb === "acquire");
    expect(taskCalls(coordinator)).toMatchObject([
      { verb: "begin", body: { id: "import-1", token: "42", attempt: acquired?.body["attempt"] } },
    ]);
    expect(await run.file("orders/checkpoint")).toBe("row 7\n");
    expect((await run.get(`${here}/resume`)).body).toEqual({ sequence: 7, value: "row 7\n" });
  });

  it("releases the lease and fails the pod with the reason if rejected", async ({ coordinator, agent }) => {
    coordinator.on["begin"] = () => rejection("task_ended");
    const run = await agent(attempt);
    const gateContainer = startGateContainer(run);
    expect(await gateContainer.ended).toBe(1);
    expect(gateContainer.stderr()).toBe(
      "fenceline: task shop/import: rejected (task_ended): task_ended, says the test\n",
    );
    await expect.poll(() => coordinator.count("release")).toBe(1);
    expect(run.log().match(/"cannot start the application"/g)).toHaveLength(1);
    expect(await run.file("orders/token")).toBeUndefined();
  });

  it("registers again under a new token if the lease is lost during registration", async ({
    coordinator,
    agent,
  }) => {
    coordinator.on["acquire"] = () => granted(coordinator.count("acquire") === 1 ? "42" : "43", shortLease);
    coordinator.on["renew"] = ({ body }) =>
      body["token"] === "42" ? rejection("lost", { reason: "superseded" }) : ok(shortLease);
    coordinator.on["begin"] = ({ body }) => (body["token"] === "42" ? "never" : ok({ id: "import-1" }));
    const run = await agent(attempt);
    expect(await run.probe("/startupz")).toBe(200);
    expect(await run.in("held")).toMatchObject({ token: "43" });
    expect(await run.file("orders/checkpoint")).toBeUndefined();
    expect((await run.get(`${here}/resume`)).status).toBe(204);
  });
});

it("the agent exits 122 if a task attempt lost its lease", {
  timeout,
}, async ({ coordinator, agent }) => {
  const run = await agent(attempt);
  await run.in("held");
  coordinator.on["renew"] = () => rejection("lost", { reason: "superseded" });
  await run.in("lost");
  expect(await run.stop("SIGTERM")).toBe(122);
});

describe("task updates from the application", { timeout }, () => {
  const largest = "\u0001".repeat(16_384);

  it("are forwarded with the token and survive an agent restart", async ({ coordinator, agent }) => {
    const run = await agent(attempt);
    await run.probe("/startupz");
    const checkpoint = { sequence: 1, value: largest };
    expect(await run.post(`${here}/checkpoint`, checkpoint)).toMatchObject({
      status: 200,
      body: { sequence: 1 },
    });
    expect(await run.file("orders/checkpoint")).toBe(largest);
    await run.stop("SIGKILL");
    const next = await agent(attempt);
    await next.in("held");
    expect((await next.get(`${here}/resume`)).body).toEqual(checkpoint);
    const end = { resource: "shop/orders", state: "Failed" };
    expect(await next.post(`${here}/fail`, { reason: "no disk" })).toMatchObject({ status: 200, body: end });
    expect(await next.post(`${here}/complete`)).toMatchObject({ status: 200, body: { state: "Succeeded" } });
    expect(
      taskCalls(coordinator).map(({ verb, body }) => [verb, body["token"], body["outcome"], body["reason"]]),
    ).toEqual([
      ["begin", "42", undefined, undefined],
      ["checkpoint", "42", undefined, undefined],
      ["end", "42", "Failed", "no disk"],
      ["end", "42", "Succeeded", undefined],
    ]);
  });

  it.for([
    ['{"value": "row 7"}', "row 7"],
    ['{"value": {"id": 9007199254740993}}', '{"id":9007199254740993}'],
  ] as const)("need no sequence in %s", async ([body, stored], { coordinator, agent }) => {
    coordinator.on["begin"] = () => ok({ id: "import-1", checkpoint: { sequence: 7, value: "earlier" } });
    const run = await agent(attempt);
    await run.probe("/startupz");
    expect(await run.post(`${here}/checkpoint`, body)).toMatchObject({ status: 200, body: { sequence: 8 } });
    expect(taskCalls(coordinator).at(-1)?.body).toMatchObject({ sequence: 8, value: stored });
    expect(await run.file("orders/checkpoint")).toBe(stored);
  });

  it("are flushed on shutdown before the lease is released", async ({ coordinator, agent }) => {
    const run = await agent(attempt);
    await run.probe("/startupz");
    const postCheckpoint = (sequence: number, value = "") =>
      run.post(`${here}/checkpoint`, { sequence, value });
    await postCheckpoint(1);
    const waiting = postCheckpoint(2);
    await expect
      .poll(async () => (await postCheckpoint(1, "other")).body["detail"])
      .toContain("checkpoint 2");
    expect(coordinator.count("checkpoint")).toBe(1);
    run.child.kill("SIGTERM");
    expect((await waiting).status).toBe(200);
    expect(await run.ended).toBe(0);
    const last = coordinator.calls.filter(({ verb }) => verb !== "renew").slice(-2);
    expect(last).toMatchObject([{ verb: "checkpoint", body: { sequence: 2 } }, { verb: "release" }]);
  });

  it("return the coordinator's rejection code", async ({ coordinator, agent }) => {
    const run = await agent(attempt);
    await run.probe("/startupz");
    coordinator.on["checkpoint"] = () => rejection("stale_fencing_token");
    expect(await run.post(`${here}/checkpoint`, { sequence: 1, value: "" })).toMatchObject({
      status: 409,
      type: "application/problem+json",
      body: {
        code: "stale_fencing_token",
        title: "The token is permanently stale because a higher one was granted.",
      },
    });
  });

  it("are rejected locally if invalid", async ({ coordinator, agent }) => {
    const run = await agent(attempt);
    await run.probe("/startupz");
    const wrong: [string, unknown][] = [
      ["checkpoint", undefined],
      ["checkpoint", "not JSON"],
      ["checkpoint", { value: null }],
      ["checkpoint", { value: `${largest}x` }],
      ["checkpoint", { sequence: 0, value: "row" }],
      ["checkpoint", { sequence: "1", value: "row" }],
      ["checkpoint", { sequence: 1, value: `${largest}x` }],
      ["checkpoint", { sequence: 1, value: "x".repeat(1_000_000) }],
      ["fail", "no disk"],
      ["fail", { reason: 1 }],
    ];
    for (const [verb, body] of wrong)
      expect(await run.post(`${here}/${verb}`, body)).toMatchObject({
        status: 400,
        body: { code: "invalid_request", detail: expect.stringMatching(/^expected \{/) },
      });
    expect(taskCalls(coordinator).map(({ verb }) => verb)).toEqual(["begin"]);
  });

  it("return unknown_task in a pod without a task", async ({ coordinator, agent }) => {
    const run = await agent({ ...attempt, FENCELINE_TASK: "" });
    await run.in("held");
    expect(await run.get(`${here}/resume`)).toMatchObject({ status: 404, body: { code: "unknown_task" } });
    expect(await run.post(`${here}/complete`)).toMatchObject({ status: 404, body: { code: "unknown_task" } });
    expect(taskCalls(coordinator)).toEqual([]);
  });
});
