/** `helm rollback` to this chart from a later one, and from this chart to the released ones. */
import { cp, readFile, rm, writeFile } from "node:fs/promises";
import path from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { parse, stringify } from "yaml";
import { chart } from "../../../deploy/render.ts";
import { systemNamespace } from "../../../src/api/names.ts";
import { heldBy } from "../../support/fenceline/caller.ts";
import { extractChart, rollBackChart, runHelm, upgradeChart } from "../../support/fenceline/helm.ts";
import { killAll, startController } from "../../support/fenceline/install.ts";
import { installRelease } from "../../support/fenceline/released.ts";
import { fetchLease } from "../coordinator/support.ts";
import { expectRejection } from "../crds/support.ts";
import { buildSecret, secretReaderRbac, startWorld, type World } from "../postgres/support.ts";
import { checkFields, type Manifest, manifest, readSpecs, submit } from "./support.ts";
import { isLongRun } from "../../support/long-run.ts";

const slowly = { timeout: 60_000, interval: 250 };
/** The installation allows no endpoint, so the controller never connects to it. */
const bucket = { endpoint: "https://s3.invalid", bucket: "reports", prefix: "a", secretRef: { name: "db" } };
let world: World;

beforeAll(async () => {
  world = await startWorld();
}, 600_000);
afterAll(() => world?.[Symbol.asyncDispose]());

const readRevision = async (): Promise<number> =>
  JSON.parse(await runHelm(world.cluster, ["get", "metadata", "fenceline", "-o", "json"])).revision;

const expectReady = (resource: `${string}/${string}`, reason: string) =>
  expect.poll(async () => (await world.condition(resource, "Ready"))?.reason, slowly).toBe(reason);

const stopControllers = () => killAll(world.cluster, world.controllers.splice(0));

/** Any write stores an object as the current CRD prunes it. */
const rewrite = (...items: object[]) =>
  submit(world.cluster, `annotate --overwrite example.com/write=${crypto.randomUUID()}`, ...items);

