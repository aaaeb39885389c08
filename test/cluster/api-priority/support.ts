/** An API server with few seats, the chart's priority objects, and requests that occupy seats without using CPU. */
import { once } from "node:events";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { Pool } from "undici";
import { expect, onTestFinished } from "vitest";
import { template } from "../../../deploy/render.ts";
import { makeCertificate } from "../../harness/fault-proxy/certificate.ts";
import { startApi } from "../../harness/local-cluster/api.ts";
import { installHelm } from "../../harness/local-cluster/binaries.ts";
import { administrator } from "../../harness/local-cluster/component.ts";
import type { Lab } from "../../harness/local-cluster/lab.ts";
import { until } from "../../harness/local-cluster/process.ts";
import { fenceline, type Run } from "../../support/cli/process.ts";
import { install } from "../../support/fenceline/install.ts";
import { type Access, accessFlags, patiently } from "../coordinator/bound-keys.ts";

/** A holder gives up after 8.1 s without a renewal. */
export const lease = { durationSeconds: 9, renewIntervalSeconds: 1 };

/** Starts an API server with 20 seats instead of 600, and installs the manifests. */
export const startSmallCluster = async (): Promise<Lab> => {
  const apiserver = ["--max-requests-inflight=12", "--max-mutating-requests-inflight=8"];
  const lab = await startApi({ flags: { apiserver } });
  await install(lab);
  return lab;
};

/** The waiting requests of each priority level that the API server has loaded. */
export const readWaiting = async (lab: Lab): Promise<Record<string, number>> => {
  const dump = await lab.get("/debug/api_priority_and_fairness/dump_priority_levels");
  const [header = [], ...rows] = dump
    .trim()
    .split("\n")
    .map((line) => line.split(/,\s*/));
  return Object.fromEntries(rows.map((row) => [row[0], Number(row[header.indexOf("WaitingRequests")])]));
};

/** Sends requests to the test's own API server as a service account. */
export const connectAs = async (lab: Lab, namespace: string, sa: string) => {
  const authorization = `Bearer ${await lab.token({ namespace, sa })}`;
  const pool = new Pool(lab.server, { connect: { ca: administrator(lab.folder).ca } });
  return {
    /** Discards the response body. */
    async send(method: string, path: string, body?: object) {
      const response = await pool.request({
        method,
        path,
        headers: { authorization, "content-type": "application/json" },
        body: body === undefined ? null : JSON.stringify(body),
      });
      await response.body.dump();
      return response;
    },
    close: () => pool.destroy(),
  };
};

/** Applies or deletes the objects that `apiPriority.enabled` adds to the chart, and waits until that takes effect. */
export const setPriority = async (lab: Lab, isEnabled: boolean): Promise<void> => {
  const helm = await installHelm();
  const input = template(helm, ["--set=apiPriority.enabled=true", "--show-only=templates/api-priority/*"]);
  const command = isEnabled ? ["apply", "--server-side"] : ["delete", "--ignore-not-found"];
  await lab.kubectl([...command, "-f", "-"], { input });
  const isInEffect = async (): Promise<boolean> => {
    if (!isEnabled) return !("fenceline-renewals" in (await readWaiting(lab)));
    const { items } = JSON.parse(await lab.get("/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas")) as {
      items: { status: { conditions?: { type: string; status: string }[] } }[];
    };
    return items.every(({ status }) =>
      status.conditions?.some((each) => each.type === "Dangling" && each.status === "False"),
    );
  };
  await until("the API server to load its priority levels", patiently.timeout, isInEffect);
};

/**
 * Until the test ends, a webhook on loopback admits each write of `resource` in `namespace` only after `delay` resolves.
 * The request keeps its seat meanwhile.
 */
