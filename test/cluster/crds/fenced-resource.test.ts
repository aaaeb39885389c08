import { beforeAll, beforeEach, describe, expect, test } from "vitest";
import { fencedResourceDefinition, parseFencedResource } from "../../../src/api/crds/fenced-resource.ts";
import { sharedCluster } from "../../harness/local-cluster/shared.ts";
import {
  crds,
  install,
  kubectlWith,
  patchStatus,
  policies,
  rbac,
  expectRejection,
  resource,
} from "./support.ts";

const cluster = sharedCluster();
/** Kubernetes 1.33 prints the type of a rejected value, and an object in Go syntax. */
const isOldest = (await cluster.kubectl(["get", "--raw", "/version"])).includes('"v1.33.');
const objectType = isOldest ? '"object": ' : "";
let ns: string;
let name: string;
let counter = 0;

beforeAll(async () => {
  await install(cluster, crds, rbac, policies);
  ns = await cluster.namespace("shop");
});
beforeEach(() => {
  counter += 1;
  name = `orders-${counter}`;
});

const create = (spec: object, called = name) =>
  kubectlWith(cluster, ["create", "-f", "-"], resource(ns, called, spec));
const patch = (spec: object) =>
  cluster.kubectl(["patch", "fr", name, "-n", ns, "--type=merge", "-p", JSON.stringify({ spec })]);
const setStatus = (status: object) => patchStatus(cluster, ["fr", name, "-n", ns], status);
const read = async (called = name) =>
  parseFencedResource(JSON.parse(await cluster.kubectl(["get", "fr", called, "-n", ns, "-o", "json"])));
/** The table of `kubectl get`, as cells. */
const columns = async (...args: string[]) =>
  (await cluster.kubectl(["get", "fr", name, "-n", ns, ...args]))
    .trimEnd()
    .split("\n")
    .map((line) => line.trim().split(/ {2,}/));

describe("defaults", () => {
  test.each([{}, undefined])("defaults every field of an empty or missing spec", async (spec) => {
    await kubectlWith(cluster, ["create", "-f", "-"], { ...resource(ns, name), spec });
    expect((await read()).spec).toEqual({
      suspend: false,
      lease: { durationSeconds: 15, lockDelaySeconds: 0 },
      tokens: { store: "Status", reserve: 64, floor: "0" },
      boundary: { type: "None", advance: "OnGrant" },
    });
  });

  test("defaults the fields of empty sections", async () => {
    await create({ lease: {}, tokens: {}, boundary: {} });
    expect((await read()).spec.boundary).toEqual({ type: "None", advance: "OnGrant" });
  });

  test("a PostgreSQL boundary requires only a Secret and a table", async () => {
    const postgresql = { secretRef: { name: "orders-db" }, tables: [{ name: "orders" }] };
    await create({ boundary: { type: "PostgreSQL", postgresql } });
    expect((await read()).spec.boundary.postgresql).toEqual({
      secretRef: { name: "orders-db", key: "url" },
      manage: false,
      mode: "Hold",
      tables: [{ schema: "public", name: "orders" }],
    });
  });

  test.each([{}, { keys: {} }])(
    "fenced transactions require only a Secret and a role, with %j",
    async (more) => {
      const postgresql = { secretRef: { name: "orders-db" }, transactionRoles: ["app"] };
      await create({ ...more, boundary: { type: "PostgreSQL", postgresql } });
      expect((await read()).spec.boundary.postgresql).toEqual({
        secretRef: { name: "orders-db", key: "url" },
        manage: false,
        mode: "Hold",
        transactionRoles: ["app"],
      });
    },
  );

  test("a Gateway boundary requires only an upstream", async () => {
    await create({
      boundary: { type: "Gateway", gateway: { upstream: "https://payments.internal.example" } },
    });
    expect((await read()).spec.boundary.gateway).toMatchObject({
      idempotency: "Required",
      retentionHours: 168,
    });
  });
});

const table = { name: "orders" };
const login = { name: "orders-db" };
const postgresql = { secretRef: login, tables: [table] };
const transactions = { secretRef: login, transactionRoles: ["app"] };

