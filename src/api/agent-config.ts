/**
 * The contract between the webhook and the agent, described in docs/guides/sidecar.md. It is parsed by hand because the
 * agent loads no library.
 */
import type { Environment } from "./environment.ts";

export { agentContainer, gateContainer } from "../core/pod-roles.ts";

/** With which the agent of an attempt at a task ends where its resource was lost: the work does not count, whatever the app ends with. */
export const lostExitCode = 122;

/** Arguments of the image's entry point. */
export const agentArgs = ["agent"] as const;
export const gateArgs = ["agent", "gate"] as const;

/** On 127.0.0.1: for the app. */
export const localPort = 7473;
/** On every address: health only, for the kubelet. */
export const probePort = 7474;
/** On 127.0.0.1: the gateway base URL of the first grant. Later grants use higher ports. */
export const firstGatewayPort = 27_475;

export const probePaths = {
  /** Answers when the app may start, and not before. */
  startup: "/startupz",
  /** 503 when one of the pod's rights is lost, or the wait for them failed. */
  live: "/livez",
} as const;

/** Called by postStart: a container that starts for a second time begins a new attempt after a loss. */
export const startedPath = (container: string): string => `/started/${container}`;

/** Shared with the app, which has it read-only: a folder per resource. */
export const appDir = "/var/run/fenceline";
/**
 * In {@link appDir}, where the pod skips its turn: one line that says why. Its containers end with success then. No resource is
 * called like this: names have no underscore.
 */
export const skippedFile = "pod_skipped";
/** The agent's own emptyDir: attempt, token and deadline, so that a restarted agent can judge its right. */
export const stateDir = "/var/lib/fenceline";

/** The start gate's mount point, and the link in its volume that containers mount by `subPath`. */
export const startGateDir = "/var/run/fenceline-gate";
export const startGateLink = "gate/current";

/** A container's own liveness probe, which the agent runs. Without `http` it is a TCP probe. */
export interface ProbeTarget {
  port: number;
  http?: { path: string; tls: boolean; headers: Record<string, string> };
}

/** The agent's environment variable with a container's {@link ProbeTarget} as JSON; `null` if it cannot be forwarded. */
export const probeVariable = (container: string): string =>
  `FENCELINE_LIVENESS_${container.toUpperCase().replaceAll("-", "_")}`;

/** What an app finds in its environment. */
export const appEnv = {
  dir: "FENCELINE_DIR",
  agentUrl: "FENCELINE_AGENT_URL",
  gatewayUrl: "FENCELINE_GATEWAY_URL",
} as const;

export const waits = ["Block", "Fail", "Start", "Skip"] as const;
export type Wait = (typeof waits)[number];
export const lossActions = ["Terminate", "Report"] as const;
export type LossAction = (typeof lossActions)[number];
/** Most resources of one pod. */
export const resourcesMax = 8;
/** Longest value of a checkpoint, in bytes. */
export const checkpointMaxBytes = 16_384;
/** Longest body that carries one: JSON may write each byte as six. */
export const checkpointBodyMax = 6 * checkpointMaxBytes + 1024;

/** The agent's environment. Those without a default are required. */
export const agentEnv = {
  /** `https://host:port` of the coordinator's Service. */
  server: "FENCELINE_SERVER",
  /** The pod's namespace (`fieldRef: metadata.namespace`). */
  namespace: "FENCELINE_NAMESPACE",
  /** Names in that namespace, separated by commas: 1 … 8. */
  resources: "FENCELINE_RESOURCES",
  /** One of {@link waits}; default `Block`. */
  wait: "FENCELINE_WAIT",
  /** Whole seconds, 1 … 604800; left out: for as long as it takes. */
  waitTimeout: "FENCELINE_WAIT_TIMEOUT",
  /** One of {@link lossActions}; default `Terminate`. */
  onLoss: "FENCELINE_ON_LOSS",
  /** What people see as the holder's name: the pod's (`fieldRef: metadata.name`). */
  label: "FENCELINE_LABEL",
  /** The FencedTask that the pod is an attempt at; left out: none. Goes with one resource, and not with `Start`. */
  task: "FENCELINE_TASK",
  /** What the task calls the attempt: the name of the pod's Job; default: the pod's own. */
  taskAttempt: "FENCELINE_TASK_ATTEMPT",
  /** The projected token with audience `fenceline`. */
  tokenFile: "FENCELINE_TOKEN_FILE",
  /** `ca.crt` of the projected ConfigMap. */
  caFile: "FENCELINE_CA_FILE",
  /** Default {@link appDir}. */
  dir: "FENCELINE_DIR",
  /** Default {@link stateDir}. */
  stateDir: "FENCELINE_STATE_DIR",
  /** The start gate's directory. Unset: the pod has no start gate. */
  startGateDir: "FENCELINE_START_GATE_DIR",
  /** The pod's opt-in label; default `true`. It is empty in a `kubectl debug` copy, which must not acquire. */
  inject: "FENCELINE_INJECT",
  /** Default {@link localPort}; the gate reads it too. */
  localPort: "FENCELINE_LOCAL_PORT",
  /** Default {@link probePort}. */
  probePort: "FENCELINE_PROBE_PORT",
  /** Resources that get a gateway base URL, separated by commas. Default: none. */
  gatewayResources: "FENCELINE_GATEWAY_RESOURCES",
  /** `https://host:port` of the gateway. Required only with gateway resources. */
  gatewayServer: "FENCELINE_GATEWAY_SERVER",
  /** Default {@link firstGatewayPort}. */
  gatewayPort: "FENCELINE_GATEWAY_PORT",
  /** debug, info, warn or error; default info. */
  logLevel: "FENCELINE_LOG_LEVEL",
} as const;

