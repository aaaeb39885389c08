/** Runs the doctor checks. Each reads cluster state and passes it to a pure evaluation function. */
import { type CheckCode, checkList } from "../../../api/doctor-checks.ts";
import { group, systemAccount, systemService } from "../../../api/names.ts";
import { KubeError } from "../../../kube/errors.ts";
import { DatabaseError } from "../../../postgres/errors.ts";
import type { Database } from "../../../postgres/database.ts";
import {
  fencedResourceKind,
  fencedSequenceKind,
  podKind,
  secretKind,
  webhookConfigurationKind,
} from "../../../kube/kinds.ts";
import type { Kind, KubeObject } from "../../../kube/types.ts";
import { injectLabel, webhookName } from "../../../api/injection.ts";
import { checkActiveLabels } from "./active-label.ts";
import { readPages, secondsBetween } from "../../output/show.ts";
import { type Build, checkBuilds } from "./builds.ts";
import {
  bindingKind,
  type Cluster,
  definitionKind,
  deploymentKind,
  policyKind,
  type Permission,
  serviceAccountKind,
} from "./cluster.ts";
import { endpointSliceKind, serviceKind } from "../../connect/service-kinds.ts";
import { checkConnections } from "./connections.ts";
import { readTableLogins } from "./database-roles.ts";
import { checkMultiXacts } from "./multixacts.ts";
import { checkFields } from "./fields.ts";
import { InconclusiveCheckError, error, type CheckFinding } from "./finding.ts";
import {
  checkCrds,
  checkInstalledVersion,
  checkInstaller,
  checkPolicies,
  checkReplicas,
  checkPermissions,
  checkDryRunPod,
  checkVersion,
  checkWebhook,
  checkWorker,
} from "./installation.ts";
import {
  checkBlockedWorkers,
  checkBoundaries,
  checkClocks,
  checkDatabaseRoles,
  checkEffects,
  checkEvidence,
  checkHolderPods,
  checkLeases,
  checkSequences,
  checkSpecs,
  checkStaleWrites,
  checkTasks,
  checkWaiters,
  isAccepted,
} from "./resources.ts";
import { checkTaskProgress } from "./tasks.ts";
import { checkGuardedObjects, checkObjectWorker } from "./objects.ts";
import { checkS3Prefixes, checkS3Transport } from "../s3/doctor-checks.ts";
import { checkRejectedPods, checkWaitingPods } from "./workloads.ts";
import {
  clusterPermissions,
  installerPermissions,
  isForTasks,
  watchedNamespacePermissions,
  systemPermissions,
} from "./permissions.ts";

const specs = async <T extends KubeObject & { spec: object }>(
  { client }: Cluster,
  kind: Kind<T>,
): Promise<Map<string, T["spec"]>> =>
  new Map(
    (await readPages(client, kind, { namespace: undefined })).map(({ metadata, spec }) => [
      metadata.name,
      spec,
    ]),
  );

/** Returns the given permissions that the account lacks. */
const missing = async (
  cluster: Cluster,
  account: string | undefined,
  permissions: readonly Permission[],
): Promise<Permission[]> => {
  const allowed = await Promise.all(permissions.map((permission) => cluster.may(account, permission)));
  return permissions.filter((_, at) => allowed[at] !== true);
};

/** Returns 1 if the controller does not run as its Deployment, which FL007 reports. */
const countReplicas = async ({ client, installation }: Cluster): Promise<number> => {
  const { namespace } = await installation();
  const deployment = await client.get(deploymentKind, { namespace, name: systemService });
  return deployment.outcome === "found" ? deployment.object.spec.replicas : 1;
};

const decode = (text: string | undefined): string => Buffer.from(text ?? "", "base64").toString();

/** `describe` adds a line to the report that is not a problem. */
type CheckRunner = (
  cluster: Cluster,
  scope: Scope,
  describe: (line: string) => void,
) => Promise<CheckFinding[]>;

