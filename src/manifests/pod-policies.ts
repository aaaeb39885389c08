/**
 * Rules for pods that opt in. One refuses what would run unguarded. The others warn at `kubectl apply`, because what a
 * webhook says of a controller's pod reaches nobody.
 */
import {
  agentArgs,
  agentContainer,
  lossActions,
  probePort,
  resourcesMax,
  subdomain,
  waits,
} from "../api/agent-config.ts";
import {
  agentBounds,
  cpuMessage,
  injectLabel,
  memoryMessage,
  podAnnotations,
  shapes,
  waitTimeoutMax,
  webhookName,
  yieldMessage,
} from "../api/injection.ts";
import { taskNameMax } from "../api/fenced-task.ts";
import { group, taskLabel } from "../api/names.ts";
import { knownProxies } from "../core/pod-roles.ts";
import { both, cel, type Policy, type Validation } from "./policy.ts";

const either = (...parts: string[]): string => parts.join(" || ");
const list = (words: readonly string[]): string => `[${words.map(cel).join(", ")}]`;
const notes = list(Object.values(podAnnotations));

const label = (object: "object" | "oldObject", key = injectLabel): string =>
  `${object}.metadata.?labels[?${cel(key)}].orValue('')`;
const annotation = (object: "object" | "oldObject"): string =>
  `${object}.metadata.?annotations[?key].orValue('')`;
const port = (path: string): string => `string(${path}) == '${probePort}'`;

/** An opted-in pod is made with our agent or not at all, and stays what it is. */
export const podPolicy = (repository: string): Policy => {
  const untouched = "oldObject != null || variables.inject != 'true'";
  // A mirror replaces or prefixes the registry and keeps the path. The chart substitutes the repository, so CEL splits it.
  const path = `${cel(repository)}.substring(${cel(repository)}.indexOf('/') + 1)`;
  const hasOurImage = `[':', '@'].exists(end, c.image.startsWith(${cel(repository)} + end) || c.image.contains('/' + ${path} + end))`;
  const isOurs = both(
    hasOurImage,
    "!has(c.command)",
    `c.?args.orValue([]) == ${list(agentArgs)}`,
    "c.?restartPolicy.orValue('') == 'Always'",
    "!has(c.lifecycle)",
    `c.?ports.orValue([]).all(p, ${port("p.containerPort")})`,
    "has(c.startupProbe) && has(c.startupProbe.httpGet)",
    port("c.startupProbe.httpGet.port"),
  );
  return {
    name: "pods",
    comment:
      "A pod that asks for Fenceline never runs without its agent, whether the webhook is away, ignored or deleted; and what it asked for stays as it was.",
    rules: [{ group: "", version: "v1", resources: ["pods"], operations: ["CREATE", "UPDATE"] }],
    // Matches if either the old or the new object carries the label, so that it can be neither added nor removed.
    objectSelector: { matchExpressions: [{ key: injectLabel, operator: "Exists" }] },
    variables: [
      { name: "inject", expression: label("object") },
      {
        name: "agents",
        expression: `object.spec.?initContainers.orValue([]).filter(c, c.name == ${cel(agentContainer)})`,
      },
    ],
    validations: [
      {
        expression: either("oldObject != null", "variables.inject in ['true', 'false']"),
        message: `the label ${injectLabel} must be "true" or "false"`,
        reason: "Invalid",
      },
      {
        expression: either(untouched, "size(variables.agents) == 1"),
        message: `this pod asks for Fenceline (label ${injectLabel}) and got no agent: the webhook ${webhookName} is not there, is ignored, or does not serve this namespace`,
        reason: "Forbidden",
      },
      {
        expression: either(untouched, `variables.agents.all(c, ${isOurs})`),
        message: `the container ${agentContainer} is not the one that Fenceline injects (image of ${repository} or a mirror of it, its arguments, port and probe): remove it from the pod, and let the webhook add it`,
        reason: "Forbidden",
      },
      {
        // An image is what may change in a pod, also by accident: `kubectl set image pod/worker *=app:2`.
        expression: either(
          "oldObject == null",
          "variables.inject != 'true'",
          `variables.agents.all(c, ${hasOurImage} || oldObject.spec.?initContainers.orValue([]).exists(o, o.name == c.name && o.image == c.image))`,
        ),
        message: `the container ${agentContainer} keeps an image of ${repository}: name the containers that get another one`,
        reason: "Forbidden",
      },
      {
        expression: either("oldObject == null", `${label("object")} == ${label("oldObject")}`),
        message: `the label ${injectLabel} of a pod stays as it is: make a new pod`,
        reason: "Invalid",
      },
      {
        expression: either(
          "oldObject == null",
          `${label("object", taskLabel)} == ${label("oldObject", taskLabel)}`,
        ),
        message: `the label ${taskLabel} of a pod stays as it is: its agent has read it. Make a new pod`,
        reason: "Invalid",
      },
      {
        expression: either(
          "oldObject == null",
          `${notes}.all(key, ${annotation("object")} == ${annotation("oldObject")})`,
        ),
        message: `the annotations ${group}/… of a pod stay as they are: its agent has read them. Make a new pod`,
        reason: "Invalid",
      },
    ],
  };
};