test.each(isLongRun ? ["158f451", "dc53770"] : ["158f451"])(
  "after a rollback to %s and an upgrade, lost fields are reported, change no guard and can be applied again",
  { timeout: 600_000 },
  async (commit) => {
    const { cluster } = world;
    await upgradeChart(cluster, await extractChart(commit, cluster.access.cache));
    const released = await readRevision();
    expect(await upgradeChart(cluster, chart, "--reuse-values")).toContain("--set image.repository=");
    const policies = ["get", "deploy/fenceline", "cm/fenceline-config", "-n", systemNamespace, "-o", "yaml"];
    expect((await cluster.kubectl(policies)).match(/(?<=imagePullPolicy: )\w+/g)).toEqual(["Never", "Never"]);

    const [keyedTable, auditedTable] = [await world.table(), await world.table()];
    const { namespace } = keyedTable;
    const guard = (table: string, column: object, policy: object) => ({
      type: "PostgreSQL",
      postgresql: {
        secretRef: { name: "db", key: "url" },
        adminSecretRef: { name: "owner", key: "url" },
        manage: true,
        tables: [{ name: table.split(".")[1], ...column }],
        ...policy,
      },
    });
    const resource = (name: string, spec: object) => manifest("FencedResource", namespace, name, spec);
    const lease = { durationSeconds: 600 };
    const policy = { connectionTokens: true, roles: ["worker"], enforcement: "Audit" };
    const applied: Manifest[] = [
      resource("orders", { lease, keys: {}, boundary: guard(keyedTable.table, { keyColumn: "id" }, {}) }),
      resource("plain", {}),
      resource("transactions", { boundary: guard("", {}, { tables: undefined, transactionRoles: ["app"] }) }),
      resource("bucket", { boundary: { type: "S3", s3: bucket } }),
    ];
    const created: Manifest[] = [
      resource("audited", { boundary: guard(auditedTable.table, {}, policy) }),
      resource("tenants", { lease, keys: { maxLive: 7 } }),
      manifest("FencedTask", namespace, "keyed", {
        resource: "tenants",
        key: "a",
        ttlSecondsAfterFinished: 9,
      }),
      manifest("FencedTask", namespace, "import", { resource: "plain", onInterruptedExit: "Retry" }),
    ];
    const all = [...applied, ...created];
    const applyAll = async () => {
      await submit(cluster, "apply --server-side", ...applied);
      await submit(cluster, "apply", ...created);
    };
    await cluster.apply(
      buildSecret(namespace, "db", world.server.url("issuer", world.db.name)),
      buildSecret(namespace, "owner", world.server.url("postgres", world.db.name)),
      ...secretReaderRbac(namespace, "db", "owner"),
    );
    await world.sql("do $$ begin create role app login; exception when duplicate_object then end $$");
    await applyAll();
    const [orders, audited, tenants, transactions] = [
      `${namespace}/orders`,
      `${namespace}/audited`,
      `${namespace}/tenants`,
      `${namespace}/transactions`,
    ] as const;
    for (const each of [orders, audited, tenants, transactions]) await expectReady(each, "Ready");
    const specs = await readSpecs(cluster, ...all);
    const held = heldBy(await (await world.caller(namespace)).acquire(orders, { key: "1" }));
    const binding = (await fetchLease(cluster, orders)).metadata.annotations;

    await stopControllers();
    await rollBackChart(cluster, released);
    await rewrite(...all);
    if (isLongRun) {
      const program = await installRelease(commit, cluster.access.cache);
      world.controllers.push(await startController(cluster, { replica: "released", program }));
      await expectReady(orders, "LeaseNotBound");
      await stopControllers();
    }
    // Audit mode accepts it. A guard with the pruned policy would not.
    const writeWithoutToken = () => world.write({ ...auditedTable, resource: audited }, undefined, "a");
    const beforeUpgrade = await writeWithoutToken();
    await upgradeChart(cluster);
    await world.startController();
    const caller = await world.caller(namespace);

    for (const each of [orders, audited, tenants, transactions, `${namespace}/bucket` as const])
      await expectReady(each, "FieldsLost");
    const losses = (await checkFields(cluster, namespace)).map(({ result, message }) =>
      [result, ...(/\/(\w+): .* removed (.*): apply/.exec(message)?.slice(1) ?? [])].join(" "),
    );
    const section = "spec.boundary.postgresql";
    // The first chart has no FencedTasks, so Helm keeps their CRD.
    const hasTaskCrd = commit !== "dc53770";
    expect(losses).toEqual([
      `error audited ${section}.connectionTokens, ${section}.roles, ${section}.enforcement`,
      "error bucket spec.boundary.s3",
      `error orders spec.keys, ${section}.tables.*.keyColumn`,
      "error tenants spec.keys",
      `error transactions ${section}.transactionRoles`,
      ...(hasTaskCrd
        ? ["warning import spec.onInterruptedExit", "error keyed spec.key, spec.ttlSecondsAfterFinished"]
        : []),
    ]);
    await expect
      .poll(async () => (await world.events(orders)).filter((note) => note.startsWith("FieldsLost")), slowly)
      .toHaveLength(losses.length);
    const notReady = { code: "not_ready", condition: "BoundaryGuarded/FieldsLost" };
    for (const [name, body] of [
      [orders, {}],
      [orders, { key: "2" }],
      [tenants, {}],
      [audited, {}],
      [transactions, {}],
    ] as const)
      expect((await caller.acquire(name, body)).body).toMatchObject(notReady);
    const attempt = heldBy(await caller.acquire(`${namespace}/plain`));
    expect((await fetchLease(cluster, orders)).metadata.annotations).toEqual(binding);
    expect(await writeWithoutToken()).toBe(beforeUpgrade);
    // The policy was Retry: with the default, the interrupted attempt would count as a success.
    const task = `/v1/namespaces/${namespace}/tasks/import`;
    await caller.post(`${task}/begin`, attempt);
    const ended = await caller.post(`${task}/end`, {
      ...attempt,
      outcome: "Succeeded",
      reason: "InterruptedExit",
    });
    expect(ended.body).toMatchObject({ state: hasTaskCrd ? "NeedsReconciliation" : "Pending" });
    expect((await caller.renew(orders, held)).status).toBe(200);
    expect(await world.write(keyedTable, undefined, "unfenced")).not.toBe("00000");

    await applyAll();
    expect(await readSpecs(cluster, ...all)).toEqual(specs);
    for (const each of [orders, audited, tenants, transactions]) await expectReady(each, "Ready");
    expect(await checkFields(cluster, namespace)).toEqual([]);
    expect(await writeWithoutToken()).toBe("00000");
    expect((await caller.acquire(orders, { key: "1" })).body).toMatchObject({ code: "busy" });
    const other = heldBy(await caller.acquire(orders, { key: "2" }));
    expect(BigInt(other.token)).toBeGreaterThan(BigInt(held.token));
  },
);

