/** The Job that makes one attempt at a task: as the template says, but for what the task decides. */
import type { FencedTask } from "../../api/fenced-task.ts";
import { injectLabel, podAnnotations } from "../../api/injection.ts";
import { type JobObject, jobSchema } from "../../api/k8s.ts";
import { apiVersion, taskLabel } from "../../api/names.ts";
import type { Draft } from "../../kube/types.ts";

/**
 * When an attempt is over, and whether there is another, is the task's to say. And a Job stays until its end is on
 * record, or nobody would know whether its work was done.
 */
const decidedByTask: readonly string[] = [
  "activeDeadlineSeconds",
  "backoffLimitPerIndex",
  "completionMode",
  "manualSelector",
  "maxFailedIndexes",
  "podFailurePolicy",
  "selector",
  "successPolicy",
  "ttlSecondsAfterFinished",
];

type Fields = Readonly<Record<string, unknown>>;

/** What is no object is left out: the API server says what is missing then. */
const fieldsOf = (value: unknown): Fields =>
  typeof value === "object" && value !== null ? (value as Fields) : {};

/** What the template says of times, and leaves to the task. */
export const templateOf = ({ spec }: FencedTask): JobObject["spec"] =>
  jobSchema.shape.spec.safeParse(spec.jobTemplate?.["spec"]).data ?? {};

export const isOwned = ({ metadata }: JobObject, task: FencedTask): boolean =>
  metadata.ownerReferences?.some(({ uid }) => uid === task.metadata.uid) === true;

export const attemptJob = ({ metadata, spec }: FencedTask, id: string): Draft<JobObject> => {
  const { namespace, name, uid } = metadata;
  const job = fieldsOf(spec.jobTemplate);
  const jobSpec = fieldsOf(job["spec"]);
  const pod = fieldsOf(jobSpec["template"]);
  const notes = (of: Fields, labels: Fields = {}, annotations: Fields = {}) => {
    const own = fieldsOf(of["metadata"]);
    return {
      labels: { ...fieldsOf(own["labels"]), ...labels, [taskLabel]: name } as Record<string, string>,
      annotations: { ...fieldsOf(own["annotations"]), ...annotations } as Record<string, string>,
    };
  };
  const decided = {
    parallelism: 1,
    completions: 1,
    backoffLimit: 0,
    podReplacementPolicy: "Failed",
    template: {
      metadata: notes(pod, { [injectLabel]: "true" }, { [podAnnotations.resources]: spec.resource }),
      spec: { ...fieldsOf(pod["spec"]), restartPolicy: "Never" },
    },
  };
  const kept = Object.entries(jobSpec).filter(([field]) => !decidedByTask.includes(field));
  const owner = { apiVersion, kind: "FencedTask", name, uid, controller: true };
  return {
    metadata: { ...notes(job), namespace, name: id, ownerReferences: [owner] },
    spec: { ...(Object.fromEntries(kept) as JobObject["spec"]), ...decided },
  };
};