/** CEL: an annotation of the pod template as text, `otherwise` where it is missing. */
const note = (key: string, otherwise = ""): string =>
  `variables.template.?metadata.?annotations[?${cel(key)}].orValue(${cel(otherwise)})`;
const names = (key: string): string =>
  `${note(key)}.split(',').map(name, name.trim()).filter(name, name != '')`;

const refused = "its pods will be refused";

/** Of an annotation that may be left out; `fine` is a value that is. */
const noted = (key: string, fine: string, rule: (text: string) => string, say: string): Validation => ({
  expression: rule(note(key, fine)),
  message: `${refused}: ${key} of the pod template is not understood: ${say}`,
});
const oneOf = (key: string, words: readonly [string, ...string[]]): Validation =>
  noted(key, words[0], (text) => `${text} in ${list(words)}`, `give ${words.join(" or ")}`);
const shaped = (text: string, shape: RegExp): string => `${text}.matches(${cel(shape.source)})`;
const quantity = (
  key: string,
  shape: RegExp,
  unit: string,
  { least, most }: { least: number; most: number },
  say: string,
): Validation =>
  noted(
    key,
    `${least}${unit}`,
    (text) =>
      both(
        shaped(text, shape),
        `quantity(${text}).compareTo(quantity('${least}${unit}')) >= 0`,
        `quantity(${text}).compareTo(quantity('${most}${unit}')) <= 0`,
      ),
    say,
  );

const isWindows = either(
  "variables.template.spec.?os.?name.orValue('') == 'windows'",
  "variables.template.spec.?nodeSelector[?'kubernetes.io/os'].orValue('') == 'windows'",
);

/** Stands for a label that was forgotten: no label has this value. */
const forgotten = cel("-");

/** CEL: container `c` has no liveness probe, or one that the agent can forward. */
const stopsOnLoss = either(
  "!has(c.livenessProbe)",
  ...["httpGet", "tcpSocket"].map(
    (kind) => `has(c.livenessProbe.${kind}) && !has(c.livenessProbe.${kind}.host)`,
  ),
);

