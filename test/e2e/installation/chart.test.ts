/** Checks the rendered chart and validates it against a real API server. */
import { readFileSync, statSync } from "node:fs";
import path from "node:path";
import { beforeAll, describe, expect, test } from "vitest";
import { parse, parseAllDocuments } from "yaml";
import { installManifest, template } from "../../../deploy/render.ts";
import { releaseVersion } from "../../../src/api/release.ts";
import { chartValues } from "../../../src/manifests/values.ts";
import { installHelm } from "../../harness/local-cluster/binaries.ts";
import { exec } from "../../harness/local-cluster/exec.ts";
import { sharedNodes } from "../../harness/local-cluster/shared.ts";
import { ensureInstalled } from "../../support/e2e/installation.ts";
import { buildImage } from "../../harness/local-cluster/image.ts";
import { cli } from "../../support/cli/in-process.ts";

interface Rule {
  apiGroups?: string[];
  resources?: string[];
  resourceNames?: string[];
  verbs: string[];
}
interface Rendered {
  kind: string;
  metadata: { name: string; namespace?: string; annotations?: Record<string, string> };
  rules?: Rule[];
  data?: Record<string, string>;
  spec?: { template?: { spec: object } };
}

const root = path.join(import.meta.dirname, "../../..");
const install = path.join(root, "deploy/install.yaml");
const lab = sharedNodes();
let helm: string;

beforeAll(async () => {
  helm = await installHelm();
  await ensureInstalled(lab);
});

const objects = (text: string): Rendered[] =>
  parseAllDocuments(text).flatMap((document) => (document.toJS() as Rendered | null) ?? []);
const rendered = (...values: string[]) =>
  objects(
    template(
      helm,
      values.flatMap((value) => ["--set", value]),
    ),
  );
const secretPermissions = (found: readonly Rendered[]) =>
  found.flatMap(({ kind, metadata, rules = [] }) =>
    rules
      .filter(({ resources = [] }) => resources.includes("secrets"))
      .map((rule) => ({ kind, namespace: metadata.namespace, names: rule.resourceNames, verbs: rule.verbs })),
  );
const own = [
  { kind: "Role", namespace: "fenceline-system", names: ["fenceline-tls"], verbs: ["get", "update"] },
  { kind: "Role", namespace: "fenceline-system", names: undefined, verbs: ["create"] },
];

test("the image is under 200 MB, has OCI labels and runs as non-root", async () => {
  const archive = await buildImage(releaseVersion);
  const read = async <T>(name: string) => JSON.parse(await exec("tar", ["-xOf", archive, name])) as T;
  const [{ Config: name } = { Config: "" }] = await read<{ Config: string }[]>("manifest.json");
  const { config } = await read<{ config: { User: string; Labels: Record<string, string> } }>(name);
  expect(statSync(archive).size).toBeLessThan(200e6);
  expect(config.User).toBe("65532:65532");
  const labels = ["title", "description", "licenses", "version", "revision"];
  for (const label of labels) expect(config.Labels[`org.opencontainers.image.${label}`]).toBeTruthy();
});

