import { expect, test } from "vitest";
import {
  deletedWithConflict,
  respondWithStatus,
  responseLost,
  notConnected,
  requestLost,
} from "../../harness/in-memory/faults.ts";
import { makeWorld } from "../../harness/in-memory/world.ts";
import type { HolderId } from "../../../src/core/lease.ts";
import type { TaskMessage } from "../../../src/core/task.ts";
import type { Token } from "../../../src/core/token.ts";
import { makeKubeClient } from "../../../src/kube/client.ts";
import type { KubeEventInput } from "../../../src/kube/events.ts";
import { fencedTaskKind } from "../../../src/kube/kinds.ts";
import { silentLogger } from "../../../src/runtime/logger.ts";
import { makeMetrics, type Metrics } from "../../../src/runtime/metrics.ts";
import { makeTasks } from "../../../src/task-store/tasks.ts";

const ref = { namespace: "shop", name: "import" };
const owner = (token: bigint): HolderId => `pod:${token}/attempt`;
const begun = (token: bigint): TaskMessage => ({
  kind: "begun",
  id: `import-${token}`,
  owner: owner(token),
  token: token as Token,
  openEffects: 0,
  newRun: false,
  fromStart: false,
  working: true,
});
const ended = (token: bigint, outcome: "Succeeded" | "Failed"): TaskMessage => ({
  kind: "ended",
  id: "",
  token: token as Token,
  speaker: { owner: owner(token), holds: true },
  outcome,
  reason: outcome,
  openEffects: 0,
  maxAttempts: 1,
});
const retry: TaskMessage = {
  kind: "decided",
  decision: { by: "ann", reason: "the disk is larger now" },
  choice: { action: "retry", fromStart: false },
};

const start = async () => {
  const { api, clock } = await makeWorld();
  const client = makeKubeClient(api.transport({ name: "coordinator" }));
  const events: KubeEventInput[] = [];
  const metrics = makeMetrics({ perResource: false });
  /** The token under which each side effect was completed. */
  const effects: bigint[] = [];
  const tasks = makeTasks({
    client,
    clock,
    metrics,
    events: { record: (event) => events.push(event) },
    resources: {
      adoptedEffects: async (_, tokens) => effects.filter((token) => tokens.includes(token as Token)).length,
    },
    log: silentLogger,
  });
  await client.create(fencedTaskKind, { metadata: ref, spec: { resource: "orders" } } as never);
  return {
    api,
    clock,
    client,
    metrics,
    effects,
    tasks,
    told: () => events.map(({ reason, note }) => `${reason}: ${note}`),
    status: async () => {
      const found = await client.get(fencedTaskKind, ref);
      return found.outcome === "found" ? found.object.status : undefined;
    },
    count: async (metric: "taskRejectionsTotal" | "taskResultsTotal") =>
      (await metrics[metric].get()).values.reduce((sum, { value }) => sum + value, 0),
  };
};

/** Returns a histogram's count and sum. */
const readHistogram = async (histogram: Metrics["taskRecovery"]) => {
  const { values } = await histogram.get();
  const valueOf = (part: string) => values.find(({ metricName }) => metricName?.endsWith(part))?.value;
  return [valueOf("_count"), valueOf("_sum")];
};

const put = { verb: "update", resource: "fencedtasks/status" };

test("reports a task's lifecycle in its status and events", async () => {
  const { tasks, status, told, count } = await start();
  await tasks.send(ref, begun(1n));
  await tasks.send(ref, {
    kind: "checkpoint",
    sequence: 7,
    value: "row 700",
    token: 1n as Token,
    speaker: { owner: owner(1n), holds: true },
  });
  await tasks.send(ref, begun(2n));
  expect(await tasks.send(ref, ended(1n, "Succeeded"))).toMatchObject({ outcome: "stale" });
  expect(await tasks.send(ref, ended(2n, "Succeeded"))).toMatchObject({ outcome: "accepted" });
  expect(await status()).toMatchObject({
    state: "Succeeded",
    generation: "2",
    attemptId: "import-2",
    checkpoint: { sequence: "7", value: "row 700", token: "1" },
    attempts: [
      { attemptId: "import-1", token: "1", outcome: "Moved", reason: "Superseded", checks: 2, refusals: 1 },
      { attemptId: "import-2", token: "2", outcome: "Succeeded", checks: 2, refusals: 0 },
    ],
    conditions: [{ type: "Complete", status: "True" }],
  });
  expect(told()).toEqual([
    "AttemptStarted: import-1 (token 1) started",
    "AttemptMoved: import-1 (token 1) lost its resource, pod or node (Superseded): this does not count as a failure",
    "AttemptStarted: import-2 (token 2) started, from checkpoint 7",
    "StaleAttemptRefused: import-1 (token 1) is no longer the current attempt: its update was rejected",
    "TaskSucceeded: the task completed",
  ]);
  expect(await count("taskRejectionsTotal")).toBe(1);
  expect(await count("taskResultsTotal")).toBe(1);
});