const common: Validation[] = [
  {
    expression: `variables.inject != ${forgotten}`,
    message: `its pods run without a token: what is said of ${group} counts only with the label ${injectLabel}: "true" on the pod template`,
  },
  {
    expression: `variables.inject in ['true', ${forgotten}]`,
    message: `${refused}: the label ${injectLabel} of the pod template must be "true" or "false"`,
  },
  {
    expression: "size(variables.resources) > 0",
    message: `its pods ask for Fenceline and will be refused: name the resources in the annotation ${podAnnotations.resources} of the pod template`,
  },
  {
    expression: both(
      `size(variables.resources) <= ${resourcesMax}`,
      `variables.resources.all(name, ${shaped("name", subdomain)})`,
    ),
    message: `${refused}: ${podAnnotations.resources} of the pod template is not understood: give 1 to ${resourcesMax} names of FencedResources, comma-separated`,
  },
  {
    expression: `variables.template.?metadata.?annotations.orValue({}).all(key, !key.startsWith(${cel(`${group}/`)}) || key in ${notes})`,
    message: `${refused}: an annotation ${group}/… of the pod template is not known, is it misspelt?`,
  },
  {
    expression: `${names(podAnnotations.gateway)}.all(name, name in variables.resources)`,
    message: `${refused}: ${podAnnotations.gateway} of the pod template must list resources from ${podAnnotations.resources}`,
  },
  oneOf(podAnnotations.onLoss, lossActions),
  oneOf(podAnnotations.wait, waits),
  noted(
    podAnnotations.yieldAfter,
    "Never",
    (text) =>
      either(`${text} == 'Never'`, both(shaped(text, shapes.seconds), `int(${text}) <= ${waitTimeoutMax}`)),
    yieldMessage,
  ),
  noted(
    podAnnotations.waitTimeout,
    "1",
    (text) => both(shaped(text, shapes.seconds), `int(${text}) <= ${waitTimeoutMax}`),
    `give whole seconds from 1 to ${waitTimeoutMax}`,
  ),
  {
    expression: either(`${note(podAnnotations.waitTimeout)} == ''`, "variables.wait == 'Block'"),
    message: `${refused}: ${podAnnotations.waitTimeout} goes with ${podAnnotations.wait}: Block: remove one of them`,
  },
  {
    expression: either(
      `!(${cel(podAnnotations.containers)} in variables.template.?metadata.?annotations.orValue({}))`,
      both(
        "size(variables.covered) > 0",
        "variables.covered.all(name, variables.template.spec.containers.exists(c, c.name == name) || variables.template.spec.?initContainers.orValue([]).exists(c, c.name == name))",
      ),
    ),
    message: `${refused}: ${podAnnotations.containers} of the pod template names a container that is not there, or none: correct it, or remove it`,
  },
  {
    expression: either(
      "variables.wait != 'Skip'",
      both(
        "variables.template.spec.?restartPolicy.orValue('Always') != 'Always'",
        "variables.template.spec.containers.all(c, has(c.command) || c.name in variables.proxies)",
        "variables.template.spec.?initContainers.orValue([]).all(c, has(c.command) || c.name in variables.proxies || c.?restartPolicy.orValue('') == 'Always')",
      ),
    ),
    message: `${refused}: ${podAnnotations.wait}: Skip holds back the command of each container: name it in each, and set restartPolicy to Never`,
  },
  {
    expression: either(
      "variables.task == ''",
      both(
        `${shaped("variables.task", subdomain)} && size(variables.task) <= ${taskNameMax}`,
        "size(variables.resources) == 1",
        "variables.wait != 'Start'",
      ),
    ),
    message: `${refused}: the label ${taskLabel} of the pod template names a FencedTask, and goes with the one resource of the task and another ${podAnnotations.wait} than Start`,
  },
  {
    expression: `${label("object", taskLabel)} in ['', variables.task]`,
    message: `its pods are no attempts at the FencedTask that its own label ${taskLabel} names: put the label on the pod template`,
  },
  quantity(podAnnotations.agentCpu, shapes.cpu, "m", agentBounds.cpu, cpuMessage),
  quantity(podAnnotations.agentMemory, shapes.memory, "Mi", agentBounds.memory, memoryMessage),
  {
    expression: "!variables.template.spec.?hostNetwork.orValue(false)",
    message: `${refused}: on the host's network agent ports would conflict. Remove hostNetwork`,
  },
  {
    expression: `!(${isWindows})`,
    message: `${refused}: the agent runs on Linux. Remove the label ${injectLabel}`,
  },
  {
    expression: either(
      `${note(podAnnotations.onLoss)} == 'Report'`,
      both(
        `variables.template.spec.containers.all(c, ${stopsOnLoss} || (size(variables.covered) > 0 ? !(c.name in variables.covered) : c.name in variables.proxies))`,
        `variables.template.spec.?initContainers.orValue([]).all(c, ${stopsOnLoss} || !(c.name in variables.covered))`,
      ),
    ),
    message:
      "a container has a livenessProbe that the agent cannot forward, so it is not stopped when the lease is lost: use an httpGet or tcpSocket probe without host, or watch the lease state",
  },
];

