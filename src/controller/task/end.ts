/**
 * How an attempt ended, by what its pod, its Job and the Lease of the resource show.
 *
 * | its work | the Lease | end |
 * | --- | --- | --- |
 * | done: the app ended with 0 | names it, or says that it gave the resource back | Succeeded |
 * | done | says that it lost the resource | Moved |
 * | done | has forgotten it | Unknown |
 * | failed: the app's own exit code | says that it lost the resource | Moved |
 * | failed | else | Failed |
 * | moved: ended from outside | | Moved |
 * | works, or nothing shows it | says that it lost the resource, or did not renew it | Moved |
 * | works, its app never started | says for 10 s that it gave the resource back | Moved |
 * | works | else | none; Failed when it is over time |
 * | nothing shows it | names it | none; Failed when it is over time |
 * | nothing shows it | else, for 10 s | Moved where its Job goes on, else Unknown |
 */
import { agentContainer, gateContainer, lostExitCode } from "../../api/agent-config.ts";
import type { AttemptPod, JobObject } from "../../api/k8s.ts";
import { type LeaseView, validCredit } from "../../core/lease.ts";
import type { AttemptEnd, TaskAttempt } from "../../core/task.ts";

/** What became of the work of one attempt. */
export type SeenWork =
  | { kind: "working"; started: boolean }
  | { kind: "done" }
  | { kind: "failed"; reason: string }
  | { kind: "moved"; reason: string }
  /** Neither a pod nor a Job that has counted it. `goesOn`: its Job is there, and may start another pod. */
  | { kind: "gone"; goesOn: boolean };

/** What the Lease says of one attempt. `expired`: it names it, and nobody has renewed it for its whole term. */
export type SeenRight = "held" | "expired" | "released" | "lost" | "forgotten";

export type SeenEnd = Pick<AttemptEnd, "outcome" | "reason">;

type JobState = "complete" | "failed" | "late" | "exhausted" | "unfinished";

export const jobState = ({ spec, status }: JobObject): JobState => {
  const has = (types: readonly string[], reason?: string) =>
    status?.conditions?.some(
      (each) =>
        types.includes(each.type) && each.status === "True" && (reason ?? each.reason) === each.reason,
    ) === true;
  if (has(["Complete", "SuccessCriteriaMet"]) || (status?.succeeded ?? 0) > 0) return "complete";
  // The target is set first, and the end when its pods have ended.
  if (has(["Failed", "FailureTarget"], "DeadlineExceeded")) return "late";
  // Its app failed once too often, and the controller of Jobs deletes the pod that restarted it.
  if (
    spec.template?.spec?.restartPolicy === "OnFailure" &&
    has(["Failed", "FailureTarget"], "BackoffLimitExceeded")
  )
    return "exhausted";
  return has(["Failed"]) ? "failed" : "unfinished";
};

const ours: readonly string[] = [agentContainer, gateContainer];

const endedPod = ({ metadata, status }: AttemptPod, job: JobState | undefined): SeenWork => {
  const containers = [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])];
  const exits = containers.map(({ name, state }) => ({ name, code: state?.terminated?.exitCode ?? 0 }));
  if (exits.some(({ name, code }) => name === agentContainer && code === lostExitCode))
    return { kind: "moved", reason: "LeaseLost" };
  if (status?.phase === "Succeeded") return { kind: "done" };
  if (job === "late") return { kind: "failed", reason: "DeadlineExceeded" };
  const disruption = status?.conditions?.find(
    (each) => each.type === "DisruptionTarget" && each.status === "True",
  );
  if (disruption !== undefined) return { kind: "moved", reason: disruption.reason ?? "Disrupted" };
  if (job === "exhausted") return { kind: "failed", reason: "BackoffLimitExceeded" };
  if (metadata.deletionTimestamp !== undefined) return { kind: "moved", reason: "PodDeleted" };
  return exits.some(({ name, code }) => !ours.includes(name) && code !== 0)
    ? { kind: "failed", reason: "ExitCode" }
    : { kind: "moved", reason: status?.reason ?? "NotStarted" };
};

const withoutPod = (job: JobState | undefined): SeenWork => {
  switch (job) {
    case "complete":
      return { kind: "done" };
    case "late":
      return { kind: "failed", reason: "DeadlineExceeded" };
    case "exhausted":
      return { kind: "failed", reason: "BackoffLimitExceeded" };
    case "failed":
      // A pod that failed by itself stays with its Job.
      return { kind: "moved", reason: "PodDeleted" };
    default:
      return { kind: "gone", goesOn: job === "unfinished" };
  }
};

export const workOf = (pod: AttemptPod | undefined, job: JobObject | undefined): SeenWork => {
  const state = job === undefined ? undefined : jobState(job);
  if (pod === undefined) return withoutPod(state);
  const { phase, containerStatuses } = pod.status ?? {};
  return phase === "Succeeded" || phase === "Failed"
    ? endedPod(pod, state)
    : {
        kind: "working",
        started:
          containerStatuses?.some(({ state }) => (state?.running ?? state?.terminated) !== undefined) ===
          true,
      };
};

export const rightOf = (
  lease: LeaseView | undefined,
  { owner, token }: NonNullable<TaskAttempt["held"]>,
  expired: boolean,
): SeenRight => {
  const credit = lease === undefined ? undefined : validCredit(lease);
  if (lease === undefined || credit === undefined) return "forgotten";
  if (lease.holder === owner && credit.token === token) return expired ? "expired" : "held";
  const past = lease.ended.find(({ holder }) => holder === owner);
  if (past === undefined) return "forgotten";
  return past.reason === "released" ? "released" : "lost";
};

/** For how long nothing may show an attempt that gave its resource back: its last words may be on their way. */
export const unseenMs = 10_000;

/** It had the resource and gave it back before its app ever started: its pod waits for another turn. */
export const isIdle = (work: SeenWork, right: SeenRight): boolean =>
  work.kind === "working" && !work.started && right === "released";

const moved = (reason: string): SeenEnd => ({ outcome: "Moved", reason });

/** `late`: why it is over time. `rightMs`: for how long the Lease has said so. */
export const endOf = (
  work: SeenWork,
  right: SeenRight,
  { late, rightMs }: { late: string | undefined; rightMs: number },
): SeenEnd | undefined => {
  if (work.kind === "moved") return moved(work.reason);
  if (right === "lost") return moved("LeaseLost");
  switch (work.kind) {
    case "done":
      return right === "forgotten"
        ? { outcome: "Unknown", reason: "LeaseForgotten" }
        : { outcome: "Succeeded", reason: "Completed" };
    case "failed":
      return { outcome: "Failed", reason: work.reason };
    case "working":
    case "gone":
      if (right === "expired") return moved("LeaseExpired");
      if (work.kind === "working" || right === "held") {
        if (late !== undefined) return { outcome: "Failed", reason: late };
        return isIdle(work, right) && rightMs >= unseenMs ? moved("NotStarted") : undefined;
      }
      if (rightMs < unseenMs) return undefined;
      return work.goesOn ? moved("PodDeleted") : { outcome: "Unknown", reason: "EndUnseen" };
  }
};
