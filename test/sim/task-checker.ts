/** Invariants for every task status write. They are defined in docs/development/mutants.md. */
import { isDeepStrictEqual } from "node:util";
import { hasEnded, isWorking, type Task, type TaskAttempt } from "../../src/core/task.ts";
import { type TaskExecution, stepsEach } from "./task-pods.ts";

/** Omits the fields that a superseded attempt may change: its own record and the rejection count. */
const withoutOwn = (task: Task, token: bigint) => ({
  ...task,
  refusals: 0,
  attempts: task.attempts.filter(({ held }) => held?.token !== token),
});

const endOf = ({ id, held, end }: TaskAttempt): string => `${id} ${held?.token} ${end?.outcome}`;

/** Returns the violations in a task update. `by` is the token of the request that caused it. */
export const checkTaskUpdate = (
  before: Task,
  after: Task,
  deeds: TaskExecution,
  by: bigint | undefined,
): string[] => {
  const wrong: string[] = [];
  const must = (holds: boolean, what: string) => void (holds || wrong.push(what));
  must(
    by === undefined ||
      by >= before.generation ||
      isDeepStrictEqual(withoutOwn(before, by), withoutOwn(after, by)),
    `late: an update with token ${by} changed more than its own attempt at generation ${before.generation}`,
  );
  const known = before.attempts.map(endOf);
  const ends = after.attempts.filter(
    (attempt) => attempt.end !== undefined && !known.includes(endOf(attempt)),
  );
  for (const { id, held, end } of ends) {
    const isClaimed = end?.outcome === "Succeeded" || ["ExitCode", "Failed"].includes(end?.reason ?? "");
    must(
      !isClaimed || deeds.ends.get(held?.token ?? 0n) === end?.outcome,
      `invented: ${id} is recorded as ${end?.outcome} under ${held?.token}, which was not its actual outcome`,
    );
  }
  must(
    after.failures <= before.failures || ends.some(({ end }) => end?.outcome === "Failed"),
    "tries: a failure was counted without a failed attempt",
  );
  const isDecided = !isDeepStrictEqual(before.decision, after.decision);
  const isMoved = after.state !== before.state;
  const counted = ends.some(({ held }) => held === undefined || held.token === before.generation);
  must(
    !isMoved || isDecided || isWorking(after) || counted || after.reason === "EffectUnknown",
    `adopted: ${before.state} became ${after.state} (${after.reason}) without an outcome from the current attempt`,
  );
  must(
    !isMoved || isDecided || !hasEnded(before),
    `again: ${before.state} became ${after.state} without an operator decision`,
  );
  must(
    after.state !== "Succeeded" || !isMoved || isDecided || deeds.steps.size === stepsEach,
    `skipped: it succeeded with ${deeds.steps.size} of ${stepsEach} steps`,
  );
  const working = after.attempts.filter(({ held, end }) => held !== undefined && end === undefined);
  must(working.length <= 1, `two: ${working.map(({ id }) => id).join(" and ")} are current at the same time`);
  return wrong;
};
