/** Tests the active label with the chart's Role and policy, the pod policy and the webhook on a real API server. */
import { readFile } from "node:fs/promises";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { template } from "../../../deploy/render.ts";
import { activeLabel, activeStandbyLabel } from "../../../src/api/active-label.ts";
import { systemAccount, systemNamespace, systemService } from "../../../src/api/names.ts";
import { injectionWebhook } from "../../../src/manifests/webhook.ts";
import { installHelm } from "../../harness/local-cluster/binaries.ts";
import type { ExecError } from "../../harness/local-cluster/exec.ts";
import type { Lab } from "../../harness/local-cluster/lab.ts";
import { until } from "../../harness/local-cluster/process.ts";
import { borrowInstalled } from "../../support/fenceline/borrow.ts";
import { heldBy } from "../../support/fenceline/caller.ts";
import { type Controller, startController } from "../../support/fenceline/install.ts";
import { scoped } from "../../support/fenceline/webhook.ts";
import { optedIn } from "../../support/pods.ts";
import { readyResource } from "../coordinator/support.ts";
import { expectRejection, kubectlWith, resource } from "../crds/support.ts";
import { addTeamLabel, startMutatingWebhook } from "../objects/mutating-webhook.ts";
import { injection, openPods, requestingPod, slowly, webhookUrl } from "./support.ts";

const account = `system:serviceaccount:${systemNamespace}:${systemAccount}`;
const webhookName = "active-label.fenceline.dev";
/** No test waits for an expiry. */
const lease = { durationSeconds: 600 };
let lab: Lab;
let helm: string;
let controller: Controller;
let namespace: string;
let pods: Awaited<ReturnType<typeof openPods>>;
let permission: string;

const patchAsController = (pod: string, patch: object, ...flags: string[]) =>
  lab.kubectl([
    "patch",
    "pod",
    pod,
    "-n",
    namespace,
    `--as=${account}`,
    "--dry-run=server",
    "-p",
    JSON.stringify(patch),
    ...flags,
  ]);
const labels = (changed: object) => ({ metadata: { labels: changed } });

beforeAll(async () => {
  [lab, helm] = await Promise.all([borrowInstalled(), installHelm()]);
  controller = await startController(lab, { config: { activeStandby: true, injection } });
  [namespace = ""] = (await readyResource(lab, { lease })).split("/");
  permission = template(helm, [
    `--set=activeStandby.enabled=true,watchNamespaces={${namespace}}`,
    "--show-only=templates/active-standby/*",
  ]);
  await lab.kubectl(["apply", "-f", "-"], { input: permission });
  const clientConfig = { url: webhookUrl(controller), caBundle: await readFile(controller.caFile, "base64") };
  await lab.apply(
    scoped(
      injectionWebhook({ systemNamespace, service: systemService }),
      webhookName,
      [namespace],
      clientConfig,
    ),
  );
  pods = await openPods(lab, namespace);
  await vi.waitFor(() => pods.create(requestingPod("standby")), slowly);
  await pods.create({ ...requestingPod("silent", {}, { [activeStandbyLabel]: "false" }) });
  await pods.create({ ...optedIn({}, { serviceAccountName: "worker" }), metadata: { name: "plain" } });
  await until("the policy to be enforced", slowly.timeout, async () =>
    (await patchAsController("standby", labels({ team: "a" })).catch(String)).includes("own-pods"),
  );
}, 600_000);
afterAll(async () => {
  await using _ = lab;
  await lab.kubectl(["delete", "mutatingwebhookconfiguration", webhookName]);
  await lab.kubectl(["delete", "-f", "-"], { input: permission });
});

const acquireAs = async (pod: string, name: string, key?: string) => {
  const caller = await pods.callerOf(pod, controller);
  onTestFinished(() => caller.close());
  const id = `${namespace}/${name}`;
  const held = heldBy(await caller.acquire(id, { waitMs: 20_000, ...(key !== undefined && { key }) }));
  expect((await caller.renew(id, held)).status).toBe(200);
  return { release: async () => expect((await caller.release(id, held)).status).toBe(200) };
};

