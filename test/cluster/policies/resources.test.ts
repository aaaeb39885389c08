import { beforeAll, beforeEach, describe, expect, test } from "vitest";
import { sharedCluster } from "../../harness/local-cluster/shared.ts";
import { kubectlWith, expectRejection, resource } from "../crds/support.ts";
import { bindDefaultRole, installAndEnforcePolicies, createUser } from "./support.ts";

const cluster = sharedCluster();
let ns: string;
let name: string;
let counter = 0;
/** Can edit FencedResources, but has neither `force` nor access to Secrets. */
let bob: string[];
/** Like bob, and may get the two Secrets by name. */
let carol: string[];

const kinds = {
  apiGroups: ["fenceline.dev"],
  resources: ["fencedresources"],
  verbs: ["get", "create", "update", "patch", "delete", "deletecollection", "list"],
};

beforeAll(async () => {
  await installAndEnforcePolicies(cluster);
  ns = await cluster.namespace("shop");
  bob = await createUser(cluster, ns, "bob", [kinds]);
  const secrets = {
    apiGroups: [""],
    resources: ["secrets"],
    resourceNames: ["orders-db", "orders-db-admin"],
    verbs: ["get"],
  };
  carol = await createUser(cluster, ns, "carol", [kinds, secrets]);
});
beforeEach(() => {
  counter += 1;
  name = `orders-${counter}`;
});

const create = (spec: object, as: readonly string[]) =>
  kubectlWith(cluster, ["create", "-f", "-", ...as], resource(ns, name, spec));
const patch = (spec: object, as: readonly string[]) =>
  cluster.kubectl(["patch", "fr", name, "-n", ns, "--type=merge", "-p", JSON.stringify({ spec }), ...as]);

const guarded = {
  type: "PostgreSQL",
  postgresql: { secretRef: { name: "orders-db" }, tables: [{ name: "orders" }] },
};

const unreadable = (secret: string, field: string) =>
  `bob-of-${ns} may not get the Secret ${ns}/${secret}, which spec.boundary.postgresql.${field} references: request get permission on that Secret`;

describe("referencing a Secret requires permission to get it", () => {
  test("checks the permission on create", async () => {
    expect(await expectRejection(create({ boundary: guarded }, bob))).toContain(
      unreadable("orders-db", "secretRef"),
    );
    await create({ boundary: guarded }, carol);
  });

  test("checks the permission when a reference is added", async () => {
    await create({}, bob);
    expect(await expectRejection(patch({ boundary: guarded }, bob))).toContain(
      unreadable("orders-db", "secretRef"),
    );
    await patch({ boundary: guarded }, carol);
  });

  test("checks the permission when the boundary settings change", async () => {
    await create({ boundary: guarded }, carol);
    const tables = { boundary: { postgresql: { tables: [{ name: "salaries" }] } } };
    expect(await expectRejection(patch(tables, bob))).toContain(unreadable("orders-db", "secretRef"));
    await patch(tables, carol);
  });

  test("checks the permission for adminSecretRef", async () => {
    await create({ boundary: guarded }, carol);
    const other = { boundary: { postgresql: { manage: true, adminSecretRef: { name: "somebody-elses" } } } };
    expect(await expectRejection(patch(other, carol))).toContain(
      `may not get the Secret ${ns}/somebody-elses`,
    );
    await patch(
      { boundary: { postgresql: { manage: true, adminSecretRef: { name: "orders-db-admin" } } } },
      carol,
    );
  });

  test("allows unrelated changes without the permission", async () => {
    await create({ boundary: guarded }, carol);
    await patch({ suspend: true }, bob);
    await cluster.kubectl(["annotate", "fr", name, "-n", ns, "note=mine", ...bob]);
    await patch({ boundary: { type: "None", postgresql: null } }, bob);
    expect(await cluster.kubectl(["delete", "fr", name, "-n", ns, "--wait=false", ...bob])).toContain(
      "deleted",
    );
  });
});

const floor = (value: bigint) => ({ tokens: { floor: value.toString() } });

const tooHigh = (value: bigint) =>
  `raising spec.tokens.floor to ${value} skips more than 2^32 tokens: it needs the verb force on this FencedResource, which bob-of-${ns} lacks`;

describe("a large jump of the floor needs the verb force", () => {
  const jump = 2n ** 32n;

  test("checks the floor on create", async () => {
    expect(await expectRejection(create(floor(jump + 1n), bob))).toContain(tooHigh(jump + 1n));
    await create(floor(jump), bob);
  });

  test("checks the increase on update", async () => {
    await create(floor(7n), bob);
    expect(await expectRejection(patch(floor(jump + 8n), bob))).toContain(tooHigh(jump + 8n));
    await patch(floor(jump + 7n), bob);
  });

  test("also requires a confirmation above half of the token range", async () => {
    const last = 2n ** 63n - 1n;
    expect(await expectRejection(create(floor(last), bob))).toContain(tooHigh(last));
    const admin = await bindDefaultRole(cluster, ns, "admin");
    const confirmation = `fenceline.dev/confirm-floor=${last}`;
    expect(await expectRejection(create(floor(last), admin))).toContain(confirmation);
    await create(floor(2n ** 62n), admin);
    await cluster.kubectl(["annotate", "fr", name, "-n", ns, confirmation]);
    await patch(floor(last), admin);
  });
});

test("allows deleting FencedResources as a collection", async () => {
  const other = await cluster.namespace("shop");
  for (const each of ["a", "b"]) await kubectlWith(cluster, ["create", "-f", "-"], resource(other, each));
  await cluster.kubectl([
    "delete",
    "--raw",
    `/apis/fenceline.dev/v1alpha1/namespaces/${other}/fencedresources`,
  ]);
  expect(await cluster.kubectl(["get", "fr", "-n", other, "-o", "name"])).toBe("");
});

/** Lists Fenceline's admission policies. */
const find = async () => {
  const list: { items: PolicyObject[] } = JSON.parse(
    await cluster.kubectl([
      "get",
      "validatingadmissionpolicies",
      "-l",
      "app.kubernetes.io/name=fenceline",
      "-o",
      "json",
    ]),
  );
  return list.items;
};

test("no policy expression has type-checking warnings", async () => {
  await expect
    .poll(async () => (await find()).filter(({ status }) => status?.observedGeneration === undefined), {
      timeout: 20_000,
    })
    .toEqual([]);
  const found = await find();
  expect(found.length).toBeGreaterThanOrEqual(7);
  const warnings = found.flatMap(({ status }) => status?.typeChecking?.expressionWarnings ?? []);
  expect(warnings).toEqual([]);
});

interface PolicyObject {
  status?: { observedGeneration?: number; typeChecking?: { expressionWarnings?: object[] } };
}