describe("the chart", () => {
  test("deploy/install.yaml matches the chart rendered with default values", () => {
    expect(readFileSync(install, "utf8"), "run npm run render").toBe(installManifest(helm));
  });

  test("values.yaml contains every value and passes the schema", () => {
    const values: unknown = parse(readFileSync(path.join(root, "charts/fenceline/values.yaml"), "utf8"));
    expect(chartValues.parse(values)).toEqual(values);
  });

  test("no role has a wildcard", () => {
    const rules = rendered(
      "secretNamespaces={shop}",
      "database.existingSecret=central",
      "gateway.enabled=true",
    ).flatMap(({ rules = [] }) => rules);
    expect(rules.filter(({ verbs }) => verbs.length > 0).length).toBeGreaterThan(10);
    for (const { apiGroups = [], resources = [], verbs } of rules)
      expect([...apiGroups, ...resources, ...verbs]).not.toContain("*");
  });

  test("grants access only to the TLS Secret and Secrets in secretNamespaces", () => {
    expect(secretPermissions(rendered())).toEqual(own);
    const shops = secretPermissions(rendered("secretNamespaces={shop,depot}"));
    expect(shops).toHaveLength(4);
    expect(shops).toEqual(
      expect.arrayContaining([
        ...own,
        { kind: "Role", namespace: "shop", names: undefined, verbs: ["get"] },
        { kind: "Role", namespace: "depot", names: undefined, verbs: ["get"] },
      ]),
    );
  });

  test("managed and cert-manager certificates cover both Services and localhost", () => {
    const names = [
      "fenceline.fenceline-system.svc",
      "fenceline.fenceline-system.svc.cluster.local",
      "fenceline.fenceline-system",
      "fenceline-gateway.fenceline-system.svc",
      "fenceline-gateway.fenceline-system.svc.cluster.local",
      "fenceline-gateway.fenceline-system",
      "localhost",
    ];
    const config = rendered().find(({ metadata }) => metadata.name === "fenceline-config");
    expect(parse(config?.data?.["config.yaml"] ?? "")).toMatchObject({ certificate: { managed: { names } } });
    const found = rendered("certManager.enabled=true", "certManager.issuerRef.name=ours");
    expect(found.find(({ kind }) => kind === "Certificate")).toMatchObject({ spec: { dnsNames: names } });
  });

  test("watchNamespaces creates Roles and limits the ClusterRole to cluster-scoped resources", () => {
    const found = rendered("watchNamespaces={shop,depot}");
    const clusterRoles = found.filter(
      ({ kind, metadata }) => kind === "ClusterRole" && metadata.name === "fenceline-controller",
    );
    expect(clusterRoles.flatMap(({ rules = [] }) => rules.flatMap(({ resources }) => resources))).toEqual([
      "fencedsequences",
      "fencedsequences/status",
      "tokenreviews",
      "subjectaccessreviews",
      "certificatesigningrequests",
      "namespaces",
      "mutatingwebhookconfigurations",
    ]);
    const places = (kind: string) =>
      found
        .filter((object) => object.kind === kind && object.metadata.name === "fenceline-resources")
        .map(({ metadata }) => metadata.namespace);
    expect([places("Role"), places("RoleBinding")]).toEqual([
      ["shop", "depot"],
      ["shop", "depot"],
    ]);
    expect(JSON.stringify(found.find(({ kind }) => kind === "MutatingWebhookConfiguration"))).toContain(
      '"operator":"In","values":["shop","depot"]',
    );
  });

  test("rejects a misspelled value and names it", () => {
    expect(() => rendered("replicaz=3")).toThrow(/replicaz/);
    expect(() => rendered("agent.memroy=1Gi")).toThrow(/memroy/);
  });

  test("renders the optional Certificate, ServiceMonitor and NetworkPolicy when enabled", () => {
    const kinds = (found: readonly Rendered[]) => found.map(({ kind }) => kind);
    const optional = ["Certificate", "ServiceMonitor", "NetworkPolicy"];
    for (const kind of optional) expect(kinds(rendered())).not.toContain(kind);
    const found = rendered(
      "certManager.enabled=true",
      "certManager.issuerRef.name=ours",
      "serviceMonitor.enabled=true",
      "networkPolicy.enabled=true",
    );
    expect(kinds(found)).toEqual(expect.arrayContaining(optional));
    const webhook = found.find(({ kind }) => kind === "MutatingWebhookConfiguration");
    expect(webhook?.metadata.annotations).toEqual({
      "cert-manager.io/inject-ca-from": "fenceline-system/fenceline",
    });
  });

  test("doctor passes, and the support bundle has logs and metrics from each replica", async () => {
    // A rollout by an earlier test file can leave a terminating replica, which no longer serves metrics.
    const terminating = () =>
      lab.kubectl([
        "get",
        "pods",
        "-n",
        "fenceline-system",
        "-o=jsonpath={.items[*].metadata.deletionTimestamp}",
      ]);
    await expect.poll(terminating, { timeout: 60_000, interval: 500 }).toBe("");
    const namespace = await lab.namespace("doctor");
    const flags = ["-n", namespace, "--kubeconfig", lab.kubeconfig, "--context", lab.context];
    const found = await cli(["doctor", "--wait", "60", ...flags], { version: releaseVersion });
    expect(found.stdout).not.toMatch(/^ {2}(warning|error|not checked) /m);
    expect(found).toMatchObject({ code: 0, stderr: "" });
    expect(found.stdout.match(/(?<=pod fenceline-\S+: )\S+/g)).toEqual([releaseVersion, releaseVersion]);
    const { stdout, stderr } = await cli(["support-bundle", ...flags]);
    expect(stderr).toBe("");
    const replica = {
      phase: "Running",
      metrics: expect.stringContaining("fenceline_acquire_total"),
      logs: { controller: expect.stringContaining('"msg":"serving"') },
    };
    expect(parse(stdout)).toMatchObject({ pods: [replica, replica], notRead: [] });
  });

  test.each(["install.yaml", "kind/postgres.yaml"])("the API server accepts deploy/%s", async (name) => {
    const text = readFileSync(path.join(root, "deploy", name), "utf8");
    // A dry run does not create the namespace, so use an existing one.
    const input = text.replaceAll("namespace: shop", "namespace: default");
    const options = ["--server-side", "--force-conflicts", "--dry-run=server"];
    const output = await lab.kubectl(["apply", ...options, "-f", "-"], { input });
    expect(output.trim().split("\n")).toHaveLength(objects(text).length);
  });

  test("the chart's pods satisfy the restricted Pod Security level", async () => {
    const namespace = await lab.namespace("restricted");
    await lab.kubectl([
      "label",
      "namespace",
      namespace,
      "pod-security.kubernetes.io/enforce=restricted",
      "--overwrite",
    ]);
    const specs = rendered("database.existingSecret=central", "gateway.enabled=true")
      .filter(({ kind }) => kind === "Deployment")
      .map((deployment) => deployment.spec?.template?.spec);
    expect(specs).toHaveLength(2);
    const create = (spec: object | undefined, changes: object) =>
      lab.kubectl(["create", "--dry-run=server", "-f", "-"], {
        input: JSON.stringify({
          apiVersion: "v1",
          kind: "Pod",
          metadata: { name: "ours", namespace },
          spec: { ...spec, serviceAccountName: "default", ...changes },
        }),
      });
    for (const spec of specs) {
      expect(await create(spec, {})).toContain("created");
      await expect(create(spec, { securityContext: {} })).rejects.toThrow(/restricted/);
    }
  });
});
