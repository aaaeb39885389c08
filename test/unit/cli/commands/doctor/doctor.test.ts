/** Runs `doctor` against an in-memory API server loaded with deploy/install.yaml, then breaks parts of the installation. */
import { expect, it } from "vitest";
import type { CheckReport } from "../../../../../src/cli/commands/doctor/checks.ts";
import { configName } from "../../../../../src/cli/commands/doctor/cluster.ts";
import { releaseVersion } from "../../../../../src/api/release.ts";
import { failed } from "../../../../../src/dev/memapi/status.ts";
import { makeKubeClient } from "../../../../../src/kube/client.ts";
import { configMapKind, jobKind } from "../../../../../src/kube/kinds.ts";
import { systemClock } from "../../../../../src/runtime/clock.ts";
import { cli } from "../../../../support/cli/in-process.ts";
import { controller, type Manifest, memoryInstallation } from "../../../../support/cli/installation.ts";

const installation = memoryInstallation();
const { put, remove } = installation;
const time = "2026-01-01T00:00:00Z";

const orders = (more: { annotations?: object; spec?: object; status?: object } = {}): Manifest => ({
  apiVersion: "fenceline.dev/v1alpha1",
  kind: "FencedResource",
  metadata: { name: "orders", namespace: "shop", ...(more.annotations && { annotations: more.annotations }) },
  spec: more.spec ?? {},
  status: more.status ?? condition("True", "Ready", "tokens are granted"),
});
const condition = (status: string, reason: string, message: string) => ({
  conditions: [{ type: "Ready", status, reason, message, lastTransitionTime: time }],
});

const doctor = (...flags: string[]) =>
  cli(["doctor", ...installation.flags(), ...flags], { version: releaseVersion });
const checksOf = ({ stdout }: { stdout: string }): CheckReport[] =>
  (JSON.parse(stdout) as { checks: CheckReport[] }).checks;
/** Checks that did not pass, except those skipped because a prerequisite check failed. */
const failedChecks = (checks: readonly CheckReport[]) =>
  checks.filter(({ result, reason }) => result !== "ok" && reason?.endsWith("must pass first") !== true);

it("passes on an installation from deploy/install.yaml and writes nothing", async () => {
  await put(orders());
  const before = installation.api.revision();
  const output = await doctor("--as", "shop/worker");
  expect(output.stdout).not.toMatch(/^ +(error|warning|not checked|>) /m);
  expect(output.stdout).toMatch(/^Cluster\n {2}ok +FL001 {2}the API server is reachable .*\n/);
  expect(output).toMatchObject({ code: 0, stderr: "" });
  expect(output.stdout.match(/^ {2}ok /gm)).toHaveLength(29);
  expect(installation.api.revision()).toBe(before);
});

it.each<[string, () => Promise<void> | void, string, string, string]>([
  [
    "a missing CRD",
    () => remove("CustomResourceDefinition", "fencedtasks.fenceline.dev"),
    "FL004",
    "fencedtasks.fenceline.dev is not installed",
    "fenceline crds | kubectl apply --server-side --force-conflicts -f -",
  ],
  [
    "a policy without its binding",
    () => remove("ValidatingAdmissionPolicyBinding", "leases.fenceline.dev"),
    "FL005",
    "the policy leases.fenceline.dev is not enforced: its binding is missing",
    'kubectl apply --server-side --force-conflicts -f "$RELEASE/install.yaml"',
  ],
  [
    "a controller that lacks a permission",
    () => installation.api.reviews.forbid(controller, "patch", "*"),
    "FL006",
    "fenceline-system/fenceline-controller may not patch fencedresources.fenceline.dev, patch fencedtasks.fenceline.dev, patch fencedresources/status.fenceline.dev, ",
    'kubectl apply --server-side --force-conflicts -f "$RELEASE/install.yaml"',
  ],
  [
    "no replica",
    () => remove("EndpointSlice", "fenceline-1", "fenceline-system"),
    "FL007",
    "no replica is ready",
    "kubectl describe pods -n fenceline-system -l app.kubernetes.io/name=fenceline",
  ],
  [
    "no webhook",
    () => remove("MutatingWebhookConfiguration", "inject.fenceline.dev"),
    "FL008",
    "the webhook inject.fenceline.dev is not installed: labeled pods are rejected, or run without a lease",
    'kubectl apply --server-side --force-conflicts -f "$RELEASE/install.yaml"',
  ],
  [
    "a webhook that the API server does not reach",
    () =>
      void installation.api.fault(
        { verb: "post", when: ({ request }) => request.path.includes("dryRun=All") },
        async () =>
          failed("InternalError", 'failed calling webhook "inject.fenceline.dev": context deadline exceeded'),
      ),
    "FL015",
    "the API server cannot reach the webhook (context deadline exceeded)",
    "set port: 10250 in the chart, or open 8443 (see fenceline docs getting-started/installation)",
  ],
  [
    "a worker without a Role",
    () => installation.api.reviews.forbid("system:serviceaccount:shop:worker", "acquire", "*"),
    "FL009",
    "shop/worker lacks permission to acquire any resource in its namespace",
    "kubectl create rolebinding fenceline-worker -n shop --clusterrole=fenceline-worker --serviceaccount=shop:worker",
  ],
  [
    "a resource that cannot be granted",
    () => put(orders({ status: condition("False", "BoundaryNotGuarded", "make the Secret") })),
    "FL010",
    "shop/orders: make the Secret",
    "fenceline describe shop/orders",
  ],
  [
    "a missing FencedSequence",
    () =>
      put(
        orders({
          status: { ...condition("True", "Ready", "fine"), tokens: { granted: "42", ceiling: "64" } },
        }),
      ),
    "FL013",
    "shop/orders: its FencedSequence is missing, and tokens up to 64 may have been issued",
    `kubectl patch fencedresource orders -n shop --type=merge -p '{"spec":{"tokens":{"floor":"64"}}}'`,
  ],
])("reports %s as the only error, with a fix", async (_, breakInstallation, code, message, hint) => {
  await breakInstallation();
  const output = await doctor("--as", "shop/worker", "-o", "json");
  expect(output).toMatchObject({ code: 1, stderr: "" });
  expect(failedChecks(checksOf(output))).toEqual([
    expect.objectContaining({
      code,
      result: "error",
      findings: [expect.objectContaining({ message: expect.stringContaining(message), hint })],
    }),
  ]);
});