const checkRunners: Record<CheckCode, CheckRunner> = {
  async FL001(cluster) {
    try {
      return checkVersion((await cluster.version()).version);
    } catch (failure) {
      if (!(failure instanceof KubeError) || failure.code === "forbidden") throw failure;
      return [error(failure.message, "kubectl get --raw /version")];
    }
  },

  FL002: async (cluster) => checkInstaller(await missing(cluster, undefined, installerPermissions)),

  async FL003(cluster) {
    const { time, seen } = await cluster.version();
    const leases = [...(await cluster.nodeLeases()), ...(await cluster.leases())];
    return checkClocks(leases, time === undefined ? undefined : secondsBetween(time, seen));
  },

  FL004: async (cluster) => checkCrds(await specs(cluster, definitionKind)),

  async FL005(cluster) {
    const installation = await cluster.installation();
    const [policies, bindings] = await Promise.all([specs(cluster, policyKind), specs(cluster, bindingKind)]);
    return checkPolicies({ policies, bindings }, installation);
  },

  async FL006(cluster) {
    const installation = await cluster.installation();
    const { namespace, served, tasks } = installation;
    const inServed = watchedNamespacePermissions.filter((permission) => tasks || !isForTasks(permission));
    const scopes = served.length === 0 ? [undefined] : served;
    const permissions = [
      ...clusterPermissions,
      ...systemPermissions.map((permission) => ({ ...permission, namespace })),
      ...scopes.flatMap((scope) => inServed.map((permission) => ({ ...permission, namespace: scope }))),
    ];
    const used =
      served.length === 0 ? [] : (await cluster.resources()).map(({ metadata }) => metadata.namespace);
    const unserved = [...new Set(used)].filter((each) => !served.includes(each));
    return checkPermissions(
      await missing(cluster, `${namespace}/${systemAccount}`, permissions),
      unserved,
      installation,
    );
  },

  async FL007({ client, installation }) {
    const found = await installation();
    const { namespace } = found;
    const service = await client.get(serviceKind, { namespace, name: systemService });
    const slices = await readPages(client, endpointSliceKind, {
      namespace,
      labelSelector: `kubernetes.io/service-name=${systemService}`,
    });
    const ready = slices
      .filter(({ endpoints }) => endpoints?.some(({ conditions }) => conditions?.ready !== false))
      .map(({ addressType }) => addressType);
    const families = service.outcome === "found" ? service.object.spec.ipFamilies : undefined;
    const deployment =
      ready.length === 0 ? await client.get(deploymentKind, { namespace, name: systemService }) : undefined;
    const wanted = deployment?.outcome === "found" ? deployment.object.spec.replicas : undefined;
    return checkReplicas({ families, ready, wanted }, found);
  },

  async FL008({ client, installation, now }) {
    const found = await installation();
    const { namespace } = found;
    const configuration = await client.get(webhookConfigurationKind, { name: webhookName });
    const secret = await client.get(secretKind, { namespace, name: "fenceline-tls" });
    const data = secret.outcome === "found" ? secret.object.data : undefined;
    return checkWebhook(
      configuration.outcome === "found" ? configuration.object : undefined,
      { chain: decode(data?.["tls.crt"]), authorities: decode(data?.["ca.crt"]) },
      now(),
      found,
    );
  },

  async FL009(cluster, { worker = "" }) {
    const { client } = cluster;
    const [namespace = "", name = ""] = worker.split("/");
    const account = await client.get(serviceAccountKind, { namespace, name });
    const resources = await readPages(client, fencedResourceKind, { namespace });
    const names = resources.length === 0 ? [undefined] : resources.map(({ metadata }) => metadata.name);
    const permission = { verb: "acquire", group, resource: "fencedresources", namespace };
    const allowed = await Promise.all(
      names.map(
        async (each) => [each ?? "", await cluster.may(worker, { ...permission, name: each })] as const,
      ),
    );
    return checkWorker(worker, account.outcome === "found", new Map(allowed));
  },

  FL010: async ({ resources, now }) => checkSpecs(await resources(), now()),
  FL011: async ({ resources, leases, now }) => checkWaiters(await resources(), await leases(), now()),
  FL012: async ({ resources, leases, now }) => checkLeases(await resources(), await leases(), now()),
  FL013: async (cluster) =>
    checkSequences(
      await cluster.resources(),
      await readPages(cluster.client, fencedSequenceKind, { namespace: undefined }),
    ),
  FL014: async ({ resources, tasks }) => [
    ...checkEffects(await resources()),
    ...checkTasks(await tasks()),
    ...checkTaskProgress(await tasks(), await resources()),
  ],

  async FL015(cluster, scope, describe) {
    for (const code of ["FL007", "FL008"] as const)
      if ((await checkRunners[code](cluster, scope, describe)).length > 0)
        throw new InconclusiveCheckError(`${code} must pass first`);
    const installation = await cluster.installation();
    const [own, account] = scope.worker?.split("/") ?? [];
    const resources = (await cluster.resources()).map(({ metadata }) => metadata);
    // Test one resource per namespace. If there are no resources yet, any watched namespace works.
    const names = new Map(resources.map(({ namespace, name }) => [namespace, name]));
    const places = own === undefined ? [...names.keys()] : [own];
    if (places.length === 0) places.push(cluster.namespace ?? installation.served[0] ?? "default");
    let inconclusive: InconclusiveCheckError | undefined;
    for (const namespace of places)
      try {
        if (!(await cluster.may(undefined, { verb: "create", group: "", resource: "pods", namespace })))
          throw new InconclusiveCheckError(`you lack permission to create pods in ${namespace}`);
        const rejection = await cluster.rejectionOfPod(namespace, names.get(namespace) ?? "any", account);
        const found = checkDryRunPod(namespace, rejection, installation);
        // The fault is in the installation, so other namespaces would report the same.
        if (found.length > 0) return found;
      } catch (failure) {
        if (!(failure instanceof InconclusiveCheckError)) throw failure;
        inconclusive ??= failure;
      }
    if (inconclusive !== undefined) throw inconclusive;
    return [];
  },

  FL017: async ({ installation }, { version }) => checkInstalledVersion(version, await installation()),
  FL016: async (_, { inDatabase }) => checkDatabaseRoles((await inDatabase?.(readTableLogins)) ?? []),
  FL018: async ({ resources }) => checkBoundaries(await resources()),
  FL019: async ({ resources, now }) => checkStaleWrites(await resources(), now()),
  async FL020({ client, namespace, resources }) {
    const held = (await resources()).filter(({ status }) => status?.holder?.pod !== undefined);
    if (held.length === 0) return [];
    return checkHolderPods(
      held,
      await readPages(client, podKind, { namespace, labelSelector: `${injectLabel}=true` }),
    );
  },
  FL021: async ({ resources }) => checkS3Prefixes(await resources()),
  FL022: async ({ resources }) => checkS3Transport(await resources()),
  FL023: checkGuardedObjects,
  FL024: (cluster, { worker = "" }) => checkObjectWorker(cluster, worker),
  FL025: checkBuilds,
  FL026: checkFields,
  FL027: async ({ resources }) => checkBlockedWorkers(await resources()),
  FL028: async ({ resources }, _, describe) => checkEvidence(await resources(), describe),
  FL029: checkActiveLabels,
  FL030: checkRejectedPods,
  FL031: checkWaitingPods,
  FL032: async (_, { inDatabase }, describe) =>
    (await inDatabase?.((database) => checkMultiXacts(database, describe))) ?? [],

  async FL033(cluster, { inDatabase, local }, describe) {
    const replicas = local ? 1 : await countReplicas(cluster);
    const resources = (await cluster.resources()).filter(
      ({ spec }) => spec.boundary.type === "PostgreSQL",
    ).length;
    return (
      (await inDatabase?.((database) => checkConnections(database, { replicas, resources }, describe))) ?? []
    );
  },
};

