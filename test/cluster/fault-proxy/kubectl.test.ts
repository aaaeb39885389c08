import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, expect, it } from "vitest";
import { loadKubeConfig } from "../../../src/kube/config.ts";
import { systemClock } from "../../../src/runtime/clock.ts";
import { childEnvironment } from "../../harness/local-cluster/config.ts";
import { exec } from "../../harness/local-cluster/exec.ts";
import { sharedCluster } from "../../harness/local-cluster/shared.ts";
import { type HttpProxy, startHttpProxy } from "../../harness/fault-proxy/http.ts";

/** Tests the fault proxy between a real API server and kubectl, an independent HTTP/2 client. */
const cluster = sharedCluster();
let directory: string;
let proxy: HttpProxy;
let namespace: string;

/** Runs kubectl through the proxy. */
const kubectl = async (...args: string[]): Promise<string> => {
  const kubeconfig = join(directory, "kubeconfig");
  const where = [
    `--kubeconfig=${kubeconfig}`,
    `--cache-dir=${join(directory, "cache")}`,
    `--namespace=${namespace}`,
  ];
  return exec(cluster.access.kubectl, [...where, ...args], { env: childEnvironment() });
};

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), "fenceline-proxy-"));
  const from = { from: "file", path: cluster.kubeconfig, context: cluster.context } as const;
  const { server, credentials } = loadKubeConfig(from, systemClock);
  const { tls } = await credentials.current();
  proxy = await startHttpProxy({
    target: server,
    tls: { ca: String(tls.ca), cert: String(tls.cert), key: String(tls.key) },
  });
  await writeFile(join(directory, "kubeconfig"), proxy.kubeconfig());
});
afterAll(async () => {
  await proxy.close();
  await rm(directory, { recursive: true });
});
beforeEach(async () => {
  namespace = await cluster.namespace("proxy");
  proxy.heal();
  proxy.reset();
});

it("serves HTTP/2 and counts kubectl's requests", async () => {
  const versions = new Set<unknown>();
  using _ = proxy.fault({ resource: "configmaps" }, (call, forward) => {
    versions.add(":path" in call.headers ? 2 : 1);
    return forward();
  });
  await kubectl("create", "configmap", "one", "--from-literal=a=b");
  expect(await kubectl("get", "configmap", "one", "-o", "jsonpath={.data.a}")).toBe("b");
  await kubectl("delete", "configmap", "one", "--wait=false");
  expect(versions).toEqual(new Set([2]));
  expect(proxy.writes()).toEqual({ "create configmaps": 1, "delete configmaps": 1 });
  expect(proxy.total({ verb: "get", resource: "configmaps" })).toBe(1);
});

it("applies a create and drops its response", async () => {
  const fault = proxy.loseAnswer({ verb: "create", resource: "configmaps" });
  await expect(kubectl("create", "configmap", "one")).rejects.toThrow(/INTERNAL_ERROR|stream error/);
  expect(fault.hits).toBeGreaterThan(0);
  expect(await kubectl("get", "configmap", "one", "-o", "name")).toBe("configmap/one\n");
});

it("injects an error that kubectl parses as an API server response", async () => {
  proxy.answer({ verb: "create", resource: "configmaps" }, { status: 403, message: "not today" });
  await expect(kubectl("create", "configmap", "one")).rejects.toThrow("not today");
});

it("streams a watch and preserves the identity of a bearer token", async () => {
  await kubectl("create", "configmap", "late", "--from-literal=a=b");
  const watch = kubectl("wait", "--for=jsonpath={.data.a}=c", "configmap/late", "--timeout=30s");
  await expect
    .poll(() => proxy.total({ verb: "watch", resource: "configmaps" }), { timeout: 10_000 })
    .toBeGreaterThan(0);
  await cluster.kubectl(["patch", "configmap", "late", "-n", namespace, "-p", '{"data":{"a":"c"}}']);
  expect(await watch).toContain("condition met");
  const token = await cluster.token({ namespace, sa: "nobody" });
  await expect(kubectl("get", "configmaps", `--token=${token}`)).rejects.toThrow(
    `"system:serviceaccount:${namespace}:nobody" cannot list resource "configmaps"`,
  );
});