it.each([
  [{}, "set your image in deploy/install.yaml and apply the result"],
  [
    { "meta.helm.sh/release-name": "fenceline" },
    "use charts/fenceline, and keep image.repository set to your image",
  ],
])(
  "keeps the image when it restores an installation from a clone with the annotations %j",
  async (annotations, advice) => {
    const client = makeKubeClient(installation.api.transport({ name: "admin" }));
    await client.patch(
      configMapKind,
      { namespace: "fenceline-system", name: configName },
      { metadata: { annotations } },
    );
    await remove("MutatingWebhookConfiguration", "inject.fenceline.dev");
    expect((await doctor()).stdout).toContain(
      `If you installed from a clone, ${advice} (see fenceline docs getting-started/installation#the-default-image).`,
    );
  },
);

it("exits 0 on a warning and reports ok once the resource accepts it", async () => {
  const spec = { suspend: true };
  const status = condition("False", "Suspended", "set spec.suspend to false");
  await put(orders({ spec, status }));
  const warned = await doctor();
  expect(warned.code).toBe(0);
  expect(warned.stdout).toMatch(
    /\n {2}warning +FL010 .*\n +shop\/orders: it is suspended.*\n +> kubectl patch .*\n/,
  );
  await remove("FencedResource", "orders", "shop");
  await put(orders({ spec, status, annotations: { "fenceline.dev/accept": "FL001, FL010" } }));
  expect((await doctor()).stdout).toMatch(
    /\n {2}ok +FL010 .*\n +accepted: shop\/orders: it is suspended.*\n/,
  );
});

it("accepts a task's warning only through the task's own annotation", async () => {
  const message = "[FL014] the Job import-1 has no pod";
  const waits = {
    type: "Complete",
    status: "False",
    reason: "PodMissing",
    message,
    lastTransitionTime: time,
  };
  const task = (annotations: object): Manifest => ({
    apiVersion: "fenceline.dev/v1alpha1",
    kind: "FencedTask",
    metadata: { name: "orders", namespace: "shop", annotations },
    spec: { resource: "orders", jobTemplate: { spec: { template: { spec: { containers: [] } } } } },
    status: {
      state: "Pending",
      reason: "PodMissing",
      generation: "0",
      failures: 0,
      attemptsStarted: 1,
      refusals: 0,
      attempts: [],
      conditions: [waits],
    },
  });
  const found =
    /\n {2}warning +FL014 .*\n +task shop\/orders: the Job import-1 has no pod\n +> fenceline tasks /;
  await put(orders({ annotations: { "fenceline.dev/accept": "FL014" } }));
  await put(task({}));
  expect((await doctor()).stdout).toMatch(found);
  await remove("FencedTask", "orders", "shop");
  await put(task({ "fenceline.dev/accept": "FL014" }));
  expect((await doctor()).stdout).toMatch(
    /\n {2}ok +FL014 .*\n +accepted: task shop\/orders: the Job import-1 has no pod\n/,
  );
});