describe("rejected on create", () => {
  test.each<[string, object, string]>([
    [
      "timings without room for two lost renewals",
      { lease: { durationSeconds: 15, renewIntervalSeconds: 6 } },
      `spec.lease.renewIntervalSeconds: Invalid value: ${objectType}leaves no room for two lost renewals: give at most a third of durationSeconds, or leave it out`,
    ],
    [
      "a duration too short to renew within",
      { lease: { durationSeconds: 2 } },
      "spec.lease.durationSeconds: Invalid value: 2: spec.lease.durationSeconds in body should be greater than or equal to 3",
    ],
    [
      "a duration above the maximum",
      { lease: { durationSeconds: 99_999_999_999 } },
      "spec.lease.durationSeconds: Invalid value: 99999999999: spec.lease.durationSeconds in body should be less than or equal to 3600",
    ],
    [
      "a fraction",
      { lease: { durationSeconds: 3.5 } },
      'spec.lease.durationSeconds: Invalid value: "number": spec.lease.durationSeconds in body must be of type integer: "number"',
    ],
    [
      "PostgreSQL without its section",
      { boundary: { type: "PostgreSQL" } },
      `spec.boundary.postgresql: Invalid value: ${objectType}must be set if and only if type is PostgreSQL: set both or neither`,
    ],
    [
      "a section that does not match the type",
      { boundary: { postgresql } },
      "must be set if and only if type is PostgreSQL: set both or neither",
    ],
    [
      "a Gateway section with another type",
      { boundary: { gateway: { upstream: "https://example.com" } } },
      "must be set if and only if type is Gateway: set both or neither",
    ],
    [
      "an unsupported boundary type",
      { boundary: { type: "Redis" } },
      'spec.boundary.type: Unsupported value: "Redis": supported values: "None", "PostgreSQL", "Gateway"',
    ],
    [
      "connection tokens in mode Once",
      {
        boundary: { type: "PostgreSQL", postgresql: { ...postgresql, connectionTokens: true, mode: "Once" } },
      },
      "requires mode Hold and advance OnGrant: change those fields, or remove this one",
    ],
    [
      "manage without adminSecretRef",
      { boundary: { type: "PostgreSQL", postgresql: { ...postgresql, manage: true } } },
      "must be set if and only if manage is true: set both or neither",
    ],
    [
      "adminSecretRef without manage",
      { boundary: { type: "PostgreSQL", postgresql: { ...postgresql, adminSecretRef: login } } },
      "must be set if and only if manage is true: set both or neither",
    ],
    [
      "no table",
      { boundary: { type: "PostgreSQL", postgresql: { ...postgresql, tables: [] } } },
      "spec.boundary.postgresql.tables in body should have at least 1 items",
    ],
    [
      "neither tables nor transaction roles",
      { boundary: { type: "PostgreSQL", postgresql: { secretRef: login } } },
      "is required: list the tables to guard, or set transactionRoles",
    ],
    [
      "no transaction role",
      { boundary: { type: "PostgreSQL", postgresql: { ...transactions, transactionRoles: [] } } },
      "spec.boundary.postgresql.transactionRoles in body should have at least 1 items",
    ],
    [
      "transaction roles with advance OnFirstWrite",
      { boundary: { type: "PostgreSQL", advance: "OnFirstWrite", postgresql: transactions } },
      "requires advance OnGrant: change that field, or remove this one",
    ],
    ...[{ roles: ["a"] }, { enforcement: "Audit" }, { connectionTokens: true }].map(
      (field): [string, object, string] => [
        `${JSON.stringify(field)} without tables`,
        { boundary: { type: "PostgreSQL", postgresql: { ...transactions, ...field } } },
        "is required with roles, enforcement or connectionTokens",
      ],
    ),
    [
      "a duplicate table",
      { boundary: { type: "PostgreSQL", postgresql: { ...postgresql, tables: [table, table] } } },
      `spec.boundary.postgresql.tables[1]: Duplicate value: ${isOldest ? 'map[string]interface {}{"name":"orders", "schema":"public"}' : '{"name":"orders","schema":"public"}'}`,
    ],
    [
      "an upstream that is not an HTTP URL",
      { boundary: { type: "Gateway", gateway: { upstream: "file:///etc/passwd" } } },
      'spec.boundary.gateway.upstream: Invalid value: "file:///etc/passwd": spec.boundary.gateway.upstream in body should match',
    ],
    [
      "an unknown field",
      { lease: { durationSecond: 5 } },
      "unknown field spec.lease.durationSecond: correct its name",
    ],
    [
      "a floor as a number",
      { tokens: { floor: 5 } },
      'spec.tokens.floor in body must be of type string: "integer"',
    ],
    [
      "more tokens than one write may reserve",
      { tokens: { reserve: 1001 } },
      "should be less than or equal to 1000",
    ],
  ])("%s", async (_, spec, message) => {
    expect(await expectRejection(create(spec))).toContain(message);
  });

  test.each(["-1", "042", "1e3", "+7", " 7", "", "0x10", "seven"])("a floor of %j", async (floor) => {
    expect(await expectRejection(create({ tokens: { floor } }))).toContain(
      "spec.tokens.floor in body should match '^(0|[1-9][0-9]{0,18})$'",
    );
  });

  test.each(["9223372036854775808", "9999999999999999999"])("a floor of %s", async (floor) => {
    expect(await expectRejection(create({ tokens: { floor } }))).toContain(
      "must not exceed the maximum token, 9223372036854775807",
    );
  });
});

