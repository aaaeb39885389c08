/** The driver and its policies, with the chart's permissions, a real API server and the real controller manager. */
import { randomUUID } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, afterEach, describe, expect, test } from "vitest";
import { parse } from "yaml";
import { chart, template } from "../../../deploy/render.ts";
import { maxGuardedObjects } from "../../../src/api/crds/boundaries/kubernetes.ts";
import { parseFencedResource } from "../../../src/api/crds/fenced-resource.ts";
import { systemAccount, systemNamespace } from "../../../src/api/names.ts";
import { guardLabels, unguardedAnnotation } from "../../../src/api/object-guard.ts";
import { resourceSpec } from "../../../src/api/crds/resource-spec.ts";
import { kubernetesDefinition } from "../../../src/boundary/kubernetes/definition.ts";
import { unissued } from "../../../src/boundary/port.ts";
import type { Token } from "../../../src/core/token.ts";
import { makeKubeClient } from "../../../src/kube/client.ts";
import { configMapKind } from "../../../src/kube/kinds.ts";
import { systemClock } from "../../../src/runtime/clock.ts";
import { makeMetrics } from "../../../src/runtime/metrics.ts";
import { boundaryContract } from "../../contract/boundary.ts";
import { asFenceline } from "../crds/support.ts";
import { createUser, lease, tokenAnnotations, waitForPermission } from "../policies/support.ts";
import { addTeamLabel, startMutatingWebhook } from "./mutating-webhook.ts";
import { isLongRun } from "../../support/long-run.ts";
import { configMapRef, failureOf, fencedObjects, patiently, startObjectLab, withToken } from "./support.ts";

const audit = await mkdtemp(path.join(tmpdir(), "fenceline-audit-"));
afterAll(() => rm(audit, { recursive: true }));
await writeFile(
  `${audit}/policy`,
  JSON.stringify({
    apiVersion: "audit.k8s.io/v1",
    kind: "Policy",
    rules: [{ level: "Metadata", users: ["on-call"] }],
  }),
);
const world = await startObjectLab(
  { shop: ["configmaps", "services", "widgets.example.com"], doomed: ["configmaps"] },
  { flags: { apiserver: [`--audit-policy-file=${audit}/policy`, `--audit-log-path=${audit}/log`] } },
);
const { lab, proxy, client, admin, fenceline } = world;
afterEach(() => proxy.heal());
const transport = world.transportOf(await world.accountKubeconfig(systemNamespace, systemAccount));
const { driver } = kubernetesDefinition.start({
  client,
  transport,
  issuer: "lab",
  namespace: systemNamespace,
  clock: systemClock,
  metrics: makeMetrics({ perResource: false }),
});

const ok = { outcome: "ok" };
const [five, six] = [5n as Token, 6n as Token];
const kubectl = (words: string, ...more: string[]) =>
  lab.kubectl(["-n", "shop", ...words.split(" "), ...more]);
const submit = (verb: string, object: object, ...more: readonly string[]) =>
  lab.kubectl([verb, "-f", "-", "-o", "json", ...more], { input: JSON.stringify(object) });
const read = async (id: string) => JSON.parse(await kubectl(`get ${id} -o json`));
/** Writes a kubeconfig that presents the token, because kubectl 1.33 has no flag for a user's extra fields. */
const holding = (name: string, token: number) => {
  const config = parse(readFileSync(lab.kubeconfig, "utf8"));
  Object.assign(config.users[0].user, {
    as: "holder",
    "as-groups": ["system:masters"],
    "as-user-extra": { "fenceline.dev/token": [`shop/${name}:${token}`] },
  });
  const file = path.join(lab.folder, `${randomUUID()}.kubeconfig`);
  writeFileSync(file, JSON.stringify(config));
  return [`--kubeconfig=${file}`];
};

const reach = (name: string, objects: readonly object[], namespace = "shop") => {
  const { spec, metadata } = fencedObjects(namespace, name, objects);
  const object = parseFencedResource({ spec, metadata: { ...metadata, uid: "1", resourceVersion: "1" } });
  return driver(resourceSpec(object), { fresh: true });
};

