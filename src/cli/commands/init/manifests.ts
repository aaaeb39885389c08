/** Renders the Kubernetes side of `fenceline init`. */
import { Document, stringify, visit } from "yaml";
import { injectLabel, podAnnotations } from "../../../api/injection.ts";
import { apiVersion, systemAccount } from "../../../api/names.ts";
import { caDirectory, caFile, connectionKeys, driverVariables } from "./connection-forms.ts";
import { objectName } from "./object-name.ts";
import type { InitPlan } from "./plan.ts";

const rbac = "rbac.authorization.k8s.io";

/** kubectl reads YAML 1.1, in which an unquoted `no` is a boolean. */
const toYaml = (objects: readonly object[]): string =>
  objects.map((object) => stringify(object, { version: "1.1", lineWidth: 0 })).join("---\n");

const metadataOf = ({ name, namespace }: InitPlan, purpose: "issuer" | "worker") => ({
  name: objectName(name, purpose),
  namespace,
});

const accountOf = (plan: InitPlan): string => plan.serviceAccount ?? metadataOf(plan, "worker").name;

const roleBinding = (metadata: object, role: object, account: object) => ({
  apiVersion: `${rbac}/v1`,
  kind: "RoleBinding",
  metadata,
  roleRef: { apiGroup: rbac, ...role },
  subjects: [{ kind: "ServiceAccount", ...account }],
});

export const renderSecrets = (plan: InitPlan): string =>
  toYaml(
    (["issuer", "worker"] as const).flatMap((purpose) => {
      const url = plan[purpose]?.url;
      if (url === undefined) return [];
      return [
        {
          apiVersion: "v1",
          kind: "Secret",
          metadata: metadataOf(plan, purpose),
          stringData: { url, "ca.crt": plan.ca, ...(purpose === "worker" && connectionKeys(url, plan.ca)) },
        },
      ];
    }),
  );

export const renderResource = (plan: InitPlan): string => {
  const { name, namespace, tables, transactionRoles, enforcement, issuerSecret, outageToleranceSeconds } =
    plan;
  const issuer = metadataOf(plan, "issuer");
  const worker = metadataOf(plan, "worker");
  const postgresql = {
    secretRef: { name: issuerSecret, key: "url" },
    ...(transactionRoles.length > 0 && { transactionRoles }),
    ...(plan.connectionTokens && { connectionTokens: true }),
    ...(tables.length > 0 && {
      ...(plan.allRoles !== true && { roles: [plan.workerRole] }),
      enforcement,
      tables,
    }),
  };
  return toYaml([
    {
      apiVersion: `${rbac}/v1`,
      kind: "Role",
      metadata: issuer,
      rules: [{ apiGroups: [""], resources: ["secrets"], resourceNames: [issuerSecret], verbs: ["get"] }],
    },
    roleBinding(
      issuer,
      { kind: "Role", name: issuer.name },
      { name: systemAccount, namespace: plan.controllerNamespace },
    ),
    ...(plan.serviceAccount === undefined
      ? [{ apiVersion: "v1", kind: "ServiceAccount", metadata: worker }]
      : []),
    roleBinding(
      worker,
      { kind: "ClusterRole", name: "fenceline-worker" },
      { name: accountOf(plan), namespace },
    ),
    {
      apiVersion,
      kind: "FencedResource",
      metadata: { name, namespace },
      spec: {
        ...(plan.keyed && { keys: {} }),
        ...(outageToleranceSeconds > 0 && { lease: { outageToleranceSeconds } }),
        boundary: { type: "PostgreSQL", postgresql },
      },
    },
  ]);
};

/** The fields to add to the pod template of a workload with this kind of driver. */
export const renderPodTemplate = (plan: InitPlan, driver: keyof typeof driverVariables = "libpq"): string => {
  const secret = plan.workerSecret;
  const { tokens, keys } = driverVariables[driver];
  const hasCa = plan.ca !== undefined;
  const volume = "fenceline-database-ca";
  const container = {
    env: [
      ...Object.entries(keys).map(([name, key]) => ({
        name,
        valueFrom: { secretKeyRef: { name: secret, key } },
      })),
      ...(hasCa && driver === "libpq" ? [{ name: "PGSSLROOTCERT", value: caFile }] : []),
    ],
    ...(hasCa && { volumeMounts: [{ name: volume, mountPath: caDirectory }] }),
  };
  const volumes = [
    { name: volume, secret: { secretName: secret, items: [{ key: "ca.crt", path: "ca.crt" }] } },
  ];
  const template = new Document(
    {
      metadata: {
        labels: { [injectLabel]: "true" },
        annotations: plan.connectionTokens
          ? {
              [podAnnotations.resources]: plan.name,
              ...(plan.keyed && { [podAnnotations.key]: "KEY" }),
              [podAnnotations.connectionTokens]: tokens,
            }
          : { [podAnnotations.onDemand]: plan.name },
      },
      spec: {
        serviceAccountName: accountOf(plan),
        ...(secret !== undefined && { containers: [container], ...(hasCa && { volumes }) }),
      },
    },
    { version: "1.1" },
  );
  // One line per variable.
  visit(template, {
    Map(_key, node) {
      node.flow = node.has("valueFrom");
    },
  });
  return template.toString({ lineWidth: 0, directives: false });
};
