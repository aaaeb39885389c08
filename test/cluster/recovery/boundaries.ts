/** Each boundary as a worker uses it. Writes only add entries, so a stale write cannot be hidden by a later one. */
import { mkdtemp, readdir } from "node:fs/promises";
import path from "node:path";
import { metadataKind } from "../../../src/boundary/kubernetes/objects.ts";
import { fetchPublished } from "../../../src/client/s3.ts";
import { formatTokenEntry } from "../../../src/core/connection-tokens.ts";
import type { Guarantee } from "../../../src/core/resource.ts";
import type { Token } from "../../../src/core/token.ts";
import { bucket, connectAs, credentialsOf } from "../../harness/seaweedfs/server.ts";
import { type Held, pathOf } from "../../support/fenceline/caller.ts";
import { carrying } from "../../support/postgres/policy.ts";
import { stateOf } from "../../support/postgres/world.ts";
import { configMapRef, withToken } from "../objects/support.ts";
import type { Feature } from "./features.ts";
import { namespace, type Site } from "./site.ts";

export const accepted = "accepted";

export interface TestBoundary {
  /** `spec.boundary`. */
  spec: object;
  guarantee: Guarantee;
  /** Other objects that belong to the resource's manifest. */
  manifests?: object[];
  install?(): Promise<unknown>;
  /** Returns {@link accepted} or the error. */
  write(held: Held, entry: string): Promise<string>;
  /** The stored entries. */
  read(): Promise<string[]>;
}

type BoundaryFactory = (site: Site, name: string, feature: Feature) => TestBoundary;

/** Nothing checks the token, so the worker checks its lease before each write, as Advisory resources must. */
const none: BoundaryFactory = ({ replicas }, name) => {
  const entries: string[] = [];
  return {
    spec: { type: "None" },
    guarantee: "Advisory",
    async write(held, entry) {
      const { status, body } = await replicas.coordinator.renew(`${namespace}/${name}`, held);
      if (status !== 200) return String(body["code"]);
      entries.push(entry);
      return accepted;
    },
    read: async () => entries,
  };
};

const postgres =
  (which: keyof Site["databases"]): BoundaryFactory =>
  ({ databases }, name, { keyed, connectionTokens, transactions }) => {
    const database = databases[which];
    const resource = `${namespace}/${name}`;
    const table = name.replaceAll("-", "_");
    const administer = (text: string) => database.connect("postgres", (client) => client.query(text));
    const guard = keyed
      ? `select fenceline.guard_keys('${table}', '${resource}', 'id')`
      : `select fenceline.guard('${table}', '${resource}')`;
    const policy = `select fenceline.configure_policy('${resource}', connection_tokens => true); ${guard}`;
    const { role, fields, setup } = transactions
      ? {
          role: "app",
          fields: { transactionRoles: ["app"] },
          setup: `alter table ${table} owner to app; select fenceline.configure_transactions('${resource}', '{app}')`,
        }
      : {
          role: "worker",
          fields: {
            tables: [{ name: table, ...(keyed && { keyColumn: "id" }) }],
            ...(connectionTokens && { connectionTokens }),
          },
          setup: `alter table ${table} owner to owner; grant insert on ${table} to worker;
            ${guard}; ${connectionTokens ? policy : ""}`,
        };
    return {
      spec: { type: "PostgreSQL", postgresql: { secretRef: { name: which }, ...fields } },
      guarantee: transactions ? "Transactional" : "Fenced",
      install: () => administer(`create table ${table} (id text, entry text); ${setup}`),
      async write({ token, key }, entry) {
        const enter =
          key === undefined
            ? `select fenceline.enter('${resource}', ${token});`
            : `select fenceline.enter_key('${resource}', '${key}', ${token});`;
        const text = `${connectionTokens ? "" : enter} insert into ${table} values ('${key ?? ""}', '${entry}')`;
        const options = carrying(formatTokenEntry({ resource, key, token: BigInt(token) as Token }));
        const state = await stateOf(
          database.connect(role, (client) => client.query(text), connectionTokens ? options : {}),
        );
        return state === "00000" ? accepted : state;
      },
      read: async () => (await administer(`select entry from ${table}`)).rows.map(({ entry }) => entry),
    };
  };

const gateway: BoundaryFactory = ({ replicas, upstream }, name) => ({
  spec: { type: "Gateway", gateway: { upstream: upstream.url } },
  guarantee: "Idempotent",
  async write({ token, key }, entry) {
    const { status, code } = await replicas.gateway.ask(
      "POST",
      `${pathOf(`${namespace}/${name}`)}/proxy/${name}`,
      {
        headers: { "fencing-token": token, "fenceline-key": key ?? "", "idempotency-key": entry },
        body: entry,
      },
    );
    return status === 201 ? accepted : (code ?? String(status));
  },
  read: async () => upstream.arrived.filter(({ url }) => url === `/${name}`).map(({ body }) => body),
});

const s3: BoundaryFactory = ({ cluster, replicas, s3Endpoint: endpoint }, name) => {
  const url = pathOf(`${namespace}/${name}`);
  /** An event can move the prefix. */
  const locate = async (): Promise<string> => {
    const { status, body } = await replicas.coordinator.get(`${url}/s3`);
    if (status !== 200) throw new Error(`cannot locate the bucket: ${JSON.stringify(body)}`);
    return String(body["prefix"]);
  };
  return {
    spec: {
      type: "S3",
      s3: {
        endpoint,
        bucket,
        prefix: name,
        secretRef: { name: "s3-fenceline" },
        workerSecretRef: { name: "s3-worker" },
      },
    },
    guarantee: "Fenced",
    async write({ token }, entry) {
      const upload = crypto.randomUUID();
      const prefix = await locate();
      const worker = connectAs(endpoint, "worker");
      await worker
        .putObject({ Bucket: bucket, Key: `${prefix}/data/${token}/${upload}/${entry}`, Body: entry })
        .finally(() => worker.destroy());
      const { status, body } = await replicas.coordinator.post(`${url}/publish`, {
        token,
        upload,
        merge: true,
      });
      return status === 200 ? accepted : String(body["code"]);
    },
    async read() {
      const directory = await mkdtemp(path.join(cluster.folder, "fetched-"));
      const s3 = { endpoint, region: "us-east-1", credentials: credentialsOf("worker") };
      await fetchPublished(`s3://${bucket}/${await locate()}`, directory, { s3 });
      return readdir(path.join(directory, "current"));
    },
  };
};

const kubernetes: BoundaryFactory = ({ cluster, transport }, name) => ({
  spec: { type: "Kubernetes", kubernetes: { objects: [configMapRef(name)] } },
  guarantee: "Fenced",
  manifests: [{ apiVersion: "v1", kind: "ConfigMap", metadata: { namespace, name } }],
  async write({ token }, entry) {
    const result = await withToken(transport, `${namespace}/${name}`, BigInt(token)).patch(
      metadataKind("v1", "configmaps"),
      { namespace, name },
      { data: { [entry]: "" } },
    );
    return result.outcome === "ok" ? accepted : result.message;
  },
  async read() {
    const text = await cluster.get(`/api/v1/namespaces/${namespace}/configmaps/${name}`);
    return Object.keys((JSON.parse(text) as { data?: object }).data ?? {});
  },
});

export const boundaries: Record<Feature["boundary"], BoundaryFactory> = {
  "no boundary": none,
  PostgreSQL: postgres("guarded"),
  "PostgreSQL in the central database": postgres("central"),
  Gateway: gateway,
  S3: s3,
  Kubernetes: kubernetes,
};