test("the controller may set the label on a requesting pod, and change nothing else", async () => {
  const active = { [activeLabel]: "true" };
  await patchAsController("standby", labels(active));
  const owner = { apiVersion: "v1", kind: "ConfigMap", name: "x", uid: crypto.randomUUID() };
  const denied: [string, object][] = [
    ["standby", labels({ ...active, team: "a" })],
    ["standby", labels({ [activeStandbyLabel]: null })],
    ["standby", labels({ [activeLabel]: "yes" })],
    ["standby", { metadata: { annotations: { note: "a" } } }],
    ["standby", { metadata: { finalizers: ["example.com/keep"] } }],
    ["standby", { metadata: { ownerReferences: [owner] } }],
    ["standby", { spec: { containers: [{ name: "app", image: "app:2" }] } }],
    ["standby", { spec: { activeDeadlineSeconds: 1 } }],
    ["silent", labels(active)],
    ["plain", labels(active)],
  ];
  for (const [pod, patch] of denied)
    expect(await expectRejection(patchAsController(pod, patch))).toMatch(
      /own-pods.*: Fenceline changes only/,
    );
  for (const subresource of ["status", "resize"])
    expect(
      await expectRejection(patchAsController("standby", labels(active), `--subresource=${subresource}`)),
    ).toMatch(/cannot (get|patch) resource "pods\//);
});

test("a patch with the UID of an earlier pod is rejected in the form that the controller recognizes", async () => {
  const patch = { metadata: { uid: crypto.randomUUID(), labels: { [activeLabel]: "true" } } };
  expect(await expectRejection(patchAsController("standby", patch, "--type=merge"))).toContain(
    "metadata.uid",
  );
});

test("the holder of each key is labeled, and a copy of its pod is not", async () => {
  await lab.apply(resource(namespace, "shards", { keys: {}, lease }));
  await lab.kubectl(["wait", "fr/shards", "-n", namespace, "--for=condition=Ready"]);
  for (const name of ["x-1", "x-2", "y-1"])
    await pods.create(requestingPod(name, { resources: "shards", key: name.charAt(0) }));
  const [x, y] = [await acquireAs("x-1", "shards", "x"), await acquireAs("y-1", "shards", "y")];
  await expect.poll(pods.listActive, slowly).toEqual(["x-1", "y-1"]);

  const { metadata, spec } = JSON.parse(await lab.get(`/api/v1/namespaces/${namespace}/pods/x-1`));
  const copy = {
    metadata: { name: "restored", labels: metadata.labels, annotations: metadata.annotations },
    spec,
  };
  expect(JSON.parse(await pods.create(copy)).metadata.labels).not.toHaveProperty([activeLabel]);

  await x.release();
  const next = await acquireAs("x-2", "shards", "x");
  await expect.poll(pods.listActive, slowly).toEqual(["x-2", "y-1"]);
  await Promise.all([next.release(), y.release()]);
  await expect.poll(pods.listActive, slowly).toEqual([]);
});

test("a mutating webhook that adds a change is reported on the pod, until it excludes the controller", async () => {
  await pods.create(requestingPod("mutated"));
  const webhook = await startMutatingWebhook(lab, "mutated", () => addTeamLabel, "pods");
  await expect
    .poll(() => patchAsController("mutated", labels({ [activeLabel]: "true" })).catch(String), slowly)
    .toContain("own-pods");
  const hold = await acquireAs("mutated", "orders");
  await expect
    .poll(() => pods.readFailures("mutated"), slowly)
    .toMatch(
      /^\[FL029\] cannot add the label .* exclude Fenceline's ServiceAccount from the mutating webhook/,
    );
  expect(await pods.listActive()).toEqual([]);
  await webhook.register(`request.userInfo.username != '${account}'`);
  await expect.poll(pods.listActive, slowly).toEqual(["mutated"]);
  await hold.release();
});

test("applying a workload warns if its pods cannot get the label", async () => {
  const warningsOf = ({ metadata, spec }: ReturnType<typeof requestingPod>, where = namespace) =>
    kubectlWith(lab, ["create", "-n", where, "--dry-run=server", "--warnings-as-errors", "-f", "-"], {
      apiVersion: "apps/v1",
      kind: "Deployment",
      metadata: { name: "web" },
      spec: {
        replicas: 2,
        selector: { matchLabels: { "fenceline.dev/inject": "true" } },
        template: { metadata, spec: { ...spec, restartPolicy: "Always" } },
      },
    }).then(
      () => "",
      (error: ExecError) => error.stderr,
    );
  const pod = requestingPod("web");
  expect(await warningsOf(pod)).toBe("");
  expect(await warningsOf(pod, "default")).toContain("activeStandby.enabled=true");
  expect(await warningsOf(requestingPod("web", {}, { [activeStandbyLabel]: "yes" }))).toContain(
    'must be "true" or "false"',
  );
  expect(await warningsOf(requestingPod("web", {}, { [activeLabel]: "true" }))).toContain(
    "remove it from the pod template",
  );
  const annotations = { "fenceline.dev/on-demand": "orders" };
  expect(await warningsOf({ ...pod, metadata: { ...pod.metadata, annotations } })).toContain(
    "does not follow locks on demand",
  );
});

test("the chart grants nothing by default, and rejects the feature together with guarded pods", () => {
  expect(template(helm)).not.toMatch(/fenceline-active-standby|own-pods|activeStandby: /);
  expect(() => template(helm, ["--set=activeStandby.enabled=true,guardedKinds.shop={pods}"])).toThrow(
    "cannot be combined with pods in guardedKinds.shop",
  );
});