const boundaryOf = async (...args: Parameters<typeof reach>) => {
  const reached = await reach(...args);
  if (reached.kind !== "reached") throw new Error(reached.message);
  return reached.boundary;
};

/** Two new ConfigMaps, `name` and `name-2`, of the resource `name`. */
const create = async (name: string, namespace = "shop", metadata: object = {}) => {
  const names = [name, `${name}-2`];
  for (const each of names)
    expect(
      await client.create(configMapKind, {
        metadata: { ...metadata, namespace, name: each },
        data: { v: "0" },
      }),
    ).toMatchObject(ok);
  const write = async (token: Token) => {
    const holder = withToken(admin, `${namespace}/${name}`, token);
    return (
      (await holder.patch(configMapKind, { namespace, name: `${name}-2` }, { data: { v: randomUUID() } }))
        .outcome === "ok"
    );
  };
  return { boundary: await boundaryOf(name, names.map(configMapRef), namespace), write };
};

const guard = async (...args: Parameters<typeof create>) => {
  const created = await create(...args);
  expect(await created.boundary.advance(five, "pod:a/1")).toEqual(ok);
  return created;
};

describe("boundary contract", () => {
  // The name is too long for a label value.
  boundaryContract(async () => ({ ...(await create(randomUUID().repeat(2))), countsRejections: false }));
});

test("every kind of change needs the current token of the object's own resource", async () => {
  await guard("verbs", "shop", { labels: { app: "verbs" } });
  const owner = JSON.stringify({ apiVersion: "v1", kind: "Pod", name: "none", uid: "none" });
  for (const change of [
    'patch cm verbs -p {"data":{"v":"1"}}',
    'patch cm verbs -p {"data":null}',
    'patch cm verbs -p {"immutable":true}',
    `patch cm verbs -p {"metadata":{"ownerReferences":[${owner}]}}`,
    "label cm verbs app-",
    "annotate cm verbs a=b",
    "delete cm verbs",
  ]) {
    const results = await Promise.all(
      [holding("verbs", 4), holding("other", 5), [...holding("verbs", 5), "--dry-run=server"]].map((flags) =>
        failureOf(kubectl(change, ...flags)),
      ),
    );
    expect(results, `kubectl ${change}`).toEqual([
      expect.stringContaining(
        "stale_fencing_token: the request has shop/verbs:4, but the current token is 5",
      ),
      expect.stringMatching(/missing_fencing_token: .* "fenceline exec --resource shop\/verbs"/),
      "succeeded",
    ]);
  }
  const collection = "delete --raw /api/v1/namespaces/shop/configmaps?labelSelector=app%3Dverbs";
  expect(await failureOf(kubectl(collection))).toContain("missing_fencing_token");
  const reread = { ...(await read("cm/verbs")), data: { v: "stale" } };
  expect(await failureOf(submit("replace", reread, ...holding("verbs", 4)))).toContain("stale_fencing_token");
  expect((await read("cm/verbs")).data).toEqual({ v: "0" });
});

test("only Fenceline changes the guard labels, never lowers the mark, and changes nothing else", async () => {
  await guard("labels");
  await create("plain");
  const controller = makeKubeClient(transport);
  const holder = withToken(admin, "shop/labels", five);
  const denied = { outcome: "rejected", message: expect.stringContaining("only Fenceline sets") };
  const label = (as: typeof holder, labels: object) =>
    as.patch(configMapKind, { namespace: "shop", name: "labels" }, { metadata: { labels } });
  for (const key of Object.values(guardLabels))
    for (const value of [null, "v1.9.a"]) expect(await label(holder, { [key]: value })).toMatchObject(denied);
  expect(await label(controller, { [guardLabels.mark]: "v1.4.a" })).toMatchObject(denied);
  expect(await label(controller, { [guardLabels.uid]: null })).toMatchObject(denied);
  await expect
    .poll(
      () =>
        controller.patch(configMapKind, { namespace: "shop", name: "plain" }, { data: { v: randomUUID() } }),
      patiently,
    )
    .toMatchObject({ message: expect.stringContaining("Fenceline changes only the guard labels") });
});

