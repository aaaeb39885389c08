/**
 * The objects that injection adds to a pod. They spell out every API server default, so that a reinvocation finds no
 * difference.
 */
import {
  agentArgs,
  agentContainer,
  agentEnv,
  appDir,
  appEnv,
  gateArgs,
  gateContainer,
  localPort,
  type LossAction,
  probePaths,
  probePort,
  skippedFile,
  startedPath,
  startGateDir,
  startGateLink,
  stateDir,
  type Wait,
} from "../api/agent-config.ts";
import { authorityKey, authorityMap, injectLabel } from "../api/injection.ts";
import { audience } from "../api/names.ts";
import { startGateVolume } from "../core/pod-roles.ts";
import { type AgentResources, defaultCpuLimit } from "./agent-resources.ts";

/** What the installation decides. */
export interface InjectionSettings {
  image: string;
  imagePullPolicy: "Always" | "IfNotPresent" | "Never";
  /** `https://host:port` of the coordinator's Service. */
  server: string;
  /** `https://host:port` of the gateway's Service, if one is installed. */
  gateway?: string | undefined;
  logLevel: "debug" | "info" | "warn" | "error";
  /** Of the agent, where the pod says nothing: thousandths of a core, and MiB. */
  cpu: number;
  memory: number;
  /** The platform gives every container its user, and takes none that a pod names. */
  openshift?: boolean;
}

/** What the pod's annotations decide. */
export interface PodOptions {
  resources: readonly string[];
  wait: Wait;
  /** Seconds. */
  waitTimeout: number | undefined;
  onLoss: LossAction;
  /** The FencedTask that the pod is an attempt at, and the attempt's name where its Job has one. */
  task: { name: string; attempt: string | undefined } | undefined;
  /** The containers that receive the token. Undefined: all application containers. */
  containers: ReadonlySet<string> | undefined;
  cpu: number | undefined;
  memory: number | undefined;
}

/** Names in the pod that are ours. */
export const volumeNames = {
  app: "fenceline",
  state: "fenceline-state",
  credential: "fenceline-credential",
  startGate: startGateVolume,
} as const;

/**
 * The folder where the API server mounts the service account's token into every container that mounts nothing there.
 * Ours lies in it, so that the agent has no credential but its own.
 */
const credentialDir = "/var/run/secrets/kubernetes.io/serviceaccount";

const cpuText = (milli: number): string => (milli % 1000 === 0 ? String(milli / 1000) : `${milli}m`);

const inMemory = { emptyDir: { medium: "Memory", sizeLimit: "1Mi" } };

/** The token is valid for an hour and renewed by the kubelet; what the authorities are may change under a running pod. */
export const volumes: readonly { name: string }[] = [
  { name: volumeNames.app, ...inMemory },
  { name: volumeNames.state, ...inMemory },
  {
    name: volumeNames.credential,
    projected: {
      defaultMode: 0o644,
      sources: [
        { serviceAccountToken: { audience, expirationSeconds: 3600, path: "token" } },
        { configMap: { name: authorityMap, items: [{ key: authorityKey, path: authorityKey }] } },
      ],
    },
  } as { name: string },
  { name: volumeNames.startGate, ...inMemory },
];

/** The largest number that Kubernetes takes for seconds and counts: 68 years. */
const noLimit = 2_147_483_647;

export const agentProbe = (path: string) => ({ httpGet: { path, port: probePort, scheme: "HTTP" } });

/** The CPU time allowed for an agent restart, in milliseconds. */
const restartCpuMs = 400;

/**
 * Three failures, one per second: the application survives one agent crash, but not a lost lease or a dead agent. A
 * throttled agent restarts more slowly and gets more tries. The timeout allows for brief CPU starvation.
 */
export const livenessProbe = (agentCpuLimit: number) => ({
  ...agentProbe(probePaths.live),
  timeoutSeconds: 5,
  periodSeconds: 1,
  successThreshold: 1,
  failureThreshold: 3 + (agentCpuLimit < defaultCpuLimit ? Math.ceil(restartCpuMs / agentCpuLimit) : 0),
});

export const postStart = (container: string) => agentProbe(startedPath(container));

/** An empty directory that the kubelet can mount only while the lease is held. */
export const startGateMount = {
  name: volumeNames.startGate,
  mountPath: startGateDir,
  subPath: startGateLink,
  readOnly: true,
};

export const appMount = { name: volumeNames.app, mountPath: appDir, readOnly: true };

export const appVariables: readonly { name: string; value: string }[] = [
  { name: appEnv.dir, value: appDir },
  { name: appEnv.agentUrl, value: `http://127.0.0.1:${localPort}` },
];

