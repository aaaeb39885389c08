/**
 * Injection as a function: a pod and the installation's settings in, a JSON patch or a refusal out.
 *
 * What is there already as it should be is left alone, so injecting twice changes nothing. What is ours and was changed
 * by another webhook meanwhile is put back.
 */
import { posix } from "node:path";
import { isDeepStrictEqual } from "node:util";
import {
  agentContainer,
  appDir,
  gateContainer,
  localPort,
  probePort,
  resourcesMax,
} from "../api/agent-config.ts";
import {
  type Container,
  injectLabel,
  podAnnotations,
  podToInject,
  type PodToInject,
} from "../api/injection.ts";
import { parse, shown } from "../api/text.ts";
import {
  appMount,
  appVariables,
  initContainers,
  type InjectionSettings,
  livenessProbe,
  postStart,
  skipGuard,
  volumeNames,
  volumes,
  type PodOptions,
} from "./patch-parts.ts";
import { readPodOptions, InjectionRefused } from "./pod-options.ts";

export type { InjectionSettings } from "./patch-parts.ts";

/** The part of a pod that shows whether it opted in. */
const asking = podToInject.pick({ metadata: true });

/** One operation of a JSON patch (RFC 6902). */
export type Operation =
  | { op: "add" | "replace"; path: string; value: unknown }
  | { op: "remove"; path: string };

export type Injection =
  /** The pod did not ask. */
  | { outcome: "nothing" }
  /** Empty where all is there already. Warnings are for the person who makes the pod. */
  | { outcome: "patch"; patch: Operation[]; warnings: string[] }
  | { outcome: "refused"; message: string; resources: readonly string[]; owner?: string | undefined };

const oursInit: readonly unknown[] = [agentContainer, gateContainer];
const oursVolumes: readonly unknown[] = Object.values(volumeNames);
const isOurVolume = (name: unknown): name is string => oursVolumes.includes(name);

/** What would not work, whatever is injected. */
const refuseImpossible = ({ spec }: PodToInject): void => {
  if (spec.hostNetwork === true)
    throw new InjectionRefused(
      `the pod uses the host's network, where the ports of two agents would meet: remove hostNetwork, or ${injectLabel}`,
    );
  if (spec.os?.name === "windows" || spec.nodeSelector?.["kubernetes.io/os"] === "windows")
    throw new InjectionRefused(`the agent runs on Linux and this pod on Windows: remove ${injectLabel}`);
  for (const { name } of spec.containers)
    if (oursInit.includes(name))
      throw new InjectionRefused(`the name ${name} is taken by an ordinary container of the pod: rename it`);
  for (const volume of spec.volumes ?? [])
    if (isOurVolume(volume["name"]) && !volumes.some((ours) => isDeepStrictEqual(ours, volume)))
      throw new InjectionRefused(`the pod has a volume ${volume["name"]} of its own: rename it`);
  for (const container of [...(spec.initContainers ?? []), ...spec.containers])
    if (!oursInit.includes(container.name)) refuseClash(container);
};

/** However it is written: `/var/run` is often a link to `/run`, and both lead to the same folder. */
const covers = (mountPath: unknown): boolean => {
  if (typeof mountPath !== "string") return false;
  const path = `${posix
    .normalize(`/${mountPath}`)
    .replace(/^\/run(?=\/|$)/, "/var/run")
    .replace(/\/+$/, "")}/`;
  return path.startsWith(`${appDir}/`);
};

const refuseClash = ({ name, ports, volumeMounts }: Container): void => {
  const refuse = (what: string): never => {
    throw new InjectionRefused(`container ${shown(name)} ${what}`);
  };
  for (const { containerPort } of ports ?? [])
    if (containerPort === localPort || containerPort === probePort)
      refuse(`uses port ${containerPort}, which is the agent's: give it another one`);
  for (const mount of volumeMounts ?? [])
    if (isOurVolume(mount["name"])) {
      if (!isDeepStrictEqual(mount, appMount))
        refuse(`mounts the volume ${mount["name"]}, which is the agent's: remove the mount`);
    } else if (covers(mount["mountPath"]))
      refuse(`mounts a volume at ${appDir}, where the agent's files are: move it`);
};

/** Whether every container of the pod but ours has what makes it `Guaranteed`. */
const isGuaranteed = ({ spec }: PodToInject): boolean =>
  [...(spec.initContainers ?? []), ...spec.containers]
    .filter(({ name }) => !oursInit.includes(name))
    .every(({ resources }) =>
      ["cpu", "memory"].every((kind) => {
        const limit = resources?.limits?.[kind];
        return limit !== undefined && (resources?.requests?.[kind] ?? limit) === limit;
      }),
    );

