/** Runs the whole controller in this process, against real servers behind one address. */
import { chmodSync, chownSync, mkdtempSync, writeFileSync } from "node:fs";
import path from "node:path";
import { inject } from "vitest";
import { controllerConfig } from "../../../src/api/config/controller.ts";
import type { DatabaseLogin } from "../../../src/api/config/database-login.ts";
import { gatewayConfig } from "../../../src/api/config/gateway.ts";
import { systemNamespace } from "../../../src/api/names.ts";
import { acquire, connect } from "../../../src/client/holding.ts";
import { withLogin } from "../../../src/dev/database.ts";
import { makeMemApi } from "../../../src/dev/memapi/memapi.ts";
import { makeDevResources } from "../../../src/dev/resources.ts";
import { makeKubeClient } from "../../../src/kube/client.ts";
import { fencedResourceKind } from "../../../src/kube/kinds.ts";
import { migrate } from "../../../src/postgres/schema.ts";
import { type Clock, systemClock, systemRandom as random } from "../../../src/runtime/clock.ts";
import { serveGateway } from "../../../src/server/serve-gateway.ts";
import { serve } from "../../../src/server/serve.ts";
import { startTcpProxy } from "../../harness/fault-proxy/tcp.ts";
import { serverUser } from "../../harness/postgres-servers/lab.ts";
import type { PostgresServer } from "../../harness/postgres-servers/server.ts";
import { makeCaller, pathOf } from "../fenceline/caller.ts";
import { coordinatorCertificate } from "../fenceline/install.ts";

export const eventually = { timeout: 60_000 };

/** Timers of more than 10 s do not fire during a test, so recovery cannot rely on a periodic resync. */
const stretch = (ms: number): number => (ms > 10_000 ? 3_600_000 : ms);
export const clock: Clock = {
  ...systemClock,
  timer: (ms, run) => systemClock.timer(stretch(ms), run),
  sleep: (ms, signal) => systemClock.sleep(stretch(ms), signal),
};

export const writeFile = (text: string): string => {
  const directory = mkdtempSync(path.join(inject("postgres").folder, "recovery-"));
  const file = path.join(directory, "file");
  chmodSync(directory, 0o755);
  writeFileSync(file, text, { mode: 0o600 });
  chownSync(file, serverUser().uid, serverUser().gid);
  return file;
};

export const query = (server: PostgresServer, text: string) =>
  server.admin(async (client) => (await client.query(text)).rows);
export const tryQuery = (login: DatabaseLogin, text: string) =>
  withLogin(login, clock, (database) => database.query(text, []));

/** One resource for each way to depend on a database. */
const secretRef = { name: "database" };
const specs = {
  orders: {
    boundary: {
      type: "PostgreSQL",
      postgresql: { secretRef, adminSecretRef: secretRef, manage: true, tables: [{ name: "orders" }] },
    },
  },
  payments: { boundary: { type: "Gateway", gateway: { upstream: "http://127.0.0.1:1" } } },
  counter: { tokens: { store: "PostgreSQL", reserve: 1 } },
  accounts: {
    keys: {},
    boundary: {
      type: "PostgreSQL",
      postgresql: {
        secretRef,
        adminSecretRef: secretRef,
        manage: true,
        tables: [{ name: "accounts", keyColumn: "id" }],
      },
    },
  },
};

const keyOf = (name: string) => (name === "accounts" ? { key: "1" } : {});