test("measures the recovery time from a moved attempt to the next attempt", async () => {
  const { clock, tasks, metrics } = await start();
  const moved = { kind: "ended", id: "", token: 1n as Token, outcome: "Moved", reason: "NodeLost" } as const;
  await tasks.send(ref, begun(1n));
  await tasks.send(ref, { ...moved, openEffects: 0, maxAttempts: 1 });
  await clock.advance(40_000);
  await tasks.send(ref, begun(2n));
  await tasks.send(ref, begun(3n));
  expect(await readHistogram(metrics.taskRecovery)).toEqual([1, 40]);
});

test("counts the side effects of all attempts in the current run", async () => {
  const { effects, tasks, metrics } = await start();
  effects.push(1n, 2n);
  for (const token of [1n, 2n]) await tasks.send(ref, begun(token));
  expect(await readHistogram(metrics.taskEffects)).toEqual([0, 0]);
  await tasks.send(ref, ended(2n, "Failed"));
  await expect.poll(() => readHistogram(metrics.taskEffects)).toEqual([1, 2]);
  await tasks.send(ref, retry);
  effects.push(3n);
  await tasks.send(ref, begun(3n));
  await tasks.send(ref, ended(3n, "Succeeded"));
  await expect.poll(() => readHistogram(metrics.taskEffects)).toEqual([2, 3]);
  // An external Job starts a new run.
  await tasks.send(ref, { ...begun(4n), newRun: true } as TaskMessage);
  await tasks.send(ref, ended(4n, "Succeeded"));
  await expect.poll(() => readHistogram(metrics.taskEffects)).toEqual([3, 3]);
});

test("a cleanup based on a stale read does not overwrite a success", async () => {
  const { api, tasks, status } = await start();
  await tasks.send(ref, begun(1n));
  // The controller's write is in flight when the attempt ends.
  api.fault(put, async (serve) => {
    expect(await tasks.send(ref, ended(1n, "Succeeded"))).toMatchObject({ outcome: "accepted" });
    return serve();
  });
  const moved = { outcome: "Moved", reason: "NodeLost" } as const;
  const cleanUp = {
    kind: "ended",
    id: "",
    token: 1n as Token,
    ...moved,
    openEffects: 0,
    maxAttempts: 1,
  } as const;
  expect(await tasks.send(ref, cleanUp)).toMatchObject({ outcome: "accepted", changed: false });
  expect(await status()).toMatchObject({ state: "Succeeded", attempts: [{ outcome: "Succeeded" }] });
});

test.each([
  ["applied without a response", responseLost],
  ["lost in transit", requestLost],
])("a write that is %s takes effect once and emits one event", async (_, fault) => {
  const { api, tasks, status, told } = await start();
  await tasks.send(ref, begun(1n));
  await tasks.send(ref, ended(1n, "Failed"));
  api.fault(put, fault);
  expect(await tasks.send(ref, retry)).toMatchObject({ outcome: "accepted", changed: true });
  expect(await status()).toMatchObject({ state: "Pending", decision: { action: "retry", by: "ann" } });
  await tasks.send(ref, begun(2n));
  api.fault(put, fault);
  expect(await tasks.send(ref, ended(1n, "Succeeded"))).toMatchObject({ outcome: "stale" });
  expect(await status()).toMatchObject({ refusals: 1 });
  expect(told().filter((event) => event.startsWith("TaskRetried"))).toEqual([
    "TaskRetried: retried by ann: the disk is larger now",
  ]);
});

test("returns write failures without emitting events", async () => {
  const { api, client, tasks, told } = await start();
  api.fault(put, notConnected);
  expect(await tasks.send(ref, begun(1n))).toMatchObject({ outcome: "unavailable" });
  api.fault(put, respondWithStatus("Conflict"), 10);
  expect(await tasks.send(ref, begun(1n))).toMatchObject({ outcome: "unavailable" });
  await client.remove(fencedTaskKind, ref, {});
  expect(await tasks.send(ref, begun(1n))).toEqual({ outcome: "absent" });
  expect(told()).toEqual([]);
});

test("reports a deleted task as absent if its update returns a conflict", async () => {
  const { api, client, tasks, told } = await start();
  api.fault(
    put,
    deletedWithConflict(() => client.remove(fencedTaskKind, ref, {})),
  );
  expect(await tasks.send(ref, begun(1n))).toEqual({ outcome: "absent" });
  expect(told()).toEqual([]);
});