test("status updates keep working, and labels copied to other objects guard nothing", async () => {
  await kubectl("create service clusterip front --tcp=80");
  const boundary = await boundaryOf("front", [{ apiVersion: "v1", resource: "services", name: "front" }]);
  for (const token of [five, six]) {
    expect(await boundary.advance(token, "pod:a/1")).toEqual(ok);
    await expect
      .poll(() => kubectl("get endpointslices --show-labels"), patiently)
      .toContain(`mark=v1.${token}.`);
  }
  const status = (patch: object) =>
    kubectl("patch service front --subresource=status -p", JSON.stringify(patch));
  const condition = {
    type: "A",
    status: "True",
    reason: "A",
    message: "",
    lastTransitionTime: "2020-01-01T00:00:00Z",
  };
  await status({ status: { conditions: [condition] } });
  expect(await failureOf(status({ metadata: { labels: null } }))).toContain("only Fenceline sets");
  const ownerReferences = [{ apiVersion: "v1", kind: "ConfigMap", name: "absent", uid: "absent" }];
  expect(await failureOf(status({ metadata: { ownerReferences } }))).toContain("missing_fencing_token");
  const { boundary: restored } = await create("restored", "shop", {
    labels: (await read("service/front")).metadata.labels,
  });
  expect(await restored.marks()).toMatchObject({ granted: 0n, closing: unissued });
  expect(await restored.advance(five, "pod:a/1")).toEqual(ok);
});

test("a large object stays within the cost limit of the policies", async () => {
  const entries = (count: number, value: string) =>
    Object.fromEntries(Array.from({ length: count }, (_, index) => [`key-${index}`, value]));
  const metadata = { namespace: "shop", name: "large", labels: entries(200, "v") };
  expect(
    await client.create(configMapKind, { metadata, data: entries(1000, "x".repeat(900)) }),
  ).toMatchObject(ok);
  const boundary = await boundaryOf("large", [configMapRef("large")]);
  for (const token of [five, six]) expect(await boundary.advance(token, "pod:a/1")).toEqual(ok);
});

test("guards a custom resource", async () => {
  const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
  const objects = [{ apiVersion: "example.com/v1", resource: "widgets", name: "w" }];
  expect(await reach("w", objects)).toMatchObject({
    message: expect.stringContaining("has no namespaced resource widgets"),
  });
  await lab.apply({
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: "widgets.example.com" },
    spec: {
      group: "example.com",
      scope: "Namespaced",
      names: { plural: "widgets", kind: "Widget" },
      versions: [{ name: "v1", served: true, storage: true, schema }],
    },
  });
  const widget = { apiVersion: "example.com/v1", kind: "Widget", metadata: { namespace: "shop", name: "w" } };
  await expect.poll(() => failureOf(lab.apply({ ...widget, size: 1 })), patiently).toBe("succeeded");
  const boundary = await boundaryOf("w", objects);
  expect(await boundary.advance(five, "pod:a/1")).toEqual(ok);
  expect(await boundary.advance(six, "pod:b/1")).toEqual(ok);
  expect(await boundary.verify()).toEqual({ outcome: "proven" });
  expect(await failureOf(lab.apply({ ...widget, size: 2 }))).toContain("missing_fencing_token");
});

test("finalizers, garbage collection and namespace deletion need no token", async () => {
  await guard("last", "doomed");
  await kubectl("delete namespace doomed --wait=false");
  for (const cascade of ["background", "foreground", "orphan"]) {
    const name = `${cascade}-owner`;
    const uid = await kubectl(`create cm ${name} -o jsonpath={.metadata.uid}`);
    const ownerReferences = [{ apiVersion: "v1", kind: "ConfigMap", name, uid, blockOwnerDeletion: true }];
    await guard(cascade, "shop", { ownerReferences, labels: { owned: "yes" } });
    for (const finalizers of ['["example.com/a"]', "null"])
      await kubectl(`patch cm ${cascade} -p {"metadata":{"finalizers":${finalizers}}}`);
    await kubectl(`delete cm ${name} --cascade=${cascade}`);
  }
  await expect
    .poll(() => kubectl("get cm -l owned -o name"), patiently)
    .toBe("configmap/orphan\nconfigmap/orphan-2\n");
  await expect
    .poll(() => kubectl("get namespace doomed --ignore-not-found"), { ...patiently, interval: 500 })
    .toBe("");
}, 180_000);

