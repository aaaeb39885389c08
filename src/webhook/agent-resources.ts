/** Sizes the agent so that the pod keeps its QoS class and satisfies the namespace's LimitRanges. */
import { agentBounds, type Container, type LimitRangeItem } from "../api/injection.ts";
import type { PodMember } from "../core/pod-roles.ts";

/** CPU in millicores, memory in MiB. The memory request equals its limit. */
export interface AgentResources {
  cpuRequest: number;
  cpuLimit: number;
  memory: number;
}

/** Far more than an idle agent uses, so that neither startup nor renewals are throttled. */
export const defaultCpuLimit = 500;

/** In a Guaranteed pod the request is also the limit, and startup takes many seconds below this value. */
const minGuaranteedCpu = 100;

const suffixes: Readonly<Record<string, number>> = {
  n: 1e-9,
  u: 1e-6,
  m: 1e-3,
  k: 1e3,
  M: 1e6,
  G: 1e9,
  T: 1e12,
  P: 1e15,
  E: 1e18,
  Ki: 2 ** 10,
  Mi: 2 ** 20,
  Gi: 2 ** 30,
  Ti: 2 ** 40,
  Pi: 2 ** 50,
  Ei: 2 ** 60,
};

/** Parses a quantity that the API server has validated, as a multiple of `unit`. */
const parseQuantity = (text: string, unit: number): number => {
  const scale = suffixes[/[a-zA-Z]*$/.exec(text)?.[0] ?? ""] ?? 1;
  return Number(((Number.parseFloat(text) * scale) / unit).toPrecision(12));
};

const readBounds = (limits: readonly LimitRangeItem[], resource: "cpu" | "memory", unit: number) => {
  const values = (field: "min" | "max" | "maxLimitRequestRatio", per: number): number[] =>
    limits.flatMap((item) => {
      const text = item.type === "Container" ? item[field]?.[resource] : undefined;
      return text === undefined ? [] : [parseQuantity(text, per)];
    });
  const min = Math.ceil(Math.max(0, ...values("min", unit)));
  const max = Math.floor(Math.min(...values("max", unit)));
  return {
    clamp: (value: number): number => Math.min(max, Math.max(min, value)),
    maxRatio: Math.min(...values("maxLimitRequestRatio", 1)),
  };
};

const isGuaranteed = ({ resources }: Container): boolean =>
  ["cpu", "memory"].every((kind) => {
    const limit = resources?.limits?.[kind];
    return limit !== undefined && (resources?.requests?.[kind] ?? limit) === limit;
  });

/** `requested` comes from the pod's annotations and is used as given; `defaults` are adjusted to fit. */
export const sizeAgent = (
  members: readonly PodMember<Container>[],
  requested: { cpu: number | undefined; memory: number | undefined },
  defaults: { cpu: number; memory: number },
  limits: readonly LimitRangeItem[],
): AgentResources => {
  const cpu = readBounds(limits, "cpu", 1e-3);
  const guaranteed = members.every(({ role, container }) => role === "agent" || isGuaranteed(container));
  const maxRatio = guaranteed ? 1 : cpu.maxRatio;
  const cpuRequest =
    requested.cpu ?? cpu.clamp(Math.max(defaults.cpu, Math.ceil(minGuaranteedCpu / maxRatio)));
  return {
    cpuRequest,
    cpuLimit: Math.max(cpuRequest, Math.min(cpu.clamp(defaultCpuLimit), Math.floor(cpuRequest * maxRatio))),
    // A pod that admission rejects is easier to diagnose than an agent that runs out of memory.
    memory:
      requested.memory ??
      Math.max(agentBounds.memory.least, readBounds(limits, "memory", 2 ** 20).clamp(defaults.memory)),
  };
};
