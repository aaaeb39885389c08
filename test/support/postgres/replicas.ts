/** Runs several replicas in this process, on one in-memory API server. No periodic check occurs. */
import { expect } from "vitest";
import { controllerConfig } from "../../../src/api/config/controller.ts";
import { systemNamespace } from "../../../src/api/names.ts";
import { makeMemApi } from "../../../src/dev/memapi/memapi.ts";
import { makeDevResources } from "../../../src/dev/resources.ts";
import { makeKubeClient } from "../../../src/kube/client.ts";
import { fencedResourceKind } from "../../../src/kube/kinds.ts";
import { systemRandom as random } from "../../../src/runtime/clock.ts";
import { serve } from "../../../src/server/serve.ts";
import { makeCaller } from "../fenceline/caller.ts";
import { coordinatorCertificate } from "../fenceline/install.ts";
import { clock, eventually, writeFile } from "./controller.ts";

const loopback = { host: "127.0.0.1", port: 0 };

export const startInstallation = async () => {
  const stack = new AsyncDisposableStack();
  const api = stack.adopt(makeMemApi({ clock, random }), (one) => one.stop());
  api.reviews.login("worker", { username: "worker", uid: "worker" });
  for (const verb of ["acquire", "create-task"]) api.reviews.allow("worker", verb, "*");
  const kube = makeKubeClient(api.transport({ name: "test" }));
  const resources = makeDevResources({ client: kube, clock, leaseSeconds: 15, database: undefined });
  for (const name of ["kube-system", systemNamespace]) await resources.ensureNamespace(name);
  const { cert, key } = coordinatorCertificate();
  const certificate = { certFile: writeFile(cert), keyFile: writeFile(key) };

  const listStatuses = async () =>
    (await kube.list(fencedResourceKind, {})).items.map(({ metadata, status }) => ({
      name: metadata.name,
      ...status,
    }));

  return {
    listStatuses,
    untilFenced: () =>
      expect
        .poll(
          async () => (await listStatuses()).filter(({ guarantee }) => guarantee !== "Fenced"),
          eventually,
        )
        .toEqual([]),

    /** Declares `shop/NAME` for the table NAME, with a Secret of its own. Its key column is `id`. */
    async declare(name: string, url: string, hasKeys = false): Promise<void> {
      const metadata = { namespace: "shop", name };
      const tables = [{ name, ...(hasKeys && { keyColumn: "id" }) }];
      const boundary = { type: "PostgreSQL", postgresql: { secretRef: { name }, tables } };
      await resources.apply({ kind: "Secret", metadata, stringData: { url } });
      await resources.apply({
        kind: "FencedResource",
        metadata,
        spec: { boundary, ...(hasKeys && { keys: {} }) },
      });
    },

    /** The first replica that runs is the leader. */
    async startReplica(name: string) {
      const serving = await serve(
        controllerConfig.parse({ listen: loopback, ops: loopback, certificate, logLevel: "error" }),
        {
          clock,
          random,
          process: { on: () => {}, exit: () => {} },
          hostname: name,
          connect: () => ({ ...api.transport({ name }), close: async () => {} }),
          local: { extend: () => {}, settled: async () => {}, drivers: {} },
        },
      );
      const server = `https://127.0.0.1:${serving.port}`;
      const caller = makeCaller({ server, caFile: certificate.certFile, bearer: "worker" });
      const running = stack.use(new AsyncDisposableStack());
      running.defer(() => serving.stop());
      running.defer(() => caller.close());
      return { ...caller, stop: () => running.disposeAsync() };
    },

    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  };
};