const addVolumes = ({ spec }: PodToInject): Operation[] => {
  const there = spec.volumes ?? [];
  const missing = volumes.filter(({ name }) => !there.some((volume) => volume["name"] === name));
  if (missing.length === 0) return [];
  return there.length === 0
    ? [{ op: "add", path: "/spec/volumes", value: missing }]
    : missing.map((value) => ({ op: "add", path: "/spec/volumes/-", value }));
};

/** Keeps the securityContext that OpenShift gave our containers after the first webhook call: it admits no other. */
const asGiven =
  (there: readonly Container[]) =>
  <T extends { name: string }>(ours: T): T => {
    const given = there.find(({ name }) => name === ours.name)?.["securityContext"];
    return given === undefined ? ours : { ...ours, securityContext: given };
  };

const addInitContainers = (there: readonly Container[], wanted: readonly { name: string }[]): Operation[] => {
  const ours = there.flatMap(({ name }, index) => (oursInit.includes(name) ? [index] : []));
  if (ours.length === wanted.length && wanted.every((each, index) => isDeepStrictEqual(there[index], each)))
    return [];
  if (there.length === 0) return [{ op: "add", path: "/spec/initContainers", value: wanted }];
  return [
    ...ours.toReversed().map((index): Operation => ({ op: "remove", path: `/spec/initContainers/${index}` })),
    ...wanted.map((value, index): Operation => ({ op: "add", path: `/spec/initContainers/${index}`, value })),
  ];
};

/** Adds to a list that may not be there yet. */
const append = (
  path: string,
  there: readonly unknown[] | null | undefined,
  more: readonly unknown[],
): Operation[] => {
  if (more.length === 0) return [];
  return there === undefined || there === null || there.length === 0
    ? [{ op: "add", path, value: more }]
    : more.map((value) => ({ op: "add", path: `${path}/-`, value }));
};

/** Nothing of the pod's own is repeated in the patch: entries go by their place. */
const addVariables = (path: string, env: Container["env"]): Operation[] => {
  const names: readonly unknown[] = appVariables.map(({ name }) => name);
  const places = (env ?? []).flatMap(({ name }, place) => (names.includes(name) ? [place] : []));
  if (
    places.length === appVariables.length &&
    places.every((place, index) => isDeepStrictEqual(env?.[place], appVariables[index]))
  )
    return [];
  return [
    ...places.toReversed().map((place): Operation => ({ op: "remove", path: `${path}/${place}` })),
    ...append(path, env, appVariables),
  ];
};

const addMount = (path: string, { volumeMounts }: Container): Operation[] => {
  const mounted = (volumeMounts ?? []).some((mount) => mount["name"] === appMount.name);
  return append(`${path}/volumeMounts`, volumeMounts, mounted ? [] : [appMount]);
};

const guard = skipGuard();
/** Variables of another name are not handed on by every shell. */
const shellName = /^[A-Za-z_]\w*$/;

const addGuard = (path: string, { name, command, env }: Container): Operation[] => {
  const refuse = (what: string): never => {
    throw new InjectionRefused(`container ${shown(name)} ${what}`);
  };
  if (!command || command.length === 0)
    return refuse(
      `has no command for ${podAnnotations.wait}: Skip to hold back: name the ENTRYPOINT of its image as command`,
    );
  const odd = env?.find((each) => !shellName.test(String(each["name"])));
  if (odd !== undefined)
    refuse(
      `has the variable ${shown(String(odd["name"]))}, which would be lost with ${podAnnotations.wait}: Skip: give it a name of letters, digits and _`,
    );
  if (isDeepStrictEqual(command.slice(0, guard.length), guard)) return [];
  return guard.toReversed().map((value) => ({ op: "add", path: `${path}/command/0`, value }));
};

/** With `Skip` nothing of a pod may run before its turn is known: also no init container, and none that gets no token. */
const addGuards = ({ spec }: PodToInject, { containers }: PodOptions): Operation[] => {
  const endless = spec.containers.find(
    ({ restartPolicy = spec.restartPolicy ?? "Always" }) => restartPolicy === "Always",
  );
  if (endless !== undefined)
    throw new InjectionRefused(
      `container ${shown(endless.name)} is started again whenever it ends, and ${podAnnotations.wait}: Skip ends it: set restartPolicy to Never`,
    );
  return [
    ...(spec.initContainers ?? []).flatMap((container, index) => {
      const path = `/spec/initContainers/${index}`;
      // A sidecar is not the app, and ends with the pod.
      return oursInit.includes(container.name) || container.restartPolicy === "Always"
        ? []
        : [...addMount(path, container), ...addGuard(path, container)];
    }),
    ...spec.containers.flatMap((container, index) => {
      const path = `/spec/containers/${index}`;
      const covered = containers?.has(container.name) !== false;
      return [...(covered ? [] : addMount(path, container)), ...addGuard(path, container)];
    }),
  ];
};

