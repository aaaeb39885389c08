import { describe, expect, test } from "vitest";
import { agentContainer, gateContainer, lostExitCode } from "../../api/agent-config.ts";
import { parseFencedTask } from "../../api/fenced-task.ts";
import type { AttemptPod, JobObject } from "../../api/k8s.ts";
import { newTask, type Task, type TaskAttempt } from "../../core/task.ts";
import { wallTime } from "../../core/time.ts";
import type { Token } from "../../core/token.ts";
import { jobNameLabel } from "../../api/names.ts";
import { planTask, type TaskPlan, type TaskView } from "./plan.ts";
import { emptyPodHistory } from "./pod-history.ts";

const start = wallTime(0n);
const uid = "the-task";

/** A Job of the task, unless `owner` is another one. */
const job = (name: string, condition?: string, spec: JobObject["spec"] = {}, owner = uid): JobObject => {
  const [type = "", reason] = condition?.split(" ") ?? [];
  return {
    metadata: {
      name,
      namespace: "shop",
      uid: `${name}-uid`,
      resourceVersion: "1",
      ownerReferences: [{ uid: owner }],
    },
    spec,
    status: { conditions: condition === undefined ? [] : [{ type, status: "True", reason }] },
  };
};

interface PodOf {
  phase?: string;
  exit?: number;
  agent?: number;
  gate?: number;
  disruption?: string;
  reason?: string;
  deleted?: boolean;
  running?: boolean;
}

const pod = ({
  phase = "Running",
  exit,
  agent,
  gate,
  disruption,
  reason,
  deleted,
  running,
}: PodOf): AttemptPod => {
  const ended = (name: string, exitCode: number | undefined) => ({
    name,
    state: exitCode === undefined ? (running === true ? { running: {} } : {}) : { terminated: { exitCode } },
  });
  return {
    metadata: {
      name: "import-1-x",
      namespace: "shop",
      uid: "pod-1",
      resourceVersion: "1",
      labels: { [jobNameLabel]: "import-1" },
      ...(deleted === true && { deletionTimestamp: "2026-01-01T00:00:00Z" }),
    },
    spec: {
      restartPolicy: "Never",
      initContainers: [{ name: agentContainer, restartPolicy: "Always" }, { name: gateContainer }],
      containers: [{ name: "app" }],
    },
    status: {
      phase,
      reason,
      conditions:
        disruption === undefined ? [] : [{ type: "DisruptionTarget", status: "True", reason: disruption }],
      initContainerStatuses: [ended(agentContainer, agent), ended(gateContainer, gate)],
      containerStatuses: [ended("app", exit)],
    },
  };
};

const planned: TaskAttempt = { id: "import-1", start, checks: 0, refusals: 0 };
const holding: TaskAttempt = { ...planned, held: { owner: "pod:pod-1/a", token: 5n as Token } };
const over = (reason: string, outcome: "Failed" | "Moved" = "Failed"): TaskAttempt => ({
  ...holding,
  end: { outcome, reason, openEffects: 0, time: start },
});

interface Given extends Partial<Omit<TaskView, "object" | "task" | "since">> {
  spec?: object;
  deleted?: boolean;
  task?: Partial<Task>;
  since?: Partial<TaskView["since"]>;
}

const viewOf = ({ spec, deleted, task, since, ...rest }: Given): TaskView => ({
  object: parseFencedTask({
    metadata: {
      name: "import",
      namespace: "shop",
      uid,
      resourceVersion: "1",
      ...(deleted === true && { deletionTimestamp: "2026-01-01T00:00:00Z" }),
    },
    spec: { resource: "orders", jobTemplate: { spec: {} }, ...spec },
  }),
  task: { ...newTask, attemptsStarted: task?.attempts?.length ?? 0, ...task },
  jobs: [],
  pods: [],
  history: emptyPodHistory,
  hasLease: true,
  right: "held",
  since: { pod: 0, right: 0, held: 0, checkpoint: 0, job: 0, end: 0, ...since },
  leaseMs: Infinity,
  pauseMs: 0,
  ...rest,
});

