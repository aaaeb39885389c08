/** Records why somebody is refused where people look: `kubectl describe pod` shows no probe's body. */
import { codeOfCondition, withCode } from "../api/checks.ts";
import type { Problem, ProblemCode } from "../api/problem.ts";
import type { EventRecorder } from "../kube/events.ts";
import { keyOf, type ResourceName } from "../kube/leases.ts";
import type { Principal } from "./auth.ts";

/** What asking again does not change, until a person does something. */
const forPeople: ReadonlySet<ProblemCode> = new Set([
  "forbidden",
  "unknown_resource",
  "not_ready",
  "tokens_exhausted",
]);

/**
 * A refusal with `retryAfterMs` passes by itself. Except for a boundary that does not answer (`outcome_unknown` with a
 * condition): that may need a person all the same.
 */
const needsPerson = ({ code, condition, retryAfterMs }: Problem): boolean =>
  code === "outcome_unknown" ? condition !== undefined : forPeople.has(code) && retryAfterMs === undefined;

/** The check of `fenceline doctor` that finds the reason. */
const codeOf = ({ code, condition = "" }: Problem) =>
  code === "forbidden" ? "FL009" : codeOfCondition(condition.replace(/\/.*/, ""));

/**
 * Records on a pod why it is granted nothing. Only there: who may not acquire a resource writes nothing beside it, and
 * nothing in another namespace.
 */
export const makeAcquireRefusalEvents =
  (events: Pick<EventRecorder, "record">) =>
  ({ identity, pod, user }: Principal, resource: ResourceName, why: Problem): void => {
    const [, namespace] = /^system:serviceaccount:([^:]+):/.exec(user.username) ?? [];
    if (pod === undefined || namespace === undefined) return;
    if (!needsPerson(why)) return;
    events.record({
      regarding: { apiVersion: "v1", kind: "Pod", namespace, name: pod, uid: identity.slice("pod:".length) },
      reason: "Waiting",
      note: withCode(codeOf(why), `${pod} waits for ${keyOf(resource)}: ${why.detail}`),
    });
  };
