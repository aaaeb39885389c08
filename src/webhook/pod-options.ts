/** Parses a pod's Fenceline annotations and labels. */
import {
  AgentConfigError,
  type LossAction,
  lossActions,
  readResources,
  subdomain,
  type Wait,
  waits,
} from "../api/agent-config.ts";
import {
  cpuMessage,
  memoryMessage,
  podAnnotations,
  type PodToInject,
  readCpu,
  readMemory,
  readYieldSeconds,
  yieldMessage,
  shapes,
  waitTimeoutMax,
} from "../api/injection.ts";
import { taskNameMax } from "../api/fenced-task.ts";
import { group, jobNameLabel, taskLabel } from "../api/names.ts";
import { shown } from "../api/text.ts";
import { splitNames } from "../core/pod-roles.ts";
import type { PodOptions } from "./patch-parts.ts";

/** Rejects a pod, with a one-line message that gives the cause and the fix. */
export class InjectionRefused extends Error {}

const known: readonly string[] = Object.values(podAnnotations);

/** Selects and validates the `fenceline.dev/` annotations. */
const oursOf = (annotations: Readonly<Record<string, unknown>>): Record<string, string> => {
  const notes: Record<string, string> = {};
  for (const [key, value] of Object.entries(annotations)) {
    if (!key.startsWith(`${group}/`)) continue;
    if (!known.includes(key))
      throw new InjectionRefused(
        `unknown annotation ${shown(key)}: use one of ${known.join(", ")}, or remove it`,
      );
    if (typeof value !== "string") throw new InjectionRefused(`${key} must be a string: quote the value`);
    notes[key] = value;
  }
  return notes;
};

const readTask = (
  labels: Readonly<Record<string, unknown>>,
  resources: readonly string[],
  wait: Wait,
): PodOptions["task"] => {
  const { [taskLabel]: given, [jobNameLabel]: job } = labels;
  if (given === undefined) return undefined;
  const name = typeof given === "string" ? given : "";
  if (name.length > taskNameMax || !subdomain.test(name))
    throw new InjectionRefused(
      `the label ${taskLabel} is "${shown(name)}": give the name of a FencedTask, or remove it`,
    );
  if (resources.length > 1)
    throw new InjectionRefused(
      `a FencedTask pod holds only the task's resource, but ${podAnnotations.resources} names ${resources.length}: list only that resource, or remove the label ${taskLabel}`,
    );
  if (wait === "Start")
    throw new InjectionRefused(
      `an attempt at a FencedTask must be registered before the application starts: remove ${podAnnotations.wait}: Start, or the label ${taskLabel}`,
    );
  return { name, attempt: typeof job === "string" ? job : undefined };
};

/** @throws {InjectionRefused} if a label or annotation is invalid. */
export const readPodOptions = ({ annotations, labels }: PodToInject["metadata"]): PodOptions => {
  const notes = oursOf(annotations ?? {});
  const oneOf = <T extends string>(key: string, words: readonly T[], otherwise: T): T => {
    const value = notes[key] ?? otherwise;
    const found = words.find((word) => word === value);
    if (found === undefined)
      throw new InjectionRefused(`${key} is ${shown(value)}: give ${words.join(" or ")}`);
    return found;
  };
  const quantity = (key: string, read: (text: string) => number | undefined, say: string) => {
    const text = notes[key];
    if (text === undefined) return undefined;
    const value = read(text);
    if (value === undefined) throw new InjectionRefused(`${key} is ${shown(text)}: ${say}`);
    return value;
  };

  const named = notes[podAnnotations.resources];
  if (named === undefined)
    throw new InjectionRefused(
      `the annotation ${podAnnotations.resources} is missing: name the FencedResources that the pod needs, comma-separated`,
    );
  const wait = oneOf<Wait>(podAnnotations.wait, waits, "Block");
  const timeout = notes[podAnnotations.waitTimeout];
  const waitTimeout = timeout !== undefined && shapes.seconds.test(timeout) ? Number(timeout) : undefined;
  if (timeout !== undefined) {
    if (waitTimeout === undefined || waitTimeout > waitTimeoutMax)
      throw new InjectionRefused(
        `${podAnnotations.waitTimeout} is ${shown(timeout)}: give whole seconds from 1 to ${waitTimeoutMax}`,
      );
    if (wait !== "Block")
      throw new InjectionRefused(
        `${podAnnotations.waitTimeout} requires ${podAnnotations.wait}: Block, but this pod has ${wait}: remove one of them`,
      );
  }
  // Only validated here: the controller reads it from the pod.
  quantity(podAnnotations.yieldAfter, readYieldSeconds, yieldMessage);
  const containers = splitNames(notes[podAnnotations.containers]);
  if (containers?.length === 0)
    throw new InjectionRefused(`${podAnnotations.containers} names no container: name one, or remove it`);
  const resources = resourcesOf(named);
  return {
    resources,
    wait,
    waitTimeout,
    task: readTask(labels ?? {}, resources, wait),
    onLoss: oneOf<LossAction>(podAnnotations.onLoss, lossActions, "Terminate"),
    containers: containers === undefined ? undefined : new Set(containers),
    cpu: quantity(podAnnotations.agentCpu, readCpu, cpuMessage),
    memory: quantity(podAnnotations.agentMemory, readMemory, memoryMessage),
  };
};

const resourcesOf = (text: string): string[] => {
  try {
    return readResources(text);
  } catch (error) {
    if (error instanceof AgentConfigError)
      throw new InjectionRefused(`${podAnnotations.resources}: ${shown(error.message, 200)}`);
    throw error;
  }
};