const textOf = (plan: TaskPlan): string => {
  switch (plan.kind) {
    case "wait":
      return plan.ms === Infinity ? "wait" : `wait ${plan.ms}`;
    case "end":
      return `${plan.attempt.id} ${plan.end.outcome}: ${plan.end.reason}${plan.revokes === true ? ", revoked" : ""}`;
    case "working":
      return `working under ${plan.token}`;
    case "attempt":
      return `make ${plan.id}`;
    case "blocked":
      return `${plan.id} blocked: ${plan.why?.reason}`;
    case "restored":
      return plan.kind;
    case "delete":
      return `delete ${plan.jobs.map(({ metadata }) => metadata.name).join()}`;
    default:
      return `${plan.kind} ${plan.job.metadata.name} ${Object.values(plan.change).join()}`;
  }
};

const works: Partial<Task> = { state: "Running", generation: 5n as Token, attempts: [holding] };
const cancelled: Partial<Task> = { ...works, state: "Failed" };
const waits: Partial<Task> = { attempts: [planned] };
const podMissing = {
  ...waits,
  reason: "PodMissing",
  refusal: "the Job import-1 has no pod: kubectl describe job import-1 -n shop says why",
};
const done = [pod({ phase: "Succeeded", exit: 0 })];
const failed = [pod({ phase: "Failed", exit: 1 })];
const running = [pod({ running: true })];
const exhausted = job("import-1", "Failed BackoffLimitExceeded", {
  template: { spec: { restartPolicy: "OnFailure" } },
});