export interface CheckReport {
  code: CheckCode;
  group: string;
  title: string;
  /** `unknown` means that the check could not run; `reason` explains why. */
  result: "ok" | "warning" | "error" | "unknown";
  reason?: string;
  /** Facts that the check found, whatever its result. */
  details?: string[];
  findings: (CheckFinding & { accepted?: true })[];
}

const resultOf = (findings: CheckReport["findings"]): CheckReport["result"] => {
  const open = findings.filter(({ accepted }) => accepted !== true);
  return open.find(({ result }) => result === "error")?.result ?? open[0]?.result ?? "ok";
};

const withAcceptance = async (
  cluster: Cluster,
  code: CheckCode,
  finding: CheckFinding,
): Promise<CheckReport["findings"][number]> => {
  const { result, resource, task } = finding;
  const key = task ?? resource;
  if (result !== "warning" || key === undefined) return finding;
  const objects = task === undefined ? await cluster.resources() : await cluster.tasks();
  return isAccepted(code, key, objects) ? { ...finding, accepted: true } : finding;
};

/** The CLI's build, and what to check. */
export interface Scope extends Build {
  /** Check only installation prerequisites (`--pre`). */
  before: boolean;
  /** `namespace/serviceaccount` of a worker. */
  worker: string | undefined;
  /** Connects to the guarded database. Set only if one was specified. */
  inDatabase?: (<T>(read: (database: Database) => Promise<T>) => Promise<T>) | undefined;
  /** Whether the target is `fenceline dev`, which has resources but no installation. */
  local: boolean;
}

const isSelected = ([code, { group, when }]: (typeof checkList)[number], scope: Scope): boolean => {
  if (when === "database") return scope.inDatabase !== undefined;
  if (scope.local) return group === "Resources" || code === "FL001";
  if (scope.before) return when === "before" || when === "always";
  return when !== "before" && (when !== "worker" || scope.worker !== undefined);
};

export const diagnose = async (cluster: Cluster, scope: Scope): Promise<CheckReport[]> => {
  const runCheck = async ([code, { group, title }]: (typeof checkList)[number]): Promise<CheckReport> => {
    const text: Omit<CheckReport, "result" | "findings"> = { code, group, title };
    const describe = (line: string) => void (text.details ??= []).push(line);
    try {
      const findings = await checkRunners[code](cluster, scope, describe);
      const marked = await Promise.all(findings.map((finding) => withAcceptance(cluster, code, finding)));
      return { ...text, result: resultOf(marked), findings: marked };
    } catch (failure) {
      if (
        !(
          failure instanceof KubeError ||
          failure instanceof DatabaseError ||
          failure instanceof InconclusiveCheckError
        )
      )
        throw failure;
      return { ...text, result: "unknown", reason: failure.message, findings: [] };
    }
  };
  const [first, ...others] = checkList.filter((check) => isSelected(check, scope));
  const reached = first === undefined ? [] : [await runCheck(first)];
  // All other checks need a reachable API server of a supported version.
  if (reached.some(({ result }) => result === "error")) return reached;
  return [...reached, ...(await Promise.all(others.map(runCheck)))];
};
