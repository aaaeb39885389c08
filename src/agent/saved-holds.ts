/**
 * What an agent keeps for the one that comes after it in the same pod, in a small volume of its own. Who finds nothing, or
 * nothing that can be read, has no right.
 */
import path from "node:path";
import { type LossReason, parseLossReason } from "../core/loss.ts";
import { parseCheckpoint, type TaskCheckpoint } from "../holder/task-client.ts";
import { type Grant, readGrant } from "../holder/wire.ts";
import { fs } from "../runtime/builtin.ts";
import { type Moment, readMoment } from "../runtime/moment.ts";
import { replaceFile } from "./files.ts";

/** Of one resource. */
export interface SavedHold {
  /** Written before the coordinator hears of it, so that it is the same acquisition after a restart. */
  attempt: string;
  /** What was granted last, with the term that was answered last. */
  grant?: Grant;
  /** Until when the right may be relied on. */
  deadline?: Moment;
  /** The right is over, and why. */
  ended?: LossReason;
}

/** Of the FencedTask that the pod is an attempt at. */
export interface SavedTask {
  /** The token under which the task took the attempt: a decimal string. */
  token: string;
  /** The last one that is kept. */
  checkpoint?: TaskCheckpoint | undefined;
}

export interface SavedHolds {
  read(name: string): SavedHold | undefined;
  write(name: string, memory: SavedHold | undefined): void;
  /** Whether the app was ever let start. */
  opened(): boolean;
  open(): void;
  task(): SavedTask | undefined;
  saveTask(task: SavedTask): void;
}

const fieldsOf = (text: string | undefined): Record<string, unknown> => {
  try {
    const value: unknown = JSON.parse(text ?? "{}");
    return typeof value === "object" && value !== null ? (value as Record<string, unknown>) : {};
  } catch {
    return {};
  }
};

const readHold = (text: string | undefined): SavedHold | undefined => {
  const { attempt, grant, deadline, ended } = fieldsOf(text);
  if (typeof attempt !== "string") return undefined;
  const known = readGrant(grant);
  const moment = readMoment(deadline);
  const reason = parseLossReason(ended);
  return {
    attempt,
    ...(known === undefined ? {} : { grant: known }),
    ...(moment === undefined ? {} : { deadline: moment }),
    ...(reason === undefined ? {} : { ended: reason }),
  };
};

const readTask = (text: string | undefined): SavedTask | undefined => {
  const { token, checkpoint } = fieldsOf(text);
  return typeof token === "string" ? { token, checkpoint: parseCheckpoint(checkpoint) } : undefined;
};

const format = (memory: SavedHold | undefined): string =>
  JSON.stringify(memory ?? {}, (_, value: unknown) => (typeof value === "bigint" ? value.toString() : value));

const contentOf = (file: string): string | undefined => {
  try {
    return fs.readFileSync(file, "utf8");
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "ENOENT") return undefined;
    throw error;
  }
};

/** Makes `folder` where it is missing. Throws where it cannot be written: then there is no restart that keeps a right. */
export const openSavedHolds = (folder: string): SavedHolds => {
  fs.mkdirSync(folder, { recursive: true, mode: 0o700 });
  const file = (name: string) => path.join(folder, `${name}.json`);
  // No resource is called like this: names have no underscore.
  const pod = path.join(folder, "pod_opened");
  const task = path.join(folder, "pod_task");
  return {
    read: (name) => readHold(contentOf(file(name))),
    write: (name, memory) => replaceFile(file(name), format(memory), 0o600),
    opened: () => contentOf(pod) !== undefined,
    open: () => replaceFile(pod, "", 0o600),
    task: () => readTask(contentOf(task)),
    saveTask: (known) => replaceFile(task, JSON.stringify(known), 0o600),
  };
};