const alone: Validation = {
  expression: either("variables.wait == 'Start'", "object.spec.?replicas.orValue(1) <= 1"),
  message: `only one replica can hold the resource and the others wait without ever being ready: set replicas to 1, or ${podAnnotations.wait} to Start for hot standbys`,
};

const ofJobs = (job: string): Validation[] => [
  {
    expression: `${job}.?podReplacementPolicy.orValue('') == 'Failed'`,
    message:
      "a replacement would start, and wait, while the old pod is still ending: set podReplacementPolicy to Failed",
  },
  {
    expression: "variables.template.spec.?restartPolicy.orValue('') == 'Never'",
    message:
      "after a lost lease, a restart in place is delayed by the kubelet's back-off: set restartPolicy to Never, so that each attempt is a pod of its own",
  },
];

const surge = "object.spec.strategy.rollingUpdate.maxSurge";

const rollout: Validation = {
  expression: either(
    "variables.wait == 'Start'",
    "!has(object.spec.strategy)",
    "object.spec.strategy.?type.orValue('') == 'Recreate'",
    `has(object.spec.strategy.rollingUpdate) && has(${surge}) && string(${surge}) in ['0', '0%']`,
  ),
  message: `its rollout will not end: the new pod waits for the resource of the old one, which is kept until the new one is ready. Set strategy to Recreate, maxSurge to 0, or ${podAnnotations.wait} to Start`,
};

const warning = (apiGroup: string, plural: string, template: string, more: readonly Validation[]): Policy => {
  const places = ["object", template].flatMap((each) => [
    `${each}.?metadata.?labels`,
    `${each}.?metadata.?annotations`,
  ]);
  const named = `[${places.join(", ")}].exists(each, each.orValue({}).exists(key, key.startsWith(${cel(`${group}/`)})))`;
  const asked = `${template}.?metadata.?labels[?${cel(injectLabel)}].orValue(${named} ? ${forgotten} : 'false')`;
  return {
    name: `warn-${plural}`,
    comment: `Warns whoever applies ${plural} of which the pods ask for Fenceline and would not do what is hoped for.`,
    rules: [{ group: apiGroup, version: "v1", resources: [plural], operations: ["CREATE", "UPDATE"] }],
    matchConditions: [
      {
        name: "asks",
        // Whatever is not a plain no is meant as a yes.
        expression: `${asked} != 'false'`,
      },
      {
        // Controllers read no warnings.
        name: "person",
        expression: "!request.userInfo.username.startsWith('system:serviceaccount:kube-system:')",
      },
    ],
    variables: [
      { name: "template", expression: template },
      { name: "inject", expression: asked },
      { name: "resources", expression: names(podAnnotations.resources) },
      { name: "wait", expression: note(podAnnotations.wait, "Block") },
      {
        name: "task",
        expression: `variables.template.?metadata.?labels[?${cel(taskLabel)}].orValue('')`,
      },
      { name: "proxies", expression: `${list(knownProxies)} + ${names(podAnnotations.proxies)}` },
      { name: "covered", expression: names(podAnnotations.containers) },
    ],
    validations: [...common, ...more],
    action: "Warn",
  };
};

/** One for each kind that makes pods, as the rules of one kind do not fit another. */
export const warningPolicies = (): Policy[] => [
  warning("batch", "jobs", "object.spec.template", ofJobs("object.spec")),
  warning(
    "batch",
    "cronjobs",
    "object.spec.jobTemplate.spec.template",
    ofJobs("object.spec.jobTemplate.spec"),
  ),
  warning("apps", "deployments", "object.spec.template", [alone, rollout]),
  warning("apps", "statefulsets", "object.spec.template", [alone]),
];
