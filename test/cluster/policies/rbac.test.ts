import { readFile } from "node:fs/promises";
import { beforeAll, describe, expect, test } from "vitest";
import { parseAllDocuments } from "yaml";
import { systemAccount, systemNamespace } from "../../../src/api/names.ts";
import { sharedCluster } from "../../harness/local-cluster/shared.ts";
import { crds, install, rbac } from "../crds/support.ts";
import { bindDefaultRole } from "./support.ts";

const cluster = sharedCluster();
let ns: string;

beforeAll(async () => {
  await install(cluster, crds, rbac);
  ns = await cluster.namespace("shop");
});

/** Returns `yes` or `no`. kubectl exits with code 1 for `no`. */
const canI = (as: readonly string[], verb: string, ...what: string[]): Promise<string> =>
  cluster.kubectl(["auth", "can-i", verb, ...what, ...as]).then(
    (out) => out.trim(),
    () => "no",
  );

describe("permissions aggregated into the default roles", () => {
  test.each<["view" | "edit" | "admin", Record<string, string>]>([
    ["view", { get: "yes", watch: "yes", create: "no", acquire: "no", force: "no", reconcile: "no" }],
    ["edit", { get: "yes", watch: "yes", create: "yes", acquire: "yes", force: "no", reconcile: "no" }],
    ["admin", { get: "yes", watch: "yes", create: "yes", acquire: "yes", force: "yes", reconcile: "yes" }],
  ])("%s", async (role, expected) => {
    const as = await bindDefaultRole(cluster, ns, role);
    const checkPermissions = async () =>
      Object.fromEntries(
        await Promise.all(
          Object.keys(expected).map(async (verb) => [
            verb,
            await canI(as, verb, "fencedresources.fenceline.dev/orders", "-n", ns),
          ]),
        ),
      );
    // ClusterRole aggregation is asynchronous.
    await expect.poll(checkPermissions, { timeout: 20_000 }).toEqual(expected);
    expect(await canI(as, "update", "fencedresources.fenceline.dev", "--subresource=status", "-n", ns)).toBe(
      "no",
    );
  });
});

test("the controller's service account has only the permissions it needs", async () => {
  const as = [`--as=system:serviceaccount:${systemNamespace}:${systemAccount}`];
  const checkPermissions = async (requests: string[][]) =>
    Promise.all(
      requests.map(
        async ([verb = "", ...what]) => `${verb} ${what.join(" ")}: ${await canI(as, verb, ...what)}`,
      ),
    );
  const needed = [
    ["update", "leases.coordination.k8s.io", "-n", ns],
    ["watch", "fencedresources.fenceline.dev", "-A"],
    ["patch", "fencedresources.fenceline.dev", "--subresource=status", "-n", ns],
    ["update", "fencedsequences.fenceline.dev", "--subresource=status"],
    ["update", "fencedtasks.fenceline.dev", "--subresource=status", "-n", ns],
    ["create", "events.events.k8s.io", "-n", ns],
    ["create", "tokenreviews.authentication.k8s.io"],
    ["create", "subjectaccessreviews.authorization.k8s.io"],
    ["get", "namespaces/kube-system"],
    ["watch", "pods", "-n", ns],
    ["create", "jobs.batch", "-n", ns],
    ["patch", "jobs.batch", "-n", ns],
    ["delete", "leases.coordination.k8s.io", "-n", ns],
    ["delete", "jobs.batch", "-n", ns],
    ["update", "secrets/fenceline-tls", "-n", systemNamespace],
    ["create", "secrets", "-n", systemNamespace],
    ["update", "mutatingwebhookconfigurations.admissionregistration.k8s.io/inject.fenceline.dev"],
    ["patch", "configmaps/fenceline-ca", "-n", ns],
  ];
  const not = [
    ["delete", "fencedsequences.fenceline.dev"],
    ["get", "secrets", "-n", ns],
    ["get", "secrets/other", "-n", systemNamespace],
    ["update", "fencedresources.fenceline.dev", "-n", ns],
    ["update", "pods", "-n", ns],
    ["delete", "pods", "-n", ns],
    ["create", "secrets", "-n", ns],
    ["get", "configmaps/other", "-n", ns],
    ["update", "mutatingwebhookconfigurations.admissionregistration.k8s.io/other"],
    ["list", "namespaces"],
    ["impersonate", "users"],
    ["create", "serviceaccounts", "--subresource=token", "-n", ns],
  ];
  expect(await checkPermissions(needed)).toEqual(
    needed.map(([verb, ...what]) => `${verb} ${what.join(" ")}: yes`),
  );
  expect(await checkPermissions(not)).toEqual(not.map(([verb, ...what]) => `${verb} ${what.join(" ")}: no`));
});

test("no RBAC rule contains a wildcard", async () => {
  for (const file of ["controller.yaml", "people.yaml"]) {
    const documents = parseAllDocuments(await readFile(`deploy/rbac/${file}`, "utf8"));
    for (const rule of documents.flatMap((document) => (document.toJS() as { rules?: object[] }).rules ?? []))
      expect(`${file}: ${JSON.stringify(rule)}`).not.toContain('"*"');
  }
});