export interface AgentConfig {
  server: string;
  namespace: string;
  /** Sorted, without repetition. */
  resources: readonly string[];
  wait: Wait;
  waitTimeoutMs: number | undefined;
  onLoss: LossAction;
  label: string | undefined;
  /** `namespace/name` of the task, and what it calls this attempt. */
  task: { name: string; id: string | undefined } | undefined;
  tokenFile: string;
  caFile: string;
  dir: string;
  stateDir: string;
  startGateDir: string | undefined;
  optedIn: boolean;
  /** By {@link probeVariable}. */
  probeTargets: ReadonlyMap<string, ProbeTarget | null>;
  localPort: number;
  probePort: number;
  gateway: { server: string; resources: readonly string[]; firstPort: number } | undefined;
  logLevel: "debug" | "info" | "warn" | "error";
}

/** What in the environment cannot be used, in one line. */
export class AgentConfigError extends Error {}

const label = /^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$/;
/** Name of a resource, as Kubernetes lets objects be called. */
export const subdomain = /^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$/;

/** The names of a list, sorted and each once; throws an {@link AgentConfigError} that names the one that is none. */
export const readResources = (text: string): string[] => {
  const names = [...new Set(text.split(",").map((name) => name.trim()))]
    .filter((name) => name !== "")
    .toSorted();
  const odd = names.find((name) => name.length > 253 || !subdomain.test(name));
  if (odd !== undefined)
    throw new AgentConfigError(
      `${odd.slice(0, 80)} is no name of a resource: give lower-case letters, digits, dots and dashes`,
    );
  if (names.length === 0 || names.length > resourcesMax)
    throw new AgentConfigError(`${names.length} resources: give 1 to ${resourcesMax} names, comma-separated`);
  return names;
};

const readProbeTargets = (env: Environment): AgentConfig["probeTargets"] => {
  const targets = new Map<string, ProbeTarget | null>();
  for (const [name, value = ""] of Object.entries(env)) {
    if (!name.startsWith(probeVariable(""))) continue;
    try {
      targets.set(name, JSON.parse(value) as ProbeTarget | null);
    } catch (cause) {
      throw new AgentConfigError(`${name} is not valid JSON: let the webhook set it`, { cause });
    }
  }
  return targets;
};

/** Reads the environment; throws an {@link AgentConfigError} that names the variable. */
export const readAgentConfig = (env: Environment): AgentConfig => {
  const given = (name: string): string | undefined => env[name] || undefined;
  const required = (name: string): string => {
    const value = given(name);
    if (value === undefined) throw new AgentConfigError(`${name} is not set`);
    return value;
  };
  const oneOf = <T extends string>(name: string, words: readonly T[], otherwise: T): T => {
    const value = given(name) ?? otherwise;
    const found = words.find((word) => word === value);
    if (found === undefined) throw new AgentConfigError(`${name}=${value}: give ${words.join(", ")}`);
    return found;
  };
  const whole = (name: string, least: number, most: number): number | undefined => {
    const value = given(name);
    if (value === undefined) return undefined;
    const number = /^\d{1,7}$/.test(value) ? Number(value) : Number.NaN;
    if (number >= least && number <= most) return number;
    throw new AgentConfigError(`${name}=${value}: give a whole number from ${least} to ${most}`);
  };

  const server = required(agentEnv.server);
  if (!/^https:\/\/[^/@?#]+\/?$/.test(server) || URL.parse(server) === null)
    throw new AgentConfigError(`${agentEnv.server}=${server}: give https://host:port`);
  const namespace = required(agentEnv.namespace);
  if (!label.test(namespace))
    throw new AgentConfigError(`${agentEnv.namespace}=${namespace} is no namespace`);
  const wait = oneOf(agentEnv.wait, waits, "Block");
  const seconds = whole(agentEnv.waitTimeout, 1, 604_800);
  const resources = readResources(required(agentEnv.resources));
  const task = given(agentEnv.task);
  if (task !== undefined && (!subdomain.test(task) || resources.length > 1 || wait === "Start"))
    throw new AgentConfigError(
      `${agentEnv.task}=${task}: give the name of a FencedTask, one resource, and another ${agentEnv.wait} than Start`,
    );
  return {
    server,
    namespace,
    resources,
    wait,
    waitTimeoutMs: seconds === undefined ? undefined : seconds * 1000,
    onLoss: oneOf(agentEnv.onLoss, lossActions, "Terminate"),
    label: given(agentEnv.label)?.slice(0, 128),
    task:
      task === undefined
        ? undefined
        : { name: `${namespace}/${task}`, id: given(agentEnv.taskAttempt) ?? given(agentEnv.label) },
    tokenFile: required(agentEnv.tokenFile),
    caFile: required(agentEnv.caFile),
    dir: given(agentEnv.dir) ?? appDir,
    stateDir: given(agentEnv.stateDir) ?? stateDir,
    startGateDir: given(agentEnv.startGateDir),
    optedIn: (env[agentEnv.inject] ?? "true") === "true",
    probeTargets: readProbeTargets(env),
    localPort: whole(agentEnv.localPort, 0, 65_535) ?? localPort,
    probePort: whole(agentEnv.probePort, 0, 65_535) ?? probePort,
    gateway:
      given(agentEnv.gatewayResources) === undefined
        ? undefined
        : {
            server: required(agentEnv.gatewayServer),
            resources: readResources(required(agentEnv.gatewayResources)),
            firstPort: whole(agentEnv.gatewayPort, 1, 65_535) ?? firstGatewayPort,
          },
    logLevel: oneOf(agentEnv.logLevel, ["debug", "info", "warn", "error"], "info"),
  };
};