it("doctor and tasks show name the missing resource of a task", async () => {
  await put({
    apiVersion: "fenceline.dev/v1alpha1",
    kind: "FencedTask",
    metadata: { name: "import", namespace: "shop" },
    spec: { resource: "typo" },
  });
  const missing = "FencedResource shop/typo does not exist";
  expect((await doctor()).stdout).toContain(`task shop/import: ${missing}`);
  expect((await cli(["tasks", "show", "shop/import", ...installation.flags()])).stdout).toContain(missing);
});

it("reports a check as neither ok nor failed when read permission is missing", async () => {
  installation.api.fault(
    { when: ({ request }) => request.path.includes("/secrets/") },
    async () => ({
      status: 403,
      headers: {},
      body: JSON.stringify({ kind: "Status", reason: "Forbidden", message: "you may not read Secrets" }),
    }),
    2,
  );
  const output = await doctor();
  expect(output.code).toBe(0);
  for (const code of ["FL008", "FL015"])
    expect(output.stdout).toMatch(
      new RegExp(`\\n {2}not checked +${code} .*\\n +GET .*you may not read Secrets\\n`),
    );
});

it("fails for a namespace that does not exist", async () => {
  const output = await doctor("-n", "shpo");
  expect(output).toMatchObject({ code: 1, stdout: "" });
  expect(output.stderr).toBe("fenceline: there is no namespace shpo: correct or omit -n\n");
  installation.api.fault({ when: ({ request }) => request.path.endsWith("/namespaces/shpo") }, async () => ({
    status: 403,
    headers: {},
    body: JSON.stringify({ kind: "Status", reason: "Forbidden", message: "you may not read namespaces" }),
  }));
  expect(await doctor("-n", "shpo")).toMatchObject({ code: 0, stderr: "" });
});

it("--wait repeats the checks until no errors remain", async () => {
  await remove("EndpointSlice", "fenceline-1", "fenceline-system");
  const slept: number[] = [];
  const output = await cli(["doctor", "--wait", "60", ...installation.flags()], {
    clock: {
      ...systemClock,
      async sleep(ms) {
        slept.push(ms);
        if (slept.length < 2) return;
        await put({
          apiVersion: "discovery.k8s.io/v1",
          kind: "EndpointSlice",
          metadata: {
            name: "fenceline-2",
            namespace: "fenceline-system",
            labels: { "kubernetes.io/service-name": "fenceline" },
          },
          endpoints: [{ addresses: ["10.0.0.1"] }],
        });
      },
    },
  });
  expect(output.code).toBe(0);
  expect(slept).toHaveLength(2);
});

it("--pre checks only installation prerequisites", async () => {
  installation.api.reviews.forbid("self", "create", "*");
  const output = await doctor("--pre", "-o", "json");
  expect(output.code).toBe(1);
  expect(checksOf(output).map(({ code, result }) => [code, result])).toEqual([
    ["FL001", "ok"],
    ["FL002", "error"],
    ["FL003", "ok"],
  ]);
  installation.api.reviews.allow("self", "create", "*");
  expect((await doctor("--pre")).code).toBe(0);
});

it("reports only one error when the API server is unreachable", async () => {
  installation.api.stop();
  const output = await doctor("-o", "json");
  expect(output.code).toBe(1);
  expect(checksOf(output)).toMatchObject([{ code: "FL001", result: "error" }]);
});

it.each([
  [["--as", "worker"], "--as worker: use namespace/serviceaccount"],
  [["--wait", "soon"], "--wait soon: expected a number of seconds"],
  [["-o", "yaml"], "-o yaml: expected json, or omit -o for text"],
])("rejects the flags %j", async (flags, message) => {
  expect(await doctor(...flags)).toEqual({ code: 2, stdout: "", stderr: `fenceline: ${message}\n` });
});

it("quotes why a Job's pod was rejected only while the Job lacks it", async () => {
  const metadata = { name: "nightly", namespace: "shop" };
  const template = { metadata: { labels: { "fenceline.dev/inject": "true" } } };
  await put({ apiVersion: "batch/v1", kind: "Job", metadata, spec: { template } });
  const client = makeKubeClient(installation.api.transport({ name: "people" }));
  const [job] = (await client.list(jobKind, {})).items;
  const involvedObject = { kind: "Job", ...job?.metadata };
  const event = { reason: "FailedCreate", message: "Error creating: exceeded quota", involvedObject };
  await put({ apiVersion: "v1", kind: "Event", metadata, ...event });
  expect(failedChecks(checksOf(await doctor("-o", "json")))).toMatchObject([
    { code: "FL030", findings: [{ message: "Job shop/nightly cannot create its pods: exceeded quota" }] },
  ]);
  await client.patch(jobKind, metadata, { status: { active: 1 } });
  expect(failedChecks(checksOf(await doctor("-o", "json")))).toEqual([]);
});