export const delayWrites = async (
  lab: Lab,
  { namespace, resource }: { namespace: string; resource: string },
  delay: () => Promise<unknown>,
): Promise<void> => {
  const { cert, key } = makeCertificate({ commonName: "slow-webhook", names: ["127.0.0.1"] });
  const server = createServer({ cert, key }, (incoming, outgoing) => {
    const admit = async (): Promise<void> => {
      const { request, ...review } = (await json(incoming)) as { request: { uid: string } };
      await delay();
      outgoing.setHeader("content-type", "application/json");
      outgoing.end(JSON.stringify({ ...review, response: { uid: request.uid, allowed: true } }));
    };
    admit().catch(() => outgoing.destroy());
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => {
    server.close();
    server.closeAllConnections();
  });
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  await lab.create("/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations", {
    metadata: { name: namespace },
    webhooks: [
      {
        name: "slow.example.com",
        admissionReviewVersions: ["v1"],
        sideEffects: "None",
        failurePolicy: "Ignore",
        timeoutSeconds: 30,
        clientConfig: { url, caBundle: btoa(cert) },
        namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": namespace } },
        rules: [
          { apiGroups: ["*"], apiVersions: ["v1"], resources: [resource], operations: ["CREATE", "UPDATE"] },
        ],
      },
    ],
  });
};

/** Three times the API server's seats, so that the flood also fills those that its level borrows. */
const floodConnections = 60;
const maxRequestsPerConnection = 200;

/** Until the test ends, another service account occupies every seat of `workload-low` with stalled dry runs. */
export const startFlood = async (lab: Lab): Promise<void> => {
  const namespace = await lab.namespace("flood");
  const apiGroup = "rbac.authorization.k8s.io";
  await lab.create(`/apis/${apiGroup}/v1/namespaces/${namespace}/rolebindings`, {
    metadata: { name: "flood" },
    roleRef: { apiGroup, kind: "ClusterRole", name: "edit" },
    subjects: [{ kind: "ServiceAccount", name: "flood", namespace }],
  });
  const account = await connectAs(lab, namespace, "flood");
  onTestFinished(() => account.close());
  const write = () =>
    account.send("POST", `/api/v1/namespaces/${namespace}/configmaps?dryRun=All`, {
      metadata: { name: "flood" },
    });

  // The API server loads the binding and the webhook asynchronously.
  let isCalled = false;
  let delay = Promise.resolve();
  await delayWrites(lab, { namespace, resource: "configmaps" }, () => {
    isCalled = true;
    return delay;
  });
  await expect.poll(async () => (await write()).statusCode === 201 && isCalled, patiently).toBe(true);

  delay = new Promise(() => {});
  const repeatWrite = async (): Promise<void> => {
    for (let sent = 0; sent < maxRequestsPerConnection; sent += 1) await write();
  };
  // Closing the account's connections ends each loop with an error.
  void Promise.allSettled(Array.from({ length: floodConnections }, repeatWrite));
  await expectFlooded(lab);
};

/** Waits until more requests wait in `workload-low` than the controller's own could account for. */
export const expectFlooded = (lab: Lab): Promise<void> =>
  expect
    .poll(async () => (await readWaiting(lab))["workload-low"], patiently)
    .toBeGreaterThan(floodConnections / 2);

/** Holds `resource`, or these keys of it, with `fenceline exec` until the test ends. */
export const hold = async (access: Access, resource: string, keys: string[] = []): Promise<Run> => {
  const flags = [...accessFlags(access), `--resource=${resource}`, ...keys.map((key) => `--key=${key}`)];
  const command = ["sh", "-c", "echo working; while kill -0 $PPID; do sleep 1; done"];
  const run = fenceline(["exec", ...flags, "--", ...command]);
  onTestFinished(() => void run.child.kill("SIGKILL"));
  await run.waitForOutput("working");
  return run;
};

/** Waits for `count` more renewals. Fails as soon as one of the holders has exited. */
export const expectRenewals = async (
  holders: readonly Run[],
  readRenewTime: () => Promise<string | undefined>,
  count: number,
): Promise<void> => {
  const seen = new Set<string | undefined>();
  const listExited = () => holders.filter(({ child }) => child.exitCode !== null).map((run) => run.stderr());
  await expect
    .poll(async () => seen.add(await readRenewTime()).size > count || listExited().length > 0, patiently)
    .toBe(true);
  expect(listExited()).toEqual([]);
};
