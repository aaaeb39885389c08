/** Deletes each kind of object that the controller creates. Jobs are covered by the task tests. */
import { writeFile } from "node:fs/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { caConfigMapName, injectPath, webhookName } from "../../../src/api/injection.ts";
import {
  confirmDelete,
  leaderLease,
  leaseName,
  sequenceName,
  systemNamespace,
  systemService,
} from "../../../src/api/names.ts";
import { acquire, type Client, connect, type Holding } from "../../../src/client/holding.ts";
import { injectionWebhook } from "../../../src/manifests/webhook.ts";
import { startApi } from "../../harness/local-cluster/api.ts";
import type { Lab } from "../../harness/local-cluster/lab.ts";
import { type Controller, install, startController, workerToken } from "../../support/fenceline/install.ts";
import { scoped } from "../../support/fenceline/webhook.ts";
import { resource } from "../crds/support.ts";

const eventually = { timeout: 30_000 };
const config = { certificate: { secret: "fenceline-tls", managed: { names: ["127.0.0.1"] } } };
const secret = ["secret", "fenceline-tls", "-n", systemNamespace];
const bundlePath = String.raw`.data.ca\.crt`;

let lab: Lab;
let ns: string;
let first: Controller;
let second: Controller | undefined;
let tokenFile: string;
let client: Client;
let holding: Holding;

const read = (object: string[], field: string): Promise<string> =>
  lab.kubectl(["get", ...object, "--ignore-not-found", `-o=jsonpath={${field}}`]);

const expectRestored = async (object: string[], field: string, damage: string[]): Promise<void> => {
  await expect.poll(() => read(object, field), eventually).not.toBe("");
  const before = await read(object, field);
  await lab.kubectl([...damage, ...object]);
  await expect.poll(() => read(object, field), eventually).toBe(before);
};
const decode = (base64: string): string => Buffer.from(base64, "base64").toString();
const remove = ["delete", "--wait=false"];

beforeAll(async () => {
  lab = await startApi();
  await install(lab);
  ns = await lab.namespace("shop");
  await lab.apply(resource(ns, "orders"), resource(ns, "other"));
  first = await startController(lab, { replica: "first", config });
  await writeFile(first.caFile, Buffer.from(await read(secret, bundlePath), "base64"));
  tokenFile = await workerToken(lab, ns, "worker");
  client = connect({ server: first.server, caFile: first.caFile, tokenFile });
  holding = await acquire(client, `${ns}/orders`, { waitMs: 30_000 });
});
afterAll(async () => {
  client?.close();
  await Promise.all([first?.kill(), second?.kill()]);
  await lab?.[Symbol.asyncDispose]();
});

test("restores the TLS Secret with the same keys and records an event", async () => {
  await expectRestored(secret, ".data", remove);
  await expect
    .poll(() => read(["events", "-n", systemNamespace], ".items[*].reason"), eventually)
    .toContain("SecretRestored");
});

test("restores a deleted or emptied CA ConfigMap", async () => {
  for (const damage of [remove, ["patch", '-p={"data":null}']])
    await expectRestored(["configmap", caConfigMapName, "-n", ns], bundlePath, damage);
  expect(holding.state()).not.toBe("lost");
});

test("restores the CA ConfigMap in a namespace that is created again", async () => {
  const name = await lab.namespace("again");
  const configMap = ["configmap", caConfigMapName, "-n", name];
  await lab.apply(resource(name, "orders"));
  await expect.poll(() => read(configMap, bundlePath), eventually).not.toBe("");
  await lab.kubectl(["delete", "namespace", name, "--timeout=50s"]);
  await lab.apply({ apiVersion: "v1", kind: "Namespace", metadata: { name } }, resource(name, "orders"));
  await expect
    .poll(() => read(configMap, bundlePath), eventually)
    .toBe(await read(secret, bundlePath).then(decode));
});

test("restores the caBundle of the webhook", async () => {
  const template = injectionWebhook({ systemNamespace, service: systemService });
  await lab.apply(scoped(template, webhookName, [ns], { url: `${first.server}${injectPath}` }));
  const patch = JSON.stringify([{ op: "remove", path: "/webhooks/0/clientConfig/caBundle" }]);
  await expectRestored(["mutatingwebhookconfiguration", webhookName], ".webhooks[0].clientConfig.caBundle", [
    "patch",
    "--type=json",
    `-p=${patch}`,
  ]);
  expect(holding.state()).not.toBe("lost");
});

test("recreates the leader election Lease and the Lease of a resource", async () => {
  await expectRestored(["lease", leaderLease, "-n", systemNamespace], ".spec.holderIdentity", remove);
  await expectRestored(["lease", leaseName("other"), "-n", ns], ".metadata.labels", remove);
  expect(holding.state()).not.toBe("lost");
});

test("recreates the FencedSequence of a held resource", async () => {
  const sequence = ["fencedsequence", sequenceName(`${ns}/orders`)];
  await lab.kubectl(["annotate", ...sequence, `${confirmDelete}=${ns}/orders`]);
  await expectRestored(sequence, ".spec.resource", remove);
  expect(holding.state()).not.toBe("lost");
});

test("keeps the holder throughout, and the CA when a replica starts right after a deletion", async () => {
  await lab.kubectl([...remove, ...secret]);
  second = await startController(lab, { replica: "second", config });
  expect(holding.state()).toBe("held");
  expect(await holding.release()).toMatchObject({ kind: "released" });
  client.close();
  client = connect({ server: second.server, caFile: first.caFile, tokenFile });
  await using next = await acquire(client, `${ns}/orders`, { waitMs: 30_000 });
  expect(next.token).toBeGreaterThan(holding.token);
});