describe("an attempt that holds the resource", () => {
  test.each<[string, Given, string]>([
    ["works", { pods: running, leaseMs: 9000 }, "wait 9000"],
    ["its app is seen to run", { pods: running, task: { ...works, state: "Leased" } }, "working under 5"],
    ["its app is about to start", { pods: [pod({})], task: { ...works, state: "Leased" } }, "wait"],
    ["the app ended with 0", { pods: done }, "import-1 Succeeded: Completed"],
    [
      "with 0, and the resource was given back",
      { pods: done, right: "released" },
      "import-1 Succeeded: Completed",
    ],
    [
      "with 0, the lease ran out, nobody took it",
      { pods: done, right: "expired" },
      "import-1 Succeeded: Completed",
    ],
    [
      "with 0, after somebody else got the resource",
      { pods: done, right: "lost" },
      "import-1 Moved: LeaseLost",
    ],
    [
      "with 0, and the Lease knows nothing of it",
      { pods: done, right: "forgotten" },
      "import-1 Unknown: LeaseForgotten",
    ],
    [
      "with 0, and its agent says that the resource was lost before",
      { pods: [pod({ phase: "Succeeded", exit: 0, agent: lostExitCode })] },
      "import-1 Moved: LeaseLost",
    ],
    ["the app's own exit code", { pods: failed }, "import-1 Failed: ExitCode"],
    ["its own exit code, after a loss", { pods: failed, right: "lost" }, "import-1 Moved: LeaseLost"],
    [
      "stopped because its agent lost the resource",
      { pods: [pod({ phase: "Failed", exit: 143, agent: lostExitCode })] },
      "import-1 Moved: LeaseLost",
    ],
    [
      "evicted, preempted, drained",
      { pods: [pod({ phase: "Failed", exit: 137, disruption: "EvictionByEvictionAPI" })] },
      "import-1 Moved: EvictionByEvictionAPI",
    ],
    [
      "its pod was deleted",
      { pods: [pod({ phase: "Failed", exit: 143, deleted: true })] },
      "import-1 Moved: PodDeleted",
    ],
    [
      "its node was lost",
      { pods: [pod({ phase: "Failed", reason: "NodeLost" })] },
      "import-1 Moved: NodeLost",
    ],
    ["it works, and its lease ran out", { pods: running, right: "expired" }, "import-1 Moved: LeaseExpired"],
    [
      "it works, and the resource was taken away",
      { pods: running, right: "lost" },
      "import-1 Moved: LeaseLost",
    ],
    ["it gave the resource back, its pod still ends", { pods: running, right: "released" }, "wait"],
    [
      "it gave the resource back before its app started, and waits for another turn",
      { pods: [pod({})], right: "released", since: { right: 10_000 } },
      "import-1 Moved: NotStarted",
    ],
    [
      "its pod is gone, its Job says Complete",
      { jobs: [job("import-1", "Complete")], right: "released" },
      "import-1 Succeeded: Completed",
    ],
    [
      "its pod is gone, its Job has failed",
      { jobs: [job("import-1", "Failed BackoffLimitExceeded")] },
      "import-1 Moved: PodDeleted",
    ],
    [
      "its pod is gone, its Job has restarted the app until it gave up",
      { jobs: [exhausted] },
      "import-1 Failed: BackoffLimitExceeded",
    ],
    [
      "and deletes the pod",
      { jobs: [exhausted], pods: [pod({ phase: "Failed", exit: 143, deleted: true })] },
      "import-1 Failed: BackoffLimitExceeded",
    ],
    [
      "its pod is gone, its Job was suspended",
      { jobs: [job("import-1", undefined, { suspend: true })], right: "released", since: { right: 10_000 } },
      "import-1 Moved: PodDeleted",
    ],
    ["nothing shows it, but its lease is renewed", {}, "wait"],
    ["nothing shows it, and its lease ran out", { right: "expired" }, "import-1 Moved: LeaseExpired"],
    [
      "nothing shows it since it gave the resource back",
      { right: "released", since: { right: 4000 } },
      "wait 6000",
    ],
    ["and nothing for 10 s", { right: "released", since: { right: 10_000 } }, "import-1 Unknown: EndUnseen"],
    ["it was cancelled", { pods: running, jobs: [job("import-1")], task: cancelled }, "stop import-1 1"],
    [
      "and its Job was told so",
      { pods: running, jobs: [job("import-1", undefined, { activeDeadlineSeconds: 1 })], task: cancelled },
      "import-1 Moved: Cancelled",
    ],
    ["it was cancelled, and has no Job", { task: cancelled }, "import-1 Moved: Cancelled, revoked"],
    [
      "it was cancelled, and has given the resource back",
      { task: cancelled, right: "released" },
      "import-1 Moved: Cancelled",
    ],
  ])("%s", (_name, given, plan) => {
    expect(textOf(planTask(viewOf({ task: works, ...given })))).toBe(plan);
  });

  test.each<[string, object, Partial<TaskView["since"]>, string]>([
    ["within its time", { activeDeadlineSeconds: 60 }, { held: 20_000 }, "wait 40000"],
    ["over its time", { activeDeadlineSeconds: 60 }, { held: 60_000 }, "stop import-1 1"],
    [
      "over the time that a template from a CronJob gives",
      { jobTemplate: { spec: { activeDeadlineSeconds: 60 } } },
      { held: 60_000 },
      "stop import-1 1",
    ],
    [
      "a checkpoint came in time",
      { activeDeadlineSeconds: 60, progressDeadlineSeconds: 10 },
      { held: 30_000, checkpoint: 4000 },
      "wait 6000",
    ],
    [
      "no checkpoint came in time",
      { activeDeadlineSeconds: 60, progressDeadlineSeconds: 10 },
      { held: 30_000, checkpoint: 10_000 },
      "stop import-1 1",
    ],
  ])("%s", (_name, spec, since, plan) => {
    const view = { task: works, pods: running, spec, since };
    expect(textOf(planTask(viewOf({ ...view, jobs: [job("import-1")] })))).toBe(plan);
  });

  test("revokes the lease after a deadline if there is no Job to stop", () => {
    const view = { task: works, spec: { progressDeadlineSeconds: 10 }, since: { checkpoint: 10_000 } };
    expect(textOf(planTask(viewOf(view)))).toBe("import-1 Failed: ProgressDeadlineExceeded, revoked");
  });
});

describe("an attempt that waits for the resource", () => {
  const jobs = [job("import-1")];
  test.each<[string, Given, string]>([
    ["its Job was made a moment ago", { jobs }, "wait 30000"],
    ["its Job still has no pod", { jobs, since: { job: 30_000 } }, "import-1 blocked: PodMissing"],
    ["its Job has no pod, which is on record", { jobs, since: { job: 60_000 }, task: podMissing }, "wait"],
    [
      "its Job has a pod after all",
      { jobs, pods: [pod({})], task: podMissing },
      "import-1 blocked: undefined",
    ],
    [
      "its Job is suspended: there is no pod to miss",
      { jobs: [job("import-1", undefined, { suspend: true })], since: { job: 60_000 } },
      "wait",
    ],
    ["its Job is not there", {}, "make import-1"],
    ["its Job was refused a moment ago", { pauseMs: 20_000 }, "wait 20000"],
    [
      "a Job of its name is somebody else's",
      { jobs: [job("import-1", undefined, {}, "other")] },
      "make import-1",
    ],
    [
      "its pod was evicted",
      { jobs, pods: [pod({ phase: "Failed", disruption: "Evicted" })] },
      "import-1 Moved: Evicted",
    ],
    [
      "its gate let nobody in",
      { jobs, pods: [pod({ phase: "Failed", gate: 1 })] },
      "import-1 Moved: NotStarted",
    ],
    ["it skipped its turn", { jobs, pods: done }, "import-1 Moved: NotStarted"],
    ["the task is suspended", { jobs, spec: { suspend: true } }, "import-1 Moved: Suspended"],
    ["the task has ended", { jobs, task: { ...waits, state: "Succeeded" } }, "import-1 Moved: NotNeeded"],
  ])("%s", (_name, given, plan) => {
    expect(textOf(planTask(viewOf({ task: waits, ...given })))).toBe(plan);
  });
});

