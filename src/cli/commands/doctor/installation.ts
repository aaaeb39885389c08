/** Pure functions that evaluate the state of the cluster and the installation and return findings. */
import { definitions, customResourceDefinition, type JsonSchema } from "../../../manifests/definition.ts";
import { webhookName } from "../../../api/injection.ts";
import type { WebhookConfiguration } from "../../../api/kubernetes/objects.ts";
import { group, systemAccount } from "../../../api/names.ts";
import type { WallTime } from "../../../core/time.ts";
import { readAdmittedRepositories } from "../../../manifests/pod-policies.ts";
import { policies } from "../../../manifests/policies.ts";
import { injectionWebhook } from "../../../manifests/webhook.ts";
import { readCertificate, splitBundle } from "../../../runtime/tls/x509.ts";
import { secondsBetween } from "../../output/show.ts";
import { formatSeconds } from "../../output/text.ts";
import type { Installation, Permission } from "./cluster.ts";
import { InconclusiveCheckError, error, type CheckFinding, warning } from "./finding.ts";

/** The oldest minor version of Kubernetes 1 that Fenceline runs on. */
const oldestMinor = 33;

export const checkVersion = (version: string): CheckFinding[] => {
  const [, major, minor] = /^v?(\d+)\.(\d+)/.exec(version) ?? [];
  return Number(major) > 1 || Number(minor) >= oldestMinor
    ? []
    : [
        error(
          `the API server has version ${version}, but Fenceline requires at least 1.${oldestMinor}`,
          "upgrade the cluster, or select another with --context",
        ),
      ];
};

/** Compares the CLI's minor version (`own`) with the installed one. Image tags that are not versions are ignored. */
export const checkInstalledVersion = (own: string, { version }: Installation): CheckFinding[] => {
  const minors = [own, version ?? ""].map((text) => /^v?(\d+\.\d+)\.\d/.exec(text)?.[1]);
  return minors.includes(undefined) || minors[0] === minors[1]
    ? []
    : [
        warning(
          `the CLI has version ${own}, but the installation has ${version}: the other checks compare it with ${own}`,
          "upgrade the older one (see fenceline docs operations/upgrade)",
        ),
      ];
};

const formatPermission = ({ verb, group, resource, namespace }: Permission): string =>
  `${verb} ${resource}${group === "" ? "" : `.${group}`}${namespace === undefined ? "" : ` in ${namespace}`}`;

export const checkInstaller = (missing: readonly Permission[]): CheckFinding[] =>
  missing.length === 0
    ? []
    : [
        error(
          `you lack permission to ${missing.map(formatPermission).join(", ")}`,
          "ask a cluster administrator to install Fenceline, or select another user with --context",
        ),
      ];

interface Schema extends JsonSchema {
  properties?: Record<string, Schema>;
  items?: Schema;
}

/** Paths of the fields in `wanted` that `found` lacks. */
const missingFields = (found: Schema | undefined, wanted: Schema, path: string): string[] => [
  ...Object.entries(wanted.properties ?? {}).flatMap(([name, inner]) => {
    const installed = found?.properties?.[name];
    const here = path === "" ? name : `${path}.${name}`;
    return installed === undefined ? [here] : missingFields(installed, inner, here);
  }),
  ...(wanted.items === undefined ? [] : missingFields(found?.items, wanted.items, `${path}[]`)),
];

interface DefinitionSpec {
  versions?: { name: string; schema?: { openAPIV3Schema?: Schema } }[];
}

const schemaOf = (spec: DefinitionSpec | undefined, version: string): Schema | undefined =>
  spec?.versions?.find(({ name }) => name === version)?.schema?.openAPIV3Schema;

const applyDefinitions = "fenceline crds | kubectl apply --server-side --force-conflicts -f -";

/** @param found The specs of the installed CRDs, by name. */
export const checkCrds = (found: ReadonlyMap<string, JsonSchema>): CheckFinding[] =>
  definitions.map(customResourceDefinition).flatMap(({ metadata, spec }) => {
    const installed = found.get(metadata.name);
    if (installed === undefined) return [error(`${metadata.name} is not installed`, applyDefinitions)];
    const missing = spec.versions.flatMap(({ name, schema }) =>
      missingFields(schemaOf(installed, name), schema.openAPIV3Schema, ""),
    );
    return missing.length === 0
      ? []
      : [
          error(
            `${metadata.name} is outdated and prunes ${missing.slice(0, 3).join(", ")}`,
            applyDefinitions,
          ),
        ];
  });

/** Whether `found` contains all of `wanted`. Extra fields are allowed because the API server adds defaults. */
const covers = (found: unknown, wanted: unknown): boolean => {
  if (typeof wanted !== "object" || wanted === null) return found === wanted;
  if (typeof found !== "object" || found === null) return false;
  if (Array.isArray(wanted) && (!Array.isArray(found) || found.length !== wanted.length)) return false;
  return Object.entries(wanted).every(([name, inner]) => covers(Reflect.get(found, name), inner));
};

