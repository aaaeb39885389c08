/** Tests the chart with every value, as a subchart, and with the values of older releases. */
import { readFileSync } from "node:fs";
import { cp, mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { parse, parseAllDocuments } from "yaml";
import { chart, template } from "../../deploy/render.ts";
import { injectLabel } from "../../src/api/injection.ts";
import { releaseVersion } from "../../src/api/release.ts";
import { gatewayConfig } from "../../src/api/config/gateway.ts";
import { installHelm } from "../harness/local-cluster/binaries.ts";
import { sharedCluster } from "../harness/local-cluster/shared.ts";
import { chartNodeOptions } from "../support/fenceline/install.ts";
import { installAndEnforcePolicies } from "./policies/support.ts";

const cluster = sharedCluster();
const root = path.join(import.meta.dirname, "../..");
let helm: string;
let directory: string;
let served: string;
let base: ReadonlySet<string>;

beforeAll(async () => {
  [helm, directory, served] = await Promise.all([
    installHelm(),
    mkdtemp(path.join(tmpdir(), "fenceline-chart-")),
    cluster.namespace("served"),
    installAndEnforcePolicies(cluster),
  ]);
  base = new Set(documents(template(helm)));
}, 600_000);
afterAll(() => rm(directory, { recursive: true, force: true }));

const documents = (text: string): string[] =>
  text.split(/^---\n/m).filter((document) => /^kind:/m.test(document));

/** Asserts that the API server accepts the objects in a dry run. */
const expectAccepted = async (objects: readonly string[]): Promise<void> => {
  const options = ["--server-side", "--force-conflicts", "--dry-run=server"];
  const output = await cluster.kubectl(["apply", ...options, "-f", "-"], { input: objects.join("---\n") });
  expect(output.trim().split("\n")).toHaveLength(objects.length);
};

const digest = `sha256:${"0123456789abcdef".repeat(4)}`;
const toleration = { key: "dedicated", operator: "Exists", effect: "NoSchedule" };
const zone = { topologyKey: "topology.kubernetes.io/zone", labelSelector: { matchLabels: { app: "x" } } };
const rule = { to: [{ ipBlock: { cidr: "10.0.0.0/8" } }], ports: [{ port: 5432 }] };
const issuer = {
  enabled: true,
  issuerRef: { name: "ours", kind: "ClusterIssuer", group: "cert-manager.io" },
};
const database = { existingSecret: "central" };
const gateway = { database, gateway: { enabled: true } };

const proxy = { name: "proxy", image: "mirror.example/proxy:1" };
const scratch = { extraVolumes: [{ name: "scratch", emptyDir: {} }] };
const spread = { maxSkew: 1, topologyKey: zone.topologyKey, whenUnsatisfiable: "DoNotSchedule" };

type ValueCase = [value: unknown, rendered: string | RegExp, others?: object];

/** Values that the controller and the gateway both have. */
const podValues: Record<string, ValueCase> = {
  "serviceAccount.annotations": [{ "example.com/role": "db" }, /annotations:\n {4}example.com\/role: db/],
  extraEnv: [[{ name: "TZ", value: "UTC" }], "- name: TZ"],
  extraVolumes: [scratch.extraVolumes, "name: scratch"],
  extraVolumeMounts: [[{ name: "scratch", mountPath: "/scratch" }], "mountPath: /scratch", scratch],
  extraContainers: [[proxy], "image: mirror.example/proxy:1"],
  extraInitContainers: [[{ ...proxy, restartPolicy: "Always" }], /initContainers:\s+- image: mirror/],
};
const clientCertificate = /keyFile: \/etc\/fenceline-database-client\/tls.key[^]*secretName: client/;

/** For each value: the test setting, the expected output and any other values it requires. */
const values: Record<string, ValueCase> = {
  ...podValues,
  ...Object.fromEntries(
    Object.entries(podValues).map(([name, [value, rendered, others]]): [string, ValueCase] => [
      `gateway.${name}`,
      [value, rendered, { database, gateway: { enabled: true, ...others } }],
    ]),
  ),
  "database.clientCertificateSecret": ["client", clientCertificate, { database }],
  "gateway.clientCertificateSecret": ["client", clientCertificate, gateway],
  "webhook.failurePolicy": ["Ignore", /NoneOnDryRun\s+failurePolicy: Ignore/],
  "podMonitor.enabled": [true, /kind: PodMonitor[^]*any: true[^]*port: fenceline/],
  "podMonitor.labels": [{ team: "c" }, "team: c", { podMonitor: { enabled: true } }],
  topologySpreadConstraints: [
    [spread],
    /name: fenceline\s+maxSkew: 1[^]*name: fenceline-gateway\s+maxSkew: 1/,
    gateway,
  ],
  "image.repository": ["mirror.example:5000/own", `image: mirror.example:5000/own:${releaseVersion}`],
  "image.tag": ["1.2.3", "image: ghcr.io/fenceline/fenceline:1.2.3"],
  "image.digest": [digest, `image: ghcr.io/fenceline/fenceline@${digest}`],
  "image.pullPolicy": ["Always", "imagePullPolicy: Always"],
  "image.mirrored": [true, "imagePullPolicy: IfNotPresent"],
  imagePullSecrets: [[{ name: "pull" }], /imagePullSecrets:\s+- name: pull/],
  guardedKinds: [
    { SERVED: ["configmaps", "deployments.apps"] },
    /\["apps"\]\s+resources: \["deployments"\]\s+verbs: \[get, patch\]/,
  ],
  "s3.allowedEndpoints": [["https://s3.example"], "https://s3.example"],
  replicas: [3, "replicas: 3"],
  port: [10_250, /listen: { port: 10250 }[^]*containerPort: 10250/],
  hostNetwork: [true, "hostNetwork: true"],
  "service.ipFamilyPolicy": ["PreferDualStack", "ipFamilyPolicy: PreferDualStack"],
  "service.ipFamilies": [["IPv4"], 'ipFamilies: ["IPv4"]'],
  openshift: [true, /openshift: true/],
  logLevel: ["debug", "logLevel: debug"],
  metricsPerResource: [true, "metricsPerResource: true"],
  "resources.requests.cpu": ["100m", "cpu: 100m"],
  "resources.requests.memory": ["200Mi", "memory: 200Mi"],
  "resources.limits.memory": ["1Gi", "memory: 1Gi"],
  "agent.cpu": ["50m", 'cpu: "50m"'],
  "agent.memory": ["128Mi", 'memory: "128Mi"'],
  "agent.logLevel": ["warn", "logLevel: warn"],
  watchNamespaces: [["SERVED"], /kind: Role\nmetadata:\n {2}namespace: SERVED/],
  secretNamespaces: [["SERVED"], /name: fenceline-secrets\n {2}namespace: SERVED/],
  "database.existingSecret": ["central", "secret: { secretName: central }"],
  "database.key": ["dsn", "urlFile: /etc/fenceline-database/dsn", { database }],
  "database.caSecret": ["authority", "secret: { secretName: authority }", { database }],
  "database.caConfigMap": ["authority", "configMap: { name: authority }", { database }],
  "database.caKey": [
    "root.pem",
    "caFile: /etc/fenceline-database-ca/root.pem",
    { database: { ...database, caSecret: "authority" } },
  ],
  "gateway.enabled": [true, /kind: Deployment\nmetadata:\n {2}name: fenceline-gateway/, { database }],
  "gateway.replicas": [5, "replicas: 5", gateway],
  "gateway.allowedUpstreams": [["https://api.example"], 'allowedUpstreams: ["https://api.example"]', gateway],
  "gateway.upstreamCaConfigMap": ["roots", "configMap: { name: roots }", gateway],
  "gateway.upstreamCaKey": [
    "root.pem",
    "upstreamCaFile: /etc/fenceline-upstream-ca/root.pem",
    { database, gateway: { enabled: true, upstreamCaConfigMap: "roots" } },
  ],
  "gateway.answerSeconds": [20, "answerSeconds: 20", gateway],
  "gateway.profiles": [
    { bank: { honouredSeconds: 60 } },
    'profiles: {"bank":{"honouredSeconds":60}}',
    gateway,
  ],
  "gateway.existingSecret": ["ledger", "secretName: ledger", gateway],
  "gateway.key": ["worker", "items: [{ key: worker, path: url }]", gateway],
  "gateway.resources.requests.cpu": ["200m", "cpu: 200m", gateway],
  "gateway.resources.requests.memory": ["300Mi", "memory: 300Mi", gateway],
  "gateway.resources.limits.memory": ["2Gi", "memory: 2Gi", gateway],
  "gateway.affinity": [
    { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [zone] } },
    "app: x",
    gateway,
  ],
  "activeStandby.enabled": [true, /activeStandby: true[^]*name: own-pods/],
  "apiPriority.enabled": [true, /kind: FlowSchema[^]*kind: PriorityLevelConfiguration/],
  "tasks.enabled": [false, /^(?![^]*resources: \[jobs\])[^]*tasks: false/],
  "certManager.enabled": [true, "cert-manager.io/inject-ca-from"],
  "certManager.issuerRef.name": ["theirs", "name: theirs", { certManager: issuer }],
  "certManager.issuerRef.kind": ["Other", "kind: Other", { certManager: issuer }],
  "certManager.issuerRef.group": ["other.example", "group: other.example", { certManager: issuer }],
  "serviceMonitor.enabled": [true, "kind: ServiceMonitor"],
  "serviceMonitor.labels": [{ team: "a" }, "team: a", { serviceMonitor: { enabled: true } }],
  "prometheusRule.enabled": [true, /kind: PrometheusRule[^]*alert: FencelineMetricsMissing/],
  "prometheusRule.labels": [{ team: "b" }, "team: b", { prometheusRule: { enabled: true } }],
  "prometheusRule.runbookUrl": [
    "https://git.example/runbook/",
    "runbook_url: https://git.example/runbook/FencelineMetricsMissing.md",
    { prometheusRule: { enabled: true } },
  ],
  "dashboard.enabled": [true, /grafana_dashboard: "1"\ndata:\n {2}fenceline.json: \|\n {4}{/],
  "dashboard.labels.grafana_dashboard": ["yes", 'grafana_dashboard: "yes"', { dashboard: { enabled: true } }],
  "networkPolicy.enabled": [true, "kind: NetworkPolicy"],
  "networkPolicy.egress": [[rule], "cidr: 10.0.0.0/8", { networkPolicy: { enabled: true } }],
  "podDisruptionBudget.enabled": [false, /^(?![^]*kind: PodDisruptionBudget)/],
  tolerations: [[toleration], "key: dedicated"],
  affinity: [{ podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [zone] } }, "app: x"],
  nodeSelector: [{ pool: "system" }, "pool: system"],
  priorityClassName: ["system-cluster-critical", "priorityClassName: system-cluster-critical"],
  extraLabels: [{ "example.com/team": "a" }, "example.com/team: a"],
  podAnnotations: [{ "example.com/scrape": "no" }, 'example.com/scrape: "no"'],
};