describe("rejected on update", () => {
  test("lowering the floor", async () => {
    await create({ tokens: { floor: "100" } });
    for (const floor of ["99", "9", "0"])
      expect(await expectRejection(patch({ tokens: { floor } }))).toContain(
        `spec.tokens.floor: Invalid value: "${isOldest ? "string" : floor}": cannot decrease: set it to 100 or more`,
      );
    await patch({ tokens: { floor: "1000" } });
    expect((await read()).spec.tokens.floor).toBe("1000");
  });

  test("removing the floor or the whole tokens section", async () => {
    await create({ tokens: { floor: "100" } });
    const message = "cannot decrease: set it to 100 or more";
    expect(await expectRejection(patch({ tokens: { floor: null } }))).toContain(message);
    expect(await expectRejection(patch({ tokens: null }))).toContain(message);
  });

  test("changing the token store without a standby sequence", async () => {
    await create({});
    expect(await expectRejection(patch({ tokens: { store: "PostgreSQL" } }))).toContain(
      "cannot be changed until status.tokens.store is set",
    );
  });

  test("a duration that is too short for the renewal interval", async () => {
    await create({ lease: { durationSeconds: 30, renewIntervalSeconds: 10 } });
    expect(await expectRejection(patch({ lease: { durationSeconds: 15 } }))).toContain(
      "leaves no room for two lost renewals",
    );
  });
});

describe("preserves extreme values", () => {
  test.each(["9007199254740993", "9223372036854775807"])("the floor %s", async (floor) => {
    await kubectlWith(cluster, ["create", "-f", "-"], {
      ...resource(ns, name, { tokens: { floor } }),
      metadata: { namespace: ns, name, annotations: { "fenceline.dev/confirm-floor": floor } },
    });
    expect((await read()).spec.tokens.floor).toBe(floor);
    expect(await cluster.kubectl(["get", "fr", name, "-n", ns, "-o", "yaml"])).toContain(`floor: "${floor}"`);
  });

  test("two 253-character names with a common prefix", async () => {
    const names = ["a", "b"].map((end) => "n".repeat(252) + end);
    for (const long of names) await create({}, long);
    for (const long of names) expect((await read(long)).metadata.name).toBe(long);
    expect(await expectRejection(create({}, "n".repeat(254)))).toContain(
      "must be no more than 253 characters",
    );
  });
});