export const startController = async (login: DatabaseLogin) => {
  await tryQuery(login, "create table orders (id int)");
  await tryQuery(login, "create table accounts (id int)");
  await withLogin(login, clock, (database) => migrate(database));
  const api = makeMemApi({ clock, random });
  api.reviews.login("worker", { username: "worker", uid: "worker" });
  api.reviews.allow("worker", "acquire", "*");
  const kube = makeKubeClient(api.transport({ name: "test" }));
  const resources = makeDevResources({ client: kube, clock, leaseSeconds: 15, database: login });
  for (const name of ["kube-system", systemNamespace]) await resources.ensureNamespace(name);
  const applyAll = async (annotations: Record<string, string> = {}) => {
    for (const [name, spec] of Object.entries(specs))
      await resources.apply({
        kind: "FencedResource",
        metadata: { namespace: "shop", name, annotations },
        spec,
      });
  };
  await applyAll();
  const toFiles = ({ cert, key }: { cert: string; key: string }) => ({
    certFile: writeFile(cert),
    keyFile: writeFile(key),
  });
  const certificate = toFiles(coordinatorCertificate());
  const loopback = { host: "127.0.0.1", port: 0 };
  const database = { urlFile: writeFile(login.url), ...(login.certificate && toFiles(login.certificate)) };
  const serving = await serve(
    controllerConfig.parse({ listen: loopback, ops: loopback, certificate, database, logLevel: "error" }),
    {
      clock,
      random,
      process: { on: () => {}, exit: () => {} },
      hostname: "controller",
      connect: () => ({ ...api.transport({ name: "controller" }), close: async () => api.stop() }),
      local: { extend: () => {}, settled: async () => {}, drivers: {} },
    },
  );
  const client = connect({
    server: `https://127.0.0.1:${serving.port}`,
    caFile: certificate.certFile,
    tokenFile: writeFile("worker"),
  });
  const grant = async (name: string): Promise<bigint> => {
    await using holding = await acquire(client, `shop/${name}`, {
      waitMs: eventually.timeout,
      ...keyOf(name),
    });
    return holding.token;
  };
  const caller = makeCaller({
    server: `https://127.0.0.1:${serving.port}`,
    caFile: certificate.certFile,
    bearer: "worker",
  });
  return {
    applyAll,
    /** Sends one acquire request, without retries. */
    request: (name: string, attempt: string) => caller.acquire(`shop/${name}`, { attempt, ...keyOf(name) }),
    /** Starts a gateway with a database URL of its own. Its upstream refuses connections. */
    async startGateway(url: string) {
      const gateway = await serveGateway(
        gatewayConfig.parse({
          listen: loopback,
          ops: loopback,
          certificate,
          database: { urlFile: writeFile(url) },
          allowedUpstreams: [specs.payments.boundary.gateway.upstream],
          logLevel: "error",
        }),
        {
          clock,
          random,
          process: { on: () => {}, exit: () => {} },
          transport: { ...api.transport({ name: "gateway" }), close: async () => {} },
        },
      );
      const sender = makeCaller({
        server: `https://127.0.0.1:${gateway.port}`,
        caFile: certificate.certFile,
        bearer: "provider",
      });
      return {
        async send(token: bigint | undefined) {
          const headers = {
            "fenceline-authorization": "Bearer worker",
            "fencing-token": `${token}`,
            "idempotency-key": `order-${random.float()}`,
          };
          return (await sender.post(`${pathOf("shop/payments")}/proxy/charges`, {}, { headers })).body[
            "code"
          ];
        },
        async [Symbol.asyncDispose]() {
          await sender.close();
          await gateway.stop();
        },
      };
    },
    grantAll: () => Promise.all(Object.keys(specs).map(grant)),
    readStatus: async (name = "orders") =>
      JSON.stringify(await kube.get(fencedResourceKind, { namespace: "shop", name })),
    async [Symbol.asyncDispose]() {
      client.close();
      await caller.close();
      await serving.stop();
    },
  };
};

/** Like a DNS name: changing `target.port` affects new connections only. */
export const startEndpoint = async ({ port }: { port: number }) => {
  const target = { host: "127.0.0.1", port };
  const proxy = await startTcpProxy({ target });
  return { ...proxy, target, url: `postgres://postgres@127.0.0.1:${proxy.port}/postgres?sslmode=disable` };
};

export const startStandby = async (primary: PostgresServer): Promise<PostgresServer> => {
  const standby = await primary.backup(true);
  await standby.start();
  return standby;
};