test.each(isLongRun ? ["388092f"] : [])(
  "a rollback to %s loses only the fields of 0.2.0",
  { timeout: 180_000 },
  async (release) => {
    const { cluster } = world;
    await upgradeChart(cluster, await extractChart(release, cluster.access.cache));
    await upgradeChart(cluster, chart, "--reuse-values");
    const namespace = await cluster.namespace("shop");
    const keyed = manifest("FencedResource", namespace, "tenants", { keys: {} });
    const boundary = { type: "S3", s3: { ...bucket, keepPublications: 9 } };
    const objects = [keyed, manifest("FencedResource", namespace, "bucket", { boundary })];
    await submit(cluster, "apply", ...objects);
    await rollBackChart(cluster);
    await rewrite(...objects);
    await upgradeChart(cluster);
    await expectReady(`${namespace}/tenants`, "Ready");
    expect(await readSpecs(cluster, keyed)).toMatchObject([{ keys: {} }]);
    await expectReady(`${namespace}/bucket`, "FieldsLost");
    expect(await checkFields(cluster, namespace)).toMatchObject([
      { message: expect.stringContaining("removed spec.boundary.s3.keepPublications:") },
    ]);
    await submit(cluster, "apply", ...objects);
    expect(await checkFields(cluster, namespace)).toEqual([]);
  },
);

interface Schema {
  properties?: Record<string, Schema>;
  items?: Schema;
  type?: string;
}

const addField = ({ properties, items }: Schema): void => {
  for (const child of Object.values(properties ?? {})) addField(child);
  if (items !== undefined) addField(items);
  if (properties !== undefined) properties["later"] = { type: "string" };
};

/** A copy of the chart with the field `later` in every section. The field policies of a real one would know it. */
const buildLaterChart = async (): Promise<string> => {
  const later = path.join(world.cluster.access.cache, "later");
  await cp(chart, later, { recursive: true });
  for (const name of ["fields", "warn-fields"]) await rm(path.join(later, `templates/policies/${name}.yaml`));
  for (const plural of ["fencedresources", "fencedsequences", "fencedtasks"]) {
    const file = path.join(later, `templates/crds/${plural}.yaml`);
    const crd = parse(await readFile(file, "utf8"));
    addField(crd.spec.versions[0].schema.openAPIV3Schema.properties.spec);
    await writeFile(file, stringify(crd));
  }
  return later;
};