if (isLongRun)
  test("helm upgrade skips a terminating or deleted namespace, and restores its Roles when it returns", async () => {
    const lists = ["--set=guardedKinds.preview={configmaps}", "--set=secretNamespaces={preview}"];
    const upgrade = (...flags: string[]) =>
      world.runHelm("upgrade", "fenceline", chart, "-n", systemNamespace, "--reuse-values", ...flags);
    const listRoles = (namespace: string) =>
      lab.kubectl(["get", "roles,rolebindings", "-n", namespace, "-o=name"]);
    for (const namespace of ["closing", "preview"]) await kubectl(`create namespace ${namespace}`);
    await upgrade(...lists, "--set=guardedKinds.closing={configmaps}");
    await kubectl('patch namespace closing -p {"metadata":{"finalizers":["example.com/a"]}}');
    await kubectl("delete namespace closing preview --wait=false");
    await expect.poll(() => kubectl("get namespace preview --ignore-not-found"), patiently).toBe("");
    await expect.poll(() => listRoles("closing"), patiently).toBe("");

    const notes = await upgrade();
    for (const namespace of ["closing", "preview"])
      expect(notes).toContain(`WARNING: namespace ${namespace} is missing or terminating`);
    expect(await listRoles("shop")).toContain("fenceline-objects");

    await kubectl("create namespace preview");
    expect(await upgrade()).not.toContain("namespace preview");
    expect((await listRoles("preview")).match(/fenceline-\w+/g)).toEqual(
      ["objects", "secrets", "objects", "secrets"].map((name) => `fenceline-${name}`),
    );

    // A dry run, because the other tests need the cluster-wide Roles. Skipping a namespace must not widen them.
    const watching = await upgrade("--dry-run=server", "--set=watchNamespaces={closing}");
    expect(watching).not.toMatch(/^ {2}name: fenceline-resources$/m);
    for (const flags of [[], ["--is-upgrade"]])
      expect(template(world.helm, [...lists, ...flags]).match(/namespace: "?preview/g)).toHaveLength(4);
  }, 180_000);

test("an interrupted advance is completed, and a delayed one lowers no mark", async () => {
  const { boundary, write } = await guard("partial");
  const second = { verb: "patch", name: "partial-2" } as const;
  const outage = proxy.drop(second);
  expect(await boundary.advance(six, "pod:b/1")).toMatchObject({ outcome: "unknown" });
  outage.heal();
  expect(await boundary.marks()).toMatchObject({ granted: six, closing: unissued });
  expect(await boundary.reopen(five, undefined, unissued)).toEqual(ok);
  expect([await write(five), await write(six)]).toEqual([false, true]);

  const held = proxy.hold(second, { times: 1 });
  const delayed = boundary.advance(7n as Token, "pod:c/1");
  await held.arrived();
  expect(await boundary.advance(8n as Token, "pod:d/1")).toEqual(ok);
  held.heal();
  expect(await delayed).toEqual({ outcome: "rejected", mark: 8n });
  expect(await boundary.marks()).toMatchObject({ granted: 8n, closing: undefined });
});

test("a holder that keeps writing cannot delay the advance", async () => {
  const { boundary, write } = await guard("busy");
  proxy.fault({ verb: "patch", name: "busy-2" }, async (_, forward) => {
    await write(five);
    return forward();
  });
  expect(await boundary.advance(six, "pod:b/1")).toEqual(ok);
  expect(await write(five)).toBe(false);
});

test("a new object is reported until it is marked, and is never marked below the Lease's token", async () => {
  const stored = JSON.parse(await submit("create", lease("shop", "late"), ...asFenceline));
  stored.metadata.annotations = tokenAnnotations(stored.metadata.uid, "6");
  await submit("replace", stored, ...asFenceline);
  const early = await boundaryOf("late", [configMapRef("late")]);
  expect(await early.marks()).toMatchObject({ granted: six, closing: undefined });
  expect(await early.verify()).toEqual({
    outcome: "open",
    message: expect.stringContaining("configmaps/late does not exist"),
  });
  const { boundary, write } = await create("late");
  expect(await boundary.verify()).toMatchObject({ outcome: "open" });
  expect(await boundary.advance(five, "pod:a/1")).toEqual({ outcome: "rejected", mark: six });
  expect(await boundary.reopen(five, "pod:a/1", unissued)).toEqual(ok);
  expect([await write(five), await write(six)]).toEqual([false, true]);
});

test("names the fix for a kind that the chart does not list and for an object of another resource", async () => {
  await guard("first");
  expect(await reach("second", [configMapRef("first")])).toMatchObject({
    reason: "BoundaryNotInstalled",
    message: expect.stringContaining("already guarded by shop/first"),
  });
  expect(await reach("second", [{ apiVersion: "apps/v1", resource: "daemonsets", name: "a" }])).toMatchObject(
    {
      message: expect.stringContaining("add daemonsets.apps to the chart value guardedKinds.shop"),
    },
  );
});

test("a user cannot guard an object that they may not update", async () => {
  const names = Array.from({ length: maxGuardedObjects }, (_, index) => `own-${index}`);
  const as = await createUser(lab, "shop", "tenant", [
    { apiGroups: ["fenceline.dev"], resources: ["fencedresources"], verbs: ["get", "create", "patch"] },
    { apiGroups: [""], resources: ["configmaps"], resourceNames: names, verbs: ["update"] },
  ]);
  const list = (objects: object[], ...flags: string[]) =>
    failureOf(submit("apply", fencedObjects("shop", "tenant", objects), ...flags));
  const own = names.map(configMapRef);
  const foreign = [...own.slice(1), configMapRef("foreign")];
  await expect
    .poll(() => list(foreign, ...as, "--dry-run=server"), patiently)
    .toContain("may not update configmaps/foreign");
  expect(await list(own, ...as)).toBe("succeeded");
  expect(await list(foreign, ...as)).toContain("may not update configmaps/foreign");
  expect(await list([{ ...own[0], apiVersion: "example.com/v1" }], ...as)).toContain("may not update");
  expect(await list(foreign)).toBe("succeeded");
  expect(await list(foreign.slice(1), ...as)).toBe("succeeded");
  expect(await list([{ apiVersion: "batch/v1", resource: "jobs", name: "a" }])).toContain(
    "cannot be guarded",
  );
  expect(
    await failureOf(
      kubectl('patch fr tenant --type=merge -p {"spec":{"boundary":{"advance":"OnFirstWrite"}}}'),
    ),
  ).toContain("must be OnGrant");
});

test("removing a guard needs the verb force, and is recorded on the object and in the audit log", async () => {
  const { boundary } = await guard("urgent");
  const editor = await createUser(lab, "shop", "editor", [
    { apiGroups: [""], resources: ["configmaps"], verbs: ["get", "patch"] },
  ]);
  const byHand = (record: string, ...as: string[]) => {
    const metadata = { labels: null, annotations: { [unguardedAnnotation]: record } };
    return failureOf(kubectl("patch cm urgent -p", JSON.stringify({ metadata }), ...as));
  };
  expect(await byHand("editor-of-shop: outage", ...editor)).toContain("it needs the verb force");
  for (const record of ["another-user: outage", "admin:  "])
    expect(await byHand(record)).toContain('to "admin: REASON"');

  await kubectl("create rolebinding on-call --clusterrole=admin --user=on-call");
  await waitForPermission(lab, ["--as=on-call"], "force", "fencedresources.fenceline.dev", "-n", "shop");
  const onCall = await lab.credentials("on-call");
  const unguard = (id: string) =>
    fenceline(["objects", "unguard", "shop/urgent", "--reason=outage", "--object", id], onCall);
  expect(await failureOf(unguard("cm/urgent"))).toContain(
    "which guards: configmaps/urgent, configmaps/urgent-2",
  );
  expect(await unguard("configmaps/urgent")).toBe("configmaps/urgent unguarded\n");
  await expect
    .poll(() => readFile(`${audit}/log`, "utf8"))
    .toContain('"guarded-objects.fenceline.dev/unguarded":"on-call: outage"');
  expect(await boundary.advance(six, "pod:b/1")).toEqual(ok);
  await kubectl("label cm urgent fixed=yes", ...editor);
  expect(await boundary.verify()).toEqual({
    outcome: "open",
    message: expect.stringContaining("was removed (on-call: outage)"),
  });

  await kubectl(`annotate cm urgent ${unguardedAnnotation}-`);
  expect(await boundary.advance(six, "pod:b/1")).toEqual(ok);
  expect(await boundary.verify()).toEqual({ outcome: "proven" });
});

describe("admission of the mark write", () => {
  const denied = (text: string) => ({ outcome: "denied", message: expect.stringContaining(text) });
  const finalizer = [{ op: "add", path: "/metadata/finalizers", value: ["example.com/a"] }];
  const data = [{ op: "replace", path: "/data/v", value: "confidential" }];

  test.each([
    ["label", addTeamLabel, "also changes metadata.labels.team, which"],
    ["data", data, "also changes data.v, which"],
    // The guard policy exempts finalizers, so only the comparison detects this one.
    ["finalizer", finalizer, "also changes metadata.finalizers, which"],
    ["denial", "labels are frozen", '"defaults.example.com" denied the request: labels are frozen'],
  ])(
    "the probe and the advance name a webhook's %s, and the object stays unchanged",
    async (name, decision, cause) => {
      const { boundary } = await guard(name);
      expect(await boundary.probeAdvance?.()).toEqual(ok);
      const before = await read(`cm/${name}`);
      await startMutatingWebhook(lab, name, () => decision);
      await expect.poll(() => boundary.probeAdvance?.(), patiently).toEqual(denied(cause));
      expect(await boundary.advance(six, "pod:b/1")).toEqual(denied(cause));
      expect(await read(`cm/${name}`)).toEqual(before);
    },
  );

  test("names a mutation of the first mark, and a webhook that is down", async () => {
    const { boundary } = await create("unmarked");
    const webhook = await startMutatingWebhook(lab, "unmarked", () => addTeamLabel);
    await expect.poll(() => boundary.probeAdvance?.(), patiently).toEqual(denied("metadata.labels.team"));
    expect(await boundary.advance(five, "pod:a/1")).toEqual(denied("metadata.labels.team"));
    webhook.stop();
    expect(await boundary.probeAdvance?.()).toEqual(denied('failed calling webhook "defaults.example.com"'));
  });

  test("reports neither a mutation that changes nothing nor a concurrent write", async () => {
    const { boundary, write } = await guard("quiet", "shop", { labels: { team: "shop" } });
    let calls = 0;
    await startMutatingWebhook(lab, "quiet-2", () => ((calls += 1), addTeamLabel));
    await expect.poll(async () => (await write(five)) && calls, patiently).toBeGreaterThan(0);
    expect(await boundary.probeAdvance?.()).toEqual(ok);
    proxy.fault({ verb: "patch", name: "quiet-2" }, async (_, forward) => {
      await write(five);
      return forward();
    });
    expect(await boundary.probeAdvance?.()).toEqual(ok);
    expect(await boundary.advance(six, "pod:b/1")).toEqual(ok);
  });
});

// Runs last, because it removes the installation.
test("the probe fails without the policy, and guards can be removed after uninstalling", async () => {
  const { boundary } = await guard("left");
  await kubectl("delete validatingadmissionpolicybinding guarded-objects.fenceline.dev");
  await expect
    .poll(() => boundary.verify(), patiently)
    .toEqual({ outcome: "open", message: expect.stringContaining("accepted a dry run with no token") });
  await world.runHelm("uninstall", "fenceline", "-n", systemNamespace);
  expect(await fenceline(["objects", "unguard", "shop/left", "--reason=uninstalled"])).toBe(
    "configmaps/left unguarded\nconfigmaps/left-2 unguarded\n",
  );
  const { labels, annotations } = (await read("cm/left")).metadata;
  expect({ labels, annotations }).toEqual({ annotations: { [unguardedAnnotation]: "admin: uninstalled" } });
});