/** Lists the paths of all leaf values. An empty object counts as a leaf. */
const paths = (value: unknown, at: string[] = []): string[] =>
  typeof value === "object" && value !== null && !Array.isArray(value) && Object.keys(value).length > 0
    ? Object.entries(value).flatMap(([name, child]) => paths(child, [...at, name]))
    : [at.join(".")];

/** Matches third-party kinds whose CRDs are not installed on the test API server. */
const isForeign = (document: string) =>
  /^apiVersion: (cert-manager\.io|monitoring\.coreos\.com)/m.test(document);

test("every value affects the manifests, and the API server accepts them", async () => {
  const documented: unknown = parse(readFileSync(path.join(chart, "values.yaml"), "utf8"));
  expect(Object.keys(values).toSorted()).toEqual(paths(documented).toSorted());
  const changed = new Set<string>();
  for (const [name, [value, expected, others = {}]] of Object.entries(values)) {
    const here = (text: string) => text.replaceAll("SERVED", served);
    const file = path.join(directory, "values.json");
    await writeFile(file, JSON.stringify(others));
    const text = template(helm, ["--values", file, "--set-json", `${name}=${here(JSON.stringify(value))}`]);
    const shown =
      typeof expected === "string" ? text.includes(expected) : new RegExp(here(expected.source)).test(text);
    expect(shown, `${name} renders ${expected}`).toBe(true);
    for (const document of documents(text))
      if (!base.has(document) && !isForeign(document)) changed.add(document);
  }
  expect(changed.size).toBeGreaterThan(Object.keys(values).length);
  await expectAccepted([...base, ...changed]);
}, 300_000);