/** Whether a binding is restricted to some objects. Empty selectors are API server defaults and do not count. */
const isNarrowed = ({ matchResources = {} }: JsonSchema): boolean =>
  Object.values(matchResources as object).some(
    (part) => typeof part === "object" && part !== null && Object.keys(part).length > 0,
  );

/** The specs of the installed admission policies and bindings, by name. */
export interface PoliciesFound {
  policies: ReadonlyMap<string, JsonSchema>;
  bindings: ReadonlyMap<string, JsonSchema>;
}

/** A Helm upgrade lists the repositories of earlier revisions after the current one. */
const keepIfFirst = (current: string | undefined, admitted: string | undefined): string | undefined =>
  admitted?.split(" ")[0] === current ? admitted : undefined;

export const checkPolicies = (
  { policies: found, bindings }: PoliciesFound,
  { namespace, agentRepository, restore }: Installation,
): CheckFinding[] =>
  policies({
    systemNamespace: namespace,
    accounts: [systemAccount],
    agentRepository: agentRepository ?? "",
    admittedRepositories: keepIfFirst(agentRepository, readAdmittedRepositories(found.get(`pods.${group}`))),
  }).flatMap(({ objects }): CheckFinding[] => {
    const [policy, binding] = objects as [JsonSchema, JsonSchema];
    const { name } = policy["metadata"] as { name: string };
    const { validationActions } = binding["spec"] as { validationActions: string[] };
    const makeFinding = validationActions.includes("Deny") ? error : warning;
    const installed = found.get(name);
    const bound = bindings.get(name);
    if (installed === undefined) return [makeFinding(`the policy ${name} is not installed`, restore)];
    if (bound === undefined)
      return [makeFinding(`the policy ${name} is not enforced: its binding is missing`, restore)];
    if (!covers(bound, binding["spec"]) || isNarrowed(bound))
      return [makeFinding(`the policy ${name} is not fully enforced: its binding was changed`, restore)];
    // The pod policy contains the agent's image repository, so it can be compared only if that is known.
    const comparable = agentRepository !== undefined || !name.startsWith("pods.");
    return comparable && !covers(installed, policy["spec"])
      ? [warning(`the policy ${name} does not match this version`, restore)]
      : [];
  });

/** Reports permissions that the controller lacks, and FencedResources in namespaces that it does not watch. */
export const checkPermissions = (
  missing: readonly Permission[],
  unserved: readonly string[],
  { namespace, restore, served }: Installation,
): CheckFinding[] => [
  ...(missing.length === 0
    ? []
    : [
        error(
          `${namespace}/${systemAccount} may not ${missing.slice(0, 3).map(formatPermission).join(", ")}${missing.length > 3 ? `, and ${missing.length - 3} more` : ""}`,
          restore,
        ),
      ]),
  ...unserved.map((each) =>
    error(
      `there are FencedResources in ${each}, which this installation does not watch`,
      restore.startsWith("helm ")
        ? `${restore} --set 'watchNamespaces={${[...served, each].join(",")}}'`
        : `add ${each} to the chart's watchNamespaces value`,
    ),
  ),
];

export interface ReplicasFound {
  /** The Service's IP families, or undefined if the Service does not exist. */
  families: readonly string[] | undefined;
  /** IP families of the ready replicas. */
  ready: readonly string[];
  /** Desired replica count, if known. */
  wanted?: number | undefined;
}

export const checkReplicas = (
  { families, ready, wanted }: ReplicasFound,
  { namespace, restore }: Installation,
): CheckFinding[] => {
  if (families === undefined) return [error(`there is no Service fenceline in ${namespace}`, restore)];
  if (ready.length === 0)
    return [
      error(
        "no replica is ready: no leases can be granted, and pods labeled for injection cannot be created",
        wanted === 0
          ? `kubectl scale deployment fenceline -n ${namespace} --replicas=2`
          : `kubectl describe pods -n ${namespace} -l app.kubernetes.io/name=fenceline`,
      ),
    ];
  const missing = families.find((family) => !ready.includes(family));
  const served = families.find((family) => ready.includes(family));
  if (missing === undefined) return [];
  return [
    error(
      `the Service has an ${missing} address, but no replica has one: requests to that address fail`,
      served === undefined
        ? restore
        : `kubectl patch service fenceline -n ${namespace} --type=merge -p '{"spec":{"ipFamilyPolicy":"SingleStack","ipFamilies":["${served}"]}}'`,
    ),
  ];
};

/** Certificates are normally renewed long before their remaining lifetime falls to this. */
const minCertificateSeconds = 7 * 86_400;

/** PEM-encoded certificates. A field is empty if it is missing from the Secret. */
export interface ServingCertificate {
  chain: string;
  authorities: string;
}

const isTrusted = (chain: string, bundle: string): boolean => {
  const authorities = splitBundle(bundle);
  return splitBundle(chain).some(
    (each) => authorities.includes(each) || authorities.some((one) => readCertificate(each)?.signedBy(one)),
  );
};