const addToApp = (
  container: Container,
  index: number,
  { onLoss }: PodOptions,
  warnings: string[],
): Operation[] => {
  const path = `/spec/containers/${index}`;
  const { name, lifecycle } = container;
  const operations = [...addMount(path, container), ...addVariables(`${path}/env`, container.env)];
  const started = postStart(name);
  if (lifecycle === undefined || lifecycle === null)
    operations.push({ op: "add", path: `${path}/lifecycle`, value: { postStart: started } });
  else if (lifecycle["postStart"] === undefined || lifecycle["postStart"] === null)
    operations.push({ op: "add", path: `${path}/lifecycle/postStart`, value: started });
  else if (!isDeepStrictEqual(lifecycle["postStart"], started))
    warnings.push(
      `container ${shown(name)} has a postStart of its own: after a loss, its restart in place begins no new attempt`,
    );
  if (onLoss !== "Terminate") return operations;
  if (container.livenessProbe === undefined || container.livenessProbe === null)
    operations.push({ op: "add", path: `${path}/livenessProbe`, value: livenessProbe });
  else if (!isDeepStrictEqual(container.livenessProbe, livenessProbe))
    warnings.push(
      `container ${shown(name)} has a livenessProbe of its own and keeps it: a loss is only reported to it, so it must watch its state`,
    );
  return operations;
};

const plan = (pod: PodToInject, settings: InjectionSettings): Injection => {
  const { spec } = pod;
  const options = readPodOptions(pod.metadata, settings);
  refuseImpossible(pod);
  const unknown = [...(options.containers ?? [])].find(
    (name) => !spec.containers.some((one) => one.name === name),
  );
  if (unknown !== undefined)
    throw new InjectionRefused(
      `${podAnnotations.containers} names ${shown(unknown)}, and the pod has no such container: correct the name`,
    );
  const warnings: string[] = [];
  const covered = spec.containers.flatMap((container, index) =>
    options.containers?.has(container.name) === false ? [] : [{ container, index }],
  );
  const there = spec.initContainers ?? [];
  const agents = initContainers(settings, options, isGuaranteed(pod));
  const patch = [
    ...addVolumes(pod),
    ...(options.wait === "Skip" ? addGuards(pod, options) : []),
    ...addInitContainers(there, settings.openshift === true ? agents.map(asGiven(there)) : agents),
    ...covered.flatMap(({ container, index }) => addToApp(container, index, options, warnings)),
  ];
  const restarts = (spec.restartPolicy ?? "Always") !== "Never";
  const inPlace = covered.find(({ container }) =>
    container.restartPolicy === undefined ? restarts : container.restartPolicy !== "Never",
  );
  if (inPlace !== undefined && options.wait !== "Start")
    warnings.push(
      `container ${shown(inPlace.container.name)} is restarted in place, which waits for no right: it must look for its token itself, or have restartPolicy Never`,
    );
  return { outcome: "patch", patch, warnings };
};

const asks = (value: unknown): boolean =>
  asking.safeParse(value).data?.metadata.labels?.[injectLabel] === "true";

/** What to do with a pod that is to be made. Never throws, whatever `value` is. */
export const inject = (value: unknown, settings: InjectionSettings): Injection => {
  if (!asks(value)) return { outcome: "nothing" };
  const read = parse(podToInject, value);
  if (!read.ok)
    return { outcome: "refused", message: `the pod cannot be read: ${read.refusal.message}`, resources: [] };
  const pod = read.value;
  try {
    return plan(pod, settings);
  } catch (error) {
    if (!(error instanceof InjectionRefused)) throw error;
    return { outcome: "refused", message: error.message, resources: namesOf(pod), owner: ownerOf(pod) };
  }
};

/** What makes the pod, as `Job nightly-2931`: a pod that it makes has no name yet. */
const ownerOf = ({ metadata }: PodToInject): string | undefined => {
  const owner = metadata.ownerReferences?.find(({ controller }) => controller === true);
  return owner === undefined ? undefined : `${String(owner["kind"])} ${String(owner["name"])}`;
};

const namesOf = ({ metadata }: PodToInject): string[] => {
  const named = metadata.annotations?.[podAnnotations.resources];
  if (typeof named !== "string") return [];
  return named
    .split(",", resourcesMax)
    .map((name) => name.trim())
    .filter((name) => name !== "");
};