/**
 * Goes before the command of each container with `wait: Skip`, and becomes it by `exec`: process, arguments, signals and exit
 * code are the command's own. Where the agent has left word that the turn is skipped, it prints that and ends with success.
 * Nothing in it looks like a variable to the kubelet.
 */
export const skipGuard = (note = `${appDir}/${skippedFile}`): readonly string[] => [
  "/bin/sh",
  "-c",
  `if [ -e ${note} ]; then read -r why <${note}; printf '%s\\n' "$why"; exit 0; fi; exec "$@"`,
  "fenceline",
];

/** What Pod Security `restricted` asks for. */
const restricted = {
  allowPrivilegeEscalation: false,
  capabilities: { drop: ["ALL"] },
  privileged: false,
  readOnlyRootFilesystem: true,
  runAsNonRoot: true,
  seccompProfile: { type: "RuntimeDefault" },
};

/** A user of our own, whatever the pod's is. */
const user = { runAsGroup: 65_532, runAsUser: 65_532 };

const field = (name: string, fieldPath: string) => ({
  name,
  valueFrom: { fieldRef: { apiVersion: "v1", fieldPath } },
});

const credentialMount = { name: volumeNames.credential, mountPath: credentialDir, readOnly: true };

export interface InjectedContainer {
  [field: string]: unknown;
  name: string;
  image: string;
  env?: readonly { name: string }[];
  volumeMounts: readonly { name: string }[];
}

/** The agent and, if the pod may have to fail, the gate. `variables` are added to the agent's environment. */
export const initContainers = (
  settings: InjectionSettings,
  options: PodOptions,
  { cpuRequest, cpuLimit, memory }: AgentResources,
  variables: readonly { name: string; value: string }[],
): InjectedContainer[] => {
  const hasStartGate = options.wait !== "Start";
  const common = {
    image: settings.image,
    imagePullPolicy: settings.imagePullPolicy,
    resources: {
      limits: { cpu: cpuText(cpuLimit), memory: `${memory}Mi` },
      requests: { cpu: cpuText(cpuRequest), memory: `${memory}Mi` },
    },
    securityContext: settings.openshift === true ? restricted : { ...restricted, ...user },
    terminationMessagePath: "/dev/termination-log",
    terminationMessagePolicy: "FallbackToLogsOnError",
  };
  const agent = {
    ...common,
    name: agentContainer,
    args: [...agentArgs],
    env: [
      { name: agentEnv.server, value: settings.server },
      field(agentEnv.namespace, "metadata.namespace"),
      field(agentEnv.label, "metadata.name"),
      { name: agentEnv.resources, value: options.resources.join(",") },
      { name: agentEnv.wait, value: options.wait },
      ...(options.waitTimeout === undefined
        ? []
        : [{ name: agentEnv.waitTimeout, value: String(options.waitTimeout) }]),
      { name: agentEnv.onLoss, value: options.onLoss },
      ...(options.task === undefined ? [] : [{ name: agentEnv.task, value: options.task.name }]),
      ...(options.task?.attempt === undefined
        ? []
        : [{ name: agentEnv.taskAttempt, value: options.task.attempt }]),
      { name: agentEnv.tokenFile, value: `${credentialDir}/token` },
      { name: agentEnv.caFile, value: `${credentialDir}/${authorityKey}` },
      { name: agentEnv.logLevel, value: settings.logLevel },
      field(agentEnv.inject, `metadata.labels['${injectLabel}']`),
      ...(hasStartGate ? [{ name: agentEnv.startGateDir, value: startGateDir }] : []),
      ...variables,
    ],
    ports: [{ name: "fenceline", containerPort: probePort, protocol: "TCP" }],
    restartPolicy: "Always",
    // One question, answered when the app may start. An agent that starts again is asked again.
    startupProbe: {
      ...agentProbe(probePaths.startup),
      timeoutSeconds: noLimit,
      periodSeconds: 1,
      successThreshold: 1,
      failureThreshold: noLimit,
    },
    volumeMounts: [
      { name: volumeNames.app, mountPath: appDir },
      { name: volumeNames.state, mountPath: stateDir },
      credentialMount,
      ...(hasStartGate ? [{ name: volumeNames.startGate, mountPath: startGateDir }] : []),
    ],
  };
  const mayFail =
    options.wait === "Fail" ||
    options.wait === "Skip" ||
    options.waitTimeout !== undefined ||
    options.task !== undefined;
  // A sidecar cannot fail its pod; this one can.
  const gate = { ...common, name: gateContainer, args: [...gateArgs], volumeMounts: [credentialMount] };
  return mayFail ? [agent, gate] : [agent];
};