/** Whether every labeled pod is sent to the webhook. Either failure policy is valid: the pod policy fails closed. */
const coversLabeledPods = ({ webhooks = [] }: WebhookConfiguration, namespace: string): boolean => {
  const { webhooks: wanted } = injectionWebhook({ systemNamespace: namespace, service: "fenceline" }) as {
    webhooks: JsonSchema[];
  };
  return wanted.every(({ rules, objectSelector }, at) => {
    const found = webhooks[at] as JsonSchema | undefined;
    return (
      covers(found, { rules, objectSelector }) &&
      covers(objectSelector, found?.["objectSelector"]) &&
      Object.keys((found?.["namespaceSelector"] as JsonSchema | undefined) ?? {}).every(
        (key) => key === "matchExpressions",
      )
    );
  });
};

export const checkWebhook = (
  configuration: WebhookConfiguration | undefined,
  { chain, authorities }: ServingCertificate,
  now: WallTime,
  { namespace, restore }: Installation,
): CheckFinding[] => {
  if (configuration === undefined)
    return [
      error(
        `the webhook ${webhookName} is not installed: labeled pods are rejected, or run without a lease if the admission policies are missing too`,
        restore,
      ),
    ];
  if (!coversLabeledPods(configuration, namespace))
    return [
      error(
        `the webhook ${webhookName} was changed: pods labeled for injection may start without a token`,
        restore,
      ),
    ];
  const restart = `kubectl rollout restart deployment/fenceline -n ${namespace}`;
  const certificate = readCertificate(chain);
  if (certificate === undefined) return [error("there is no certificate in Secret fenceline-tls", restart)];
  if (certificate.until < now)
    return [
      error(`the certificate expired ${formatSeconds(secondsBetween(certificate.until, now))} ago`, restart),
    ];
  const left = secondsBetween(now, certificate.until);
  if (left < minCertificateSeconds)
    return [
      warning(
        `the certificate expires in ${formatSeconds(left)} and was not renewed`,
        `kubectl logs -n ${namespace} -l app.kubernetes.io/name=fenceline --tail=-1 | grep -i certificate`,
      ),
    ];
  const bundles = (configuration.webhooks ?? []).map(({ clientConfig }) =>
    Buffer.from(clientConfig.caBundle ?? "", "base64").toString(),
  );
  if (bundles.every((bundle) => isTrusted(chain, bundle))) return [];
  const bundle = `$(kubectl get secret fenceline-tls -n ${namespace} -o jsonpath='{.data.ca\\.crt}')`;
  return [
    error(
      "the API server does not trust the webhook's certificate: pods labeled for injection are rejected",
      isTrusted(chain, authorities)
        ? `kubectl patch mutatingwebhookconfiguration ${webhookName} --type=json -p '[{"op":"add","path":"/webhooks/0/clientConfig/caBundle","value":"'${bundle}'"}]'`
        : restart,
    ),
  ];
};

/**
 * @param rejection The API server's error for the dry-run pod, if any.
 * @throws if the rejection is unrelated to Fenceline, such as by another admission policy.
 */
export const checkDryRunPod = (
  namespace: string,
  rejection: string | undefined,
  { restore }: Installation,
): CheckFinding[] => {
  if (rejection === undefined) return [];
  const isHelm = restore.startsWith("helm ");
  const isCall = rejection.includes(`failed calling webhook "${webhookName}"`);
  const [cutOff] =
    /context deadline exceeded|i\/o timeout|connection refused|no route to host/.exec(rejection) ?? [];
  if (isCall && cutOff !== undefined)
    return [
      error(
        `the API server cannot reach the webhook (${cutOff}) and rejects all pods labeled for injection: a firewall between the control plane and nodes often allows only port 10250`,
        isHelm
          ? `${restore} --set port=10250`
          : "set port: 10250 in the chart, or open 8443 (see fenceline docs getting-started/installation)",
      ),
    ];
  const what = `pods labeled for injection are rejected in ${namespace}: ${rejection}`;
  if (isCall) return [error(what, restore)];
  if (rejection.includes("security context constraint") && rejection.includes("initContainers[0]"))
    return [
      error(
        what,
        isHelm
          ? `${restore} --set openshift=true`
          : "set openshift: true in the chart (see fenceline docs getting-started/installation)",
      ),
    ];
  throw new InconclusiveCheckError(`the dry-run pod was rejected in ${namespace}: ${rejection}`);
};

/**
 * @param may Whether the account can acquire each resource in its namespace, by name. If there are none, one entry
 * covers any resource.
 */
export const checkWorker = (
  account: string,
  exists: boolean,
  may: ReadonlyMap<string, boolean>,
): CheckFinding[] => {
  const [namespace = "", name = ""] = account.split("/");
  if (!exists)
    return [
      error(
        `there is no service account ${account}`,
        `kubectl create serviceaccount ${name} -n ${namespace}`,
      ),
    ];
  const rejected = [...may].filter(([, allowed]) => !allowed).map(([resource]) => resource);
  if (rejected.length === 0) return [];
  const bind = `kubectl create rolebinding fenceline-${name} -n ${namespace} --clusterrole=fenceline-worker --serviceaccount=${namespace}:${name}`;
  return rejected.length === may.size
    ? [error(`${account} lacks permission to acquire any resource in its namespace`, bind)]
    : [warning(`${account} may not acquire ${rejected.join(", ")}`, bind)];
};