test("NODE_OPTIONS in extraEnv replaces the default, because server-side apply rejects duplicates", () => {
  const render = (...args: string[]) => template(helm, args).match(/(?<=name: NODE_OPTIONS\s+value: ).*/g);
  expect(render()).toEqual([chartNodeOptions]);
  expect(render("--set=extraEnv[0].name=NODE_OPTIONS,extraEnv[0].value=--no-warnings")).toEqual([
    "--no-warnings",
  ]);
});

test("UV_THREADPOOL_SIZE in extraEnv replaces the default", () => {
  const render = (...args: string[]) =>
    template(helm, args).match(/(?<=name: UV_THREADPOOL_SIZE,?\s+value: ")\d+/g);
  expect(render()).toEqual(["32"]);
  expect(render("--set-string=extraEnv[0].name=UV_THREADPOOL_SIZE,extraEnv[0].value=8")).toEqual(["8"]);
});

test("works as a subchart that receives `global` and `enabled`", async () => {
  const parent = path.join(directory, "platform");
  await mkdir(path.join(parent, "charts"), { recursive: true });
  await cp(chart, path.join(parent, "charts/fenceline"), { recursive: true });
  const dependency = { name: "fenceline", version: releaseVersion, condition: "fenceline.enabled" };
  const about = { apiVersion: "v2", name: "platform", version: "1.0.0", dependencies: [dependency] };
  await writeFile(path.join(parent, "Chart.yaml"), JSON.stringify(about));
  const given = { global: { imageRegistry: "mirror.example" }, fenceline: { enabled: true, replicas: 3 } };
  await writeFile(path.join(parent, "values.yaml"), JSON.stringify(given));
  const found = documents(template(helm, [], parent));
  const identity = (document: string) => {
    const { kind, metadata } = parse(document) as { kind: string; metadata: Record<string, string> };
    return [kind, metadata["namespace"], metadata["name"]].join(" ");
  };
  expect(found.map(identity).toSorted()).toEqual([...base].map(identity).toSorted());
  expect(found.join("")).toContain("replicas: 3");
  await expectAccepted(found);
  expect(documents(template(helm, ["--set", "fenceline.enabled=false"], parent))).toEqual([]);
}, 60_000);

test.each([
  // These values have no port, which changes the configuration and so the checksum in the pod template.
  ["dc53770", ["ConfigMap", "Deployment"]],
  ["158f451", []],
  ["388092f", []],
  ["0.2.0", []],
  ["0.3.0", []],
])(
  "renders with only the values of release %s, as with `--reuse-values`",
  async (release, changedKinds) => {
    const older = path.join(directory, release);
    await cp(chart, older, { recursive: true });
    await cp(path.join(root, `test/released/values-${release}.yaml`), path.join(older, "values.yaml"));
    const objects = (text: string): unknown[] => parseAllDocuments(text).map((document) => document.toJS());
    const reused = documents(template(helm, [], older)).filter((document) => !base.has(document));
    expect(reused.map((document) => (objects(document)[0] as { kind: string }).kind)).toEqual(changedKinds);
    const enabled = ["--set", "database.existingSecret=central,gateway.enabled=true"];
    const added = documents(template(helm, enabled, older)).filter((document) => !base.has(document));
    expect(added.join("")).toContain("name: fenceline-gateway");
    await expectAccepted(added);
  },
  60_000,
);

test("the API server accepts the examples in the chart's README", async () => {
  const examples = [...readFileSync(path.join(chart, "README.md"), "utf8").matchAll(/```yaml\n([^]*?)```/g)];
  expect(examples).not.toEqual([]);
  for (const [, example = ""] of examples) {
    const file = path.join(directory, "example.yaml");
    await writeFile(file, example);
    await expectAccepted(
      documents(template(helm, ["--values", file])).filter((document) => !base.has(document)),
    );
  }
}, 60_000);

test("the documented uninstall without Helm keeps exactly the CRDs and the namespace", async () => {
  const guide = readFileSync(path.join(root, "docs/operations/upgrade.md"), "utf8");
  const [, file = "", selector = ""] = /`kubectl delete -f deploy\/(\S+) -l '(\S+)'`/.exec(guide) ?? [];
  const deleted = async (...flags: string[]) =>
    (
      await cluster.kubectl([
        "delete",
        "-f",
        path.join(root, "deploy", file),
        "--dry-run=client",
        "-o",
        "name",
        ...flags,
      ])
    ).split("\n");
  const selected = await deleted("-l", selector);
  const kept = (await deleted()).filter((name) => !selected.includes(name));
  expect(kept.map((name) => name.split("/")[1])).toEqual([
    "fenceline-system",
    "fencedresources.fenceline.dev",
    "fencedsequences.fenceline.dev",
    "fencedtasks.fenceline.dev",
  ]);
}, 60_000);

describe("the gateway", () => {
  const rendered = (...settings: string[]) =>
    documents(
      template(
        helm,
        ["database.existingSecret=central", "gateway.enabled=true", ...settings].flatMap((each) => [
          "--set",
          each,
        ]),
      ),
    ).map((document) => parse(document));
  const named = (found: ReturnType<typeof rendered>, kind: string) =>
    found.filter((object) => object.kind === kind && object.metadata.name.startsWith("fenceline-gateway"));

  test("and the coordinator are reachable under the example NetworkPolicy for workers", async () => {
    const example = readFileSync(path.join(root, "deploy/examples/network-policy.yaml"), "utf8");
    await expectAccepted([example]);
    const { podSelector, egress } = parse(example).spec;
    expect(podSelector).toEqual({ matchLabels: { [injectLabel]: "true" } });
    const destinations = rendered()
      .filter(({ kind }) => kind === "Deployment")
      .map(({ metadata, spec: { template: pod } }) => ({
        to: [
          {
            namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": metadata.namespace } },
            podSelector: {
              matchLabels: { "app.kubernetes.io/name": pod.metadata.labels["app.kubernetes.io/name"] },
            },
          },
        ],
        ports: pod.spec.containers[0].ports
          .filter(({ name }: { name: string }) => name === "https")
          .map(({ containerPort }: { containerPort: number }) => ({ port: containerPort, protocol: "TCP" })),
      }));
    expect(egress.slice(1)).toEqual(destinations);
  });

  test("renders a valid gateway configuration", () => {
    const upstreams = "gateway.allowedUpstreams={https://api.example,http://bank.shop.svc:8080/v1}";
    const [map] = named(rendered(upstreams, "watchNamespaces={shop}", "database.caSecret=a"), "ConfigMap");
    expect(gatewayConfig.parse(parse(map.data["config.yaml"]))).toMatchObject({
      watchNamespaces: ["shop"],
      listen: { host: "::", port: 8443 },
      database: {
        urlFile: "/etc/fenceline-database/url",
        caFile: "/etc/fenceline-database-ca/ca.crt",
      },
      allowedUpstreams: ["https://api.example", "http://bank.shop.svc:8080/v1"],
      answerSeconds: 80,
    });
  });

  test("gets the controller's client certificate only if it shares the controller's URL", () => {
    const mounts = (...settings: string[]) =>
      JSON.stringify(named(rendered("database.clientCertificateSecret=issuer", ...settings), "Deployment"));
    expect(mounts()).toContain('"secretName":"issuer"');
    expect(mounts("gateway.existingSecret=ledger")).not.toContain("database-client");
    expect(mounts("gateway.key=worker")).not.toContain("database-client");
  });

  test("has permission only to read resources and to authenticate and authorize callers", () => {
    const listPermissions = (found: ReturnType<typeof rendered>) =>
      [...named(found, "ClusterRole"), ...named(found, "Role")].flatMap(({ metadata, rules }) =>
        rules.map(({ resources, verbs }: Record<string, string[]>) =>
          [metadata.namespace ?? "*", resources, verbs].join(" "),
        ),
      );
    const authPermissions = [
      "* tokenreviews create",
      "* subjectaccessreviews create",
      "* certificatesigningrequests get",
    ];
    expect(listPermissions(rendered())).toEqual([...authPermissions, "* fencedresources list,watch"]);
    expect(listPermissions(rendered("watchNamespaces={shop,depot}"))).toEqual([
      ...authPermissions,
      "shop fencedresources list,watch",
      "depot fencedresources list,watch",
    ]);
  });

  test("allows egress to upstream ports and the configured database port", () => {
    const upstreams =
      "gateway.allowedUpstreams={https://a.example,http://b.example/v1,http://[2001:db8::1]:8080}";
    const database = "networkPolicy.egress[0].ports[0].port=5432";
    const [policy] = named(rendered("networkPolicy.enabled=true", upstreams, database), "NetworkPolicy");
    const ports = policy.spec.egress.flatMap((rule: { ports: { port: number }[] }) => rule.ports);
    expect(ports.map(({ port }: { port: number }) => port)).toEqual([53, 53, 443, 6443, 443, 80, 8080, 5432]);
  });

  test("stays on the pod network when the controller uses hostNetwork", () => {
    const [{ spec }] = named(rendered("hostNetwork=true", "port=10250"), "Deployment");
    expect(spec.template.spec.hostNetwork).toBeUndefined();
    expect(spec.template.spec.containers[0].ports[0].containerPort).toBe(8443);
  });

  test("uses the UID assigned by OpenShift and the pinned image", () => {
    const [{ spec }] = named(rendered("openshift=true", `image.digest=${digest}`), "Deployment");
    expect(spec.template.spec.securityContext).toEqual({
      runAsNonRoot: true,
      seccompProfile: { type: "RuntimeDefault" },
    });
    expect(spec.template.spec.containers[0].image).toBe(`ghcr.io/fenceline/fenceline@${digest}`);
  });
});

describe("rejects invalid values", () => {
  test.each([
    [
      ["database.existingSecret=a", "database.caSecret=b", "database.caConfigMap=c"],
      /both set: leave one empty/,
    ],
    [["database.caSecret=b"], /no existingSecret: name the Secret with its URL/],
    [["gateway.enabled=true"], /name the Secret with its URL in database.existingSecret/],
    [["gateway.allowedUpstreams={api.example}"], /allowedUpstreams/],
    [["image.digest=latest"], /digest/],
    [["port=443"], /port/],
    [["webhook.failurePolicy=Open"], /failurePolicy/],
    [["database.clientCertificateSecret=a"], /client certificate and no existingSecret/],
  ])("%s", (settings, message) => {
    expect(() =>
      template(
        helm,
        settings.flatMap((setting) => ["--set", setting]),
      ),
    ).toThrow(message);
  });
});