if (isLongRun)
  test("a rollback to this chart keeps the fields of a later one, and still rejects new misspellings", {
    timeout: 300_000,
  }, async () => {
    const { cluster } = world;
    await upgradeChart(cluster);
    await upgradeChart(cluster, await buildLaterChart());
    const namespace = await cluster.namespace("shop");
    const later = "kept";
    const postgresql = {
      later,
      secretRef: { name: "db", key: "url", later },
      tables: [{ name: "t", later }],
    };
    const objects = [
      manifest("FencedResource", namespace, "orders", { later, lease: { later }, keys: { later } }),
      manifest("FencedResource", namespace, "rows", { boundary: { type: "PostgreSQL", later, postgresql } }),
      manifest("FencedTask", namespace, "import", { resource: "orders", key: "a", later }),
    ];
    const sequence = manifest("FencedSequence", namespace, "later", {
      resource: `${namespace}/later`,
      later,
    });
    await stopControllers();
    await expect.poll(() => submit(cluster, "apply --server-side", ...objects), slowly).toContain("import");
    await submit(
      cluster,
      `create --as=system:serviceaccount:${systemNamespace}:fenceline-controller`,
      sequence,
    );
    const specs = await readSpecs(cluster, ...objects, sequence);
    expect(JSON.stringify(specs).match(/kept/g)).toHaveLength(9);

    await rollBackChart(cluster);
    const misspelled = manifest("FencedTask", namespace, "typo", { resource: "orders", maxAttempt: 1 });
    await expect
      .poll(() => submit(cluster, "create --dry-run=server", misspelled).catch(String), slowly)
      .toContain("unknown field spec.maxAttempt");
    await rewrite(...objects, sequence);
    await world.startController();
    await expectReady(`${namespace}/orders`, "Ready");
    expect((await (await world.caller(namespace)).acquire(`${namespace}/orders`, { key: "a" })).status).toBe(
      200,
    );
    const annotated = `get -o jsonpath={.items[*].metadata.annotations.fenceline\\.dev/backup-state}`;
    await expect.poll(() => submit(cluster, annotated, ...objects), slowly).toMatch(/"orders".*"import"/);
    expect(await readSpecs(cluster, ...objects, sequence)).toEqual(specs);
    expect(await submit(cluster, "apply --server-side", ...objects)).toContain("serverside-applied");
    expect((await checkFields(cluster, namespace)).map(({ message }) => message)).toEqual([
      expect.stringContaining("orders: this version ignores spec.later, spec.lease.later, spec.keys.later"),
      expect.stringContaining("spec.boundary.postgresql.tables.*.later"),
      expect.stringContaining("import: this version ignores spec.later"),
    ]);
  });

test("lost keys are restored only without a single holder, and the loss can be accepted instead", {
  timeout: 180_000,
}, async () => {
  const { cluster } = world;
  const namespace = await cluster.namespace("shop");
  const orders = `${namespace}/orders` as const;
  const single = manifest("FencedResource", namespace, "orders", { lease: { durationSeconds: 600 } });
  const keyed = { ...single, spec: { ...single.spec, keys: {} } };
  await submit(cluster, "apply", single);
  await expectReady(orders, "Ready");
  expect(await expectRejection(submit(cluster, "apply", keyed))).toContain("cannot be added or removed");
  const caller = await world.caller(namespace);
  const held = heldBy(await caller.acquire(orders));
  await expect.poll(async () => (await world.status(orders)).holder?.token, slowly).toBe(held.token);

  // The state in which 0.1.0 leaves a resource that lost its keys and was then used as a single lock.
  const setOwners = (managedFields: object[]) =>
    submit(cluster, `patch --type=merge -p ${JSON.stringify({ metadata: { managedFields } })}`, single);
  const fieldsV1 = { "f:spec": { "f:keys": {} } };
  const owner = {
    manager: "a",
    operation: "Update",
    apiVersion: single.apiVersion,
    fieldsType: "FieldsV1",
    fieldsV1,
  };
  await setOwners([owner]);
  await expectReady(orders, "FieldsLost");
  expect(await expectRejection(submit(cluster, "apply", keyed))).toContain("held as a single lock");
  await setOwners([{}]);
  await expectReady(orders, "Ready");

  await setOwners([owner]);
  await expectReady(orders, "FieldsLost");
  expect((await caller.release(orders, held)).status).toBeLessThan(300);
  await expect.poll(() => submit(cluster, "apply", keyed), slowly).toContain("configured");
  await expectReady(orders, "Ready");
  const next = heldBy(await caller.acquire(orders, { key: "a" }));
  expect(BigInt(next.token)).toBeGreaterThan(BigInt(held.token));
});