describe("the next attempt", () => {
  const again: Partial<Task> = { attempts: [over("ExitCode")], reason: "ExitCode" };
  const suspended = job("import-1", undefined, { suspend: true });
  test.each<[string, Given, string]>([
    ["the first one, at once", {}, "make import-1"],
    ["after the back-off", { task: again, since: { end: 10_000 } }, "make import-2"],
    ["not before", { task: again, since: { end: 4000 } }, "wait 6000"],
    ["at once, where somebody asked for it", { task: { ...again, reason: "Retried" } }, "make import-2"],
    [
      "under a number that no Job from elsewhere has had",
      {
        task: { ...again, attempts: [{ ...over("ExitCode"), id: "import-3" }, over("ExitCode")] },
        since: { end: 10_000 },
      },
      "make import-4",
    ],
    ["none while suspended", { spec: { suspend: true } }, "wait"],
    ["none without a template: attempts come from outside", { spec: { jobTemplate: undefined } }, "wait"],
    ["none of a task that is being deleted", { deleted: true }, "wait"],
    ["none after success", { task: { ...again, state: "Succeeded" }, since: { end: 60_000 } }, "wait"],
    ["none before somebody has looked", { task: { ...again, state: "NeedsReconciliation" } }, "wait"],
    [
      "none while the last Job is suspended by somebody else: it goes on later",
      { task: again, jobs: [suspended], since: { end: 60_000 } },
      "wait",
    ],
    [
      "none while the last Job goes on without the pod that was its attempt: the next one is to come",
      { task: again, jobs: [job("import-1")], since: { end: 60_000 } },
      "wait",
    ],
  ])("%s", (_name, given, plan) => {
    expect(textOf(planTask(viewOf(given)))).toBe(plan);
  });
});

describe("a Job whose attempt has ended", () => {
  const spec = { suspend: true };
  const kept = { suspend: true, jobTemplate: { spec: { ttlSecondsAfterFinished: 60 } } };
  const finished = [job("import-1", "Failed")];
  const waited = { ...over("Suspended", "Moved"), held: undefined };
  test.each<[string, Given, string]>([
    [
      "was ended while it waited: stopped",
      { spec, jobs: [job("import-1")], task: { attempts: [waited] } },
      "stop import-1 1",
    ],
    ["ended itself with a reason as ours: ends by itself", { spec, jobs: [job("import-1")] }, "wait"],
    [
      "is told so once",
      {
        spec,
        jobs: [job("import-1", undefined, { activeDeadlineSeconds: 1 })],
        task: { attempts: [waited] },
      },
      "wait",
    ],
    ["ends by itself", { spec, jobs: [job("import-1")], task: { attempts: [over("ExitCode")] } }, "wait"],
    [
      "has finished: stays as long as its template says",
      { spec: kept, jobs: finished },
      "expire import-1 60",
    ],
    [
      "and is told so once",
      { spec: kept, jobs: [job("import-1", "Failed", { ttlSecondsAfterFinished: 60 })] },
      "wait",
    ],
    [
      "stays while somebody has to look at it",
      {
        spec: kept,
        jobs: finished,
        task: { state: "NeedsReconciliation", attempts: [over("EffectUnknown")] },
      },
      "wait",
    ],
  ])("%s", (_name, given, plan) => {
    expect(textOf(planTask(viewOf({ task: { attempts: [over("DeadlineExceeded")] }, ...given })))).toBe(plan);
  });
});