describe("status", () => {
  const time = "2026-01-02T03:04:05.000000Z";
  const full = {
    observedGeneration: 3,
    guarantee: "Fenced",
    issuer: "cluster-a",
    holder: {
      identity: "pod:0f8fad5b/1",
      display: "worker-a (expired)",
      pod: "worker-a",
      label: "worker-a",
      token: "9223372036854775807",
      since: time,
    },
    waiters: 2,
    waitersByReplica: { "controller-1": { count: 2 } },
    transfers: [{ token: "42", from: "a", to: "b", reason: "Expired", time }],
    tokens: { granted: "9223372036854775807", ceiling: "9223372036854775807" },
    boundary: { grantedMark: "42", verifiedTime: time, refusedStaleTime: time },
    conditions: [
      {
        type: "Ready",
        status: "True",
        lastTransitionTime: time,
        reason: "Ready",
        message: "",
        observedGeneration: 3,
      },
    ],
  };

  test("preserves every status field", async () => {
    await create({});
    await setStatus(full);
    expect((await read()).status).toEqual(full);
  });

  test("shows the status in kubectl get columns", async () => {
    await create({});
    expect(await columns()).toEqual([
      ["NAME", "HOLDER", "TOKEN", "GUARANTEE", "READY", "AGE"],
      [name, expect.stringMatching(/^\d+s$/)],
    ]);
    await setStatus(full);
    expect(await columns()).toEqual([
      ["NAME", "HOLDER", "TOKEN", "GUARANTEE", "READY", "AGE"],
      [name, "worker-a (expired)", "9223372036854775807", "Fenced", "True", expect.stringMatching(/^\d+s$/)],
    ]);
    const [head, row] = await columns("-o", "wide");
    expect(head?.slice(6)).toEqual(["MARK", "WAITERS", "STORE", "BOUNDARY"]);
    expect(row?.slice(6)).toEqual(["42", "2", "Status", "None"]);
  });

  test("lists the resource in the fenceline category", async () => {
    await create({});
    expect(await cluster.kubectl(["get", "fenceline", "-n", ns])).toContain(
      `fencedresource.fenceline.dev/${name}`,
    );
  });
});

test.each(["FencedResource", "FencedSequence", "FencedTask"])(
  "kubectl explain describes every field of %s",
  async (kind) => {
    // kubectl explain reads this OpenAPI document.
    const document: { components: { schemas: Record<string, Schema> } } = JSON.parse(
      await cluster.kubectl(["get", "--raw", "/openapi/v3/apis/fenceline.dev/v1alpha1"]),
    );
    const schema = document.components.schemas[`dev.fenceline.v1alpha1.${kind}`] ?? {};
    expect(Object.keys(schema.properties ?? {})).toEqual([
      "apiVersion",
      "kind",
      "metadata",
      "spec",
      "status",
    ]);
    expect(undescribed(schema, kind)).toEqual([]);
  },
);

test("kubectl explain gives units, bounds and default", async () => {
  const text = await cluster.kubectl(["explain", "fr.spec.lease.durationSeconds"]);
  expect(text.replaceAll(/\s+/g, " ")).toContain("Lease duration in seconds: 3 to 3600, default 15.");
});

interface Schema {
  description?: string;
  $ref?: string;
  allOf?: unknown[];
  properties?: Record<string, Schema>;
  items?: Schema;
  additionalProperties?: Schema | boolean;
}

/** Lists the paths of fields without a description. */
const undescribed = (schema: Schema, path: string): string[] =>
  Object.entries({
    ...schema.properties,
    ...(schema.items === undefined ? {} : schema.items.properties),
    ...(typeof schema.additionalProperties === "object" ? schema.additionalProperties.properties : {}),
  }).flatMap(([name, child]) => [
    ...((child.description ?? "") === "" ? [`${path}.${name}`] : []),
    ...undescribed(child, `${path}.${name}`),
  ]);

test("the API server accepts the CRD's names and structural schema", async () => {
  const served = JSON.parse(
    await cluster.kubectl(["get", "crd", "fencedresources.fenceline.dev", "-o", "json"]),
  );
  expect(served.spec.names).toMatchObject({
    shortNames: fencedResourceDefinition.shortNames,
    categories: ["fenceline"],
  });
  expect(served.status.conditions).toContainEqual(
    expect.objectContaining({ type: "NamesAccepted", status: "True" }),
  );
  expect(served.status.conditions).not.toContainEqual(
    expect.objectContaining({ type: "NonStructuralSchema" }),
  );
});
