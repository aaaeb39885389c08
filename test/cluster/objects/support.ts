/** A private cluster with the chart installed by Helm. It has no nodes, so the chart's own pods never start. */
import { randomUUID } from "node:crypto";
import { writeFile } from "node:fs/promises";
import path from "node:path";
import { afterAll } from "vitest";
import { chart } from "../../../deploy/render.ts";
import { systemNamespace } from "../../../src/api/names.ts";
import { formatTokenExtra, tokenExtra } from "../../../src/api/object-guard.ts";
import { adaptClient } from "../../../src/boundary/kubernetes/objects.ts";
import { loadKubeConfig } from "../../../src/kube/config.ts";
import { makeTransport } from "../../../src/kube/transport.ts";
import type { Transport } from "../../../src/kube/types.ts";
import { systemClock } from "../../../src/runtime/clock.ts";
import { type ApiOptions, startApi } from "../../harness/local-cluster/api.ts";
import { installHelm } from "../../harness/local-cluster/binaries.ts";
import { childEnvironment } from "../../harness/local-cluster/config.ts";
import { ExecError, exec } from "../../harness/local-cluster/exec.ts";
import { until } from "../../harness/local-cluster/process.ts";
import { connect } from "../kube/connect.ts";
import { script } from "../../support/cli/script.ts";

const root = path.join(import.meta.dirname, "../../..");
export const fencelineBin = script;
export const example = path.join(root, "deploy/examples/kubernetes/guarded-objects.yaml");
export const patiently = { timeout: 50_000, interval: 100 };

/** Everything that a failed command printed, or "succeeded". */
export const failureOf = (command: Promise<unknown>): Promise<string> =>
  command.then(
    () => "succeeded",
    (error: unknown) => {
      if (error instanceof ExecError) return error.stdout + error.stderr;
      throw error;
    },
  );

export const configMapRef = (name: string) => ({ apiVersion: "v1", resource: "configmaps", name });

export const fencedObjects = (namespace: string, name: string, objects: readonly object[]) => ({
  apiVersion: "fenceline.dev/v1alpha1",
  kind: "FencedResource",
  metadata: { namespace, name },
  spec: { boundary: { type: "Kubernetes", kubernetes: { objects } } },
});

/** An administrator's client that sends a fencing token. */
export const withToken = (transport: Transport, resource: string, token: bigint) =>
  adaptClient(transport, () => ({
    headers: {
      "impersonate-user": "holder",
      "impersonate-group": "system:masters",
      [`impersonate-extra-${encodeURIComponent(tokenExtra)}`]: formatTokenExtra(resource, token),
    },
  }));

export const startObjectLab = async (guardedKinds: Record<string, string[]>, options?: ApiOptions) => {
  const cleanup = new AsyncDisposableStack();
  afterAll(() => cleanup.disposeAsync());
  const helm = await installHelm();
  const lab = cleanup.use(await startApi(options));
  const { proxy, client } = cleanup.use(await connect(lab));
  const environment = (kubeconfig = lab.kubeconfig) =>
    childEnvironment({ KUBECONFIG: kubeconfig, HOME: lab.folder });
  const runHelm = (...args: string[]) => exec(helm, args, { env: environment() });
  await lab.apply(
    ...[systemNamespace, ...Object.keys(guardedKinds)].map((name) => ({
      apiVersion: "v1",
      kind: "Namespace",
      metadata: { name },
    })),
  );
  await runHelm(
    "install",
    "fenceline",
    chart,
    "-n",
    systemNamespace,
    "--set-json",
    `guardedKinds=${JSON.stringify(guardedKinds)}`,
  );
  await lab.kubectl(["wait", "--for=condition=Established", "--timeout=60s", "crd", "--all"]);
  const uid = await lab.kubectl(["get", "serviceaccount", "default", "-o", "jsonpath={.metadata.uid}"]);
  const forge = [
    "label",
    "serviceaccount",
    "default",
    `fenceline.dev/guarded-uid=${uid}`,
    "--dry-run=server",
  ];
  await until("the guard policy", 60_000, async () =>
    (await failureOf(lab.kubectl(forge))).includes("only Fenceline sets"),
  );

  const transportOf = (kubeconfig: string): Transport =>
    cleanup.adopt(
      makeTransport({
        access: loadKubeConfig({ from: "file", path: kubeconfig }, systemClock),
        clock: systemClock,
      }),
      (transport) => transport.close(),
    );
  return {
    lab,
    cleanup,
    proxy,
    client,
    helm,
    runHelm,
    environment,
    transportOf,
    admin: transportOf(lab.kubeconfig),
    fenceline: (args: readonly string[], kubeconfig?: string) =>
      exec(process.execPath, [fencelineBin, ...args], { env: environment(kubeconfig) }),
    /** A kubeconfig that goes through the fault proxy, and names its bearer token by a relative path. */
    async accountKubeconfig(namespace: string, sa: string): Promise<string> {
      const tokenFile = randomUUID();
      await writeFile(path.join(lab.folder, tokenFile), await lab.token({ namespace, sa }));
      const config = JSON.parse(proxy.kubeconfig({ namespace }));
      config.users[0].user = { tokenFile };
      const file = path.join(lab.folder, `${tokenFile}.kubeconfig`);
      await writeFile(file, JSON.stringify(config), { mode: 0o600 });
      return file;
    },
  };
};
