import { group, version } from "../api/names.ts";
import type { Policy } from "./policy.ts";

/** The coordinator creates tasks for workers that may not create Jobs. `ours` matches Fenceline's accounts. */
export const ownTaskPolicy = (ours: string): Policy => ({
  name: "own-tasks",
  comment:
    "Fenceline's accounts create only FencedTasks without Jobs, and delete only finished ones with a TTL.",
  rules: [{ group, version, resources: ["fencedtasks"], operations: ["CREATE", "DELETE"] }],
  matchConditions: [{ name: "ours", expression: ours }],
  validations: [
    {
      expression: "object == null || !has(object.spec.jobTemplate)",
      message: "Fenceline creates only FencedTasks without spec.jobTemplate",
      reason: "Forbidden",
    },
    {
      expression:
        "object != null || has(oldObject.spec.ttlSecondsAfterFinished) && has(oldObject.status) && oldObject.status.state in ['Succeeded', 'Failed']",
      message: "Fenceline deletes only finished FencedTasks with spec.ttlSecondsAfterFinished",
      reason: "Forbidden",
    },
  ],
});
