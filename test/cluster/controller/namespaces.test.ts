/** Tests an installation limited to some namespaces, with a Role in each instead of the ClusterRole. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { systemAccount, systemNamespace } from "../../../src/api/names.ts";
import { startApi } from "../../harness/local-cluster/api.ts";
import type { Lab } from "../../harness/local-cluster/lab.ts";
import { collectOnFailure } from "../../harness/local-cluster/shared.ts";
import { type Controller, install, startController } from "../../support/fenceline/install.ts";
import { callerFor } from "../coordinator/support.ts";

/** Dedicated cluster, because the test removes the controller's cluster-wide permissions. */
let lab: Lab;
const controllers: Controller[] = [];
const served = ["shop", "depot"];
const rbac = "rbac.authorization.k8s.io";
collectOnFailure(() => lab);

beforeAll(async () => {
  lab = await startApi();
  await install(lab);
  const name = "fenceline-resources";
  const { rules } = JSON.parse(await lab.kubectl(["get", "clusterrole", name, "-o", "json"])) as {
    rules: object[];
  };
  await lab.kubectl(["delete", "clusterrole,clusterrolebinding", name]);
  for (const namespace of [...served, "elsewhere"]) await lab.kubectl(["create", "namespace", namespace]);
  for (const namespace of served)
    await lab.apply(
      { apiVersion: `${rbac}/v1`, kind: "Role", metadata: { name, namespace }, rules },
      {
        apiVersion: `${rbac}/v1`,
        kind: "RoleBinding",
        metadata: { name, namespace },
        roleRef: { apiGroup: rbac, kind: "Role", name },
        subjects: [{ kind: "ServiceAccount", name: systemAccount, namespace: systemNamespace }],
      },
    );
});
afterAll(async () => {
  for (const controller of controllers) await controller.kill();
  await lab?.[Symbol.asyncDispose]();
});

const declare = async (namespace: string, name = "orders"): Promise<string> => {
  await lab.apply({
    apiVersion: "fenceline.dev/v1alpha1",
    kind: "FencedResource",
    metadata: { name, namespace },
  });
  return `${namespace}/${name}`;
};

const ready = async (namespace: string, name = "orders"): Promise<string> => {
  const resource = await declare(namespace, name);
  await lab.kubectl(["wait", `fr/${name}`, "-n", namespace, "--for=condition=Ready", "--timeout=30s"]);
  return resource;
};

const start = async (replica: string): Promise<Controller> => {
  const controller = await startController(lab, { replica, config: { watchNamespaces: served } });
  controllers.push(controller);
  return controller;
};

const acquire = async (controller: Controller, resource: string) => {
  const caller = await callerFor(lab, controller, resource);
  try {
    return await caller.acquire(resource);
  } finally {
    await caller.close();
  }
};

test("serves only watchNamespaces using Roles, and tolerates deletion of one namespace", async () => {
  const granted = { status: 200, body: { token: "1" } };
  const first = await start("controller-0");
  for (const namespace of served) expect(await acquire(first, await ready(namespace))).toMatchObject(granted);
  expect(await acquire(first, await declare("elsewhere"))).toMatchObject({
    status: 404,
    body: { code: "unknown_resource" },
  });

  await lab.kubectl(["delete", "namespace", "depot", "--wait=true", "--timeout=60s"]);
  const next = await start("controller-1");
  expect(await acquire(next, await ready("shop", "other"))).toMatchObject(granted);
  expect((await fetch(`${next.ops}/readyz`)).status).toBe(200);
});
