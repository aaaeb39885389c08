/**
 * A shop is a FencedResource with a guarded table in a PostgreSQL server outside the cluster, plus Jobs that write to
 * it. Tests check the rows that the database accepted.
 */
import path from "node:path";
import type { Client } from "pg";
import { rolldown } from "rolldown";
import type { FencedTaskStatus } from "../../../src/api/crds/fenced-task.ts";
import { releaseVersion } from "../../../src/api/release.ts";
import { taskLabel } from "../../../src/api/names.ts";
import { sandboxAddress } from "../../harness/local-cluster/node.ts";
import type { NodesLab } from "../../harness/local-cluster/nodes.ts";
import type { PodHandle } from "../../harness/local-cluster/pod.ts";
import { until } from "../../harness/local-cluster/process.ts";
import { repository } from "../../harness/local-cluster/image.ts";
import { type PostgresServer, startServer } from "../../harness/postgres-servers/server.ts";
import { type FencedDatabase, fencedDatabase } from "../postgres/world.ts";
import type { Lab as PostgresLab } from "../../harness/postgres-servers/lab.ts";

const timeoutMs = 90_000;

/** Starts a PostgreSQL server that pods can reach. */
export const startReachable = (lab: PostgresLab): Promise<PostgresServer> =>
  startServer(lab, {
    settings: { listen_addresses: "*" },
    access: ["host all all 10.244.0.0/16 trust", "host all all 172.30.0.0/24 trust"],
  });

interface Row {
  token: string;
  pod: string;
  step: number;
}

/** Consecutive rows written by one Job under one token. */
export interface Turn {
  job: string;
  token: string;
  rows: number;
}

export interface JobOptions {
  /** Makes the Job an attempt of this task. `steps` is then the task's total, and the Job runs the remaining ones. */
  task?: string;
  /** Number of rows to write, 200 ms apart, before exiting. Unlimited by default. */
  steps?: number;
  /** An undefined value removes a default. */
  annotations?: Record<string, string | undefined>;
  /** Overrides for the pod spec. */
  spec?: object;
  /** Overrides for the worker container. */
  container?: object;
  job?: object;
  /** Additional environment variables for the worker. */
  env?: Record<string, string>;
  labels?: Record<string, string>;
}

interface PodStatus {
  metadata: { name: string; uid: string; deletionTimestamp?: string };
  spec: { nodeName?: string };
  status: {
    phase: string;
    initContainerStatuses?: ContainerStatus[];
    containerStatuses?: ContainerStatus[];
  };
}
interface ContainerStatus {
  name: string;
  restartCount: number;
  started?: boolean;
  state: { running?: object; terminated?: { exitCode: number; reason: string } };
}

const injected = { "fenceline.dev/inject": "true" };

/** Bundles a script with its database driver, because the image has no node_modules. */
export const bundleScript = async (name: string): Promise<string[]> => {
  const bundle = await rolldown({
    input: path.join(import.meta.dirname, name),
    platform: "node",
    external: [/^\/app\//, "pg-native"],
  });
  const { output } = await bundle.generate({ minify: true });
  return ["node", "--inspect-port=9230", "--input-type=module", "--eval", output[0].code];
};
const worker = await bundleScript("worker.mjs");
const attempt = await bundleScript("attempt.mjs");

export class Shop {
  readonly lab: NodesLab;
  readonly namespace: string;
  readonly db: FencedDatabase;
  /** Name of both the FencedResource and its table. */
  readonly name: string;
  /** Database administrator connection. */
  readonly #client: Client;

  constructor(lab: NodesLab, namespace: string, db: FencedDatabase, name: string, client: Client) {
    this.lab = lab;
    this.namespace = namespace;
    this.db = db;
    this.name = name;
    this.#client = client;
  }

  get resource(): string {
    return `${this.namespace}/${this.name}`;
  }

  get table(): string {
    return `public.${this.name}`;
  }

  kubectl(...args: string[]): Promise<string> {
    return this.lab.kubectl([...args, "-n", this.namespace]);
  }

  /** Reads a path in this namespace. `group` is `api/v1` or `apis/GROUP/VERSION`. */
  #get(group: string, path: string): Promise<string> {
    return this.lab.get(`/${group}/namespaces/${this.namespace}/${path}`);
  }

  /** Starts a Job that reads its token once at startup and writes rows under it. */
  async job(name: string, { job = {}, ...pod }: JobOptions = {}): Promise<void> {
    await this.lab.apply({
      apiVersion: "batch/v1",
      kind: "Job",
      metadata: { name, namespace: this.namespace },
      spec: { backoffLimit: 0, podReplacementPolicy: "Failed", ...job, template: this.#template(pod) },
    });
  }

  /** Starts a FencedTask whose attempts together run `steps` steps. The Job helpers also work on its Jobs. */
  async task(name: string, steps: number, pod: Omit<JobOptions, "job"> = {}): Promise<void> {
    // A delayed COMMIT may arrive after the same step was retried.
    await this.#client.query(`create unique index on ${this.table} (step)`);
    const template = this.#template({ ...pod, task: name, steps });
    await this.lab.apply({
      apiVersion: "fenceline.dev/v1alpha1",
      kind: "FencedTask",
      metadata: { name, namespace: this.namespace },
      spec: { resource: this.name, backoffSeconds: 0, jobTemplate: { spec: { template } } },
    });
  }

  async taskStatus(name: string): Promise<FencedTaskStatus | undefined> {
    const text = await this.#get("apis/fenceline.dev/v1alpha1", `fencedtasks/${name}`);
    return (JSON.parse(text) as { status?: FencedTaskStatus }).status;
  }

  /** Runs the worker as a StatefulSet, whose replacement pods reuse the name. The Job helpers also work on it. */
  async statefulSet(name: string, { spec, ...pod }: Omit<JobOptions, "job"> = {}): Promise<void> {
    const labels = { "job-name": name };
    await this.lab.apply({
      apiVersion: "apps/v1",
      kind: "StatefulSet",
      metadata: { name, namespace: this.namespace },
      spec: {
        serviceName: name,
        selector: { matchLabels: labels },
        template: this.#template({
          ...pod,
          labels: { ...labels, ...injected },
          spec: { restartPolicy: "Always", ...spec },
        }),
      },
    });
  }

  #template({
    task,
    steps,
    annotations = {},
    spec = {},
    container = {},
    env = {},
    labels = injected,
  }: Omit<JobOptions, "job">) {
    const variables = {
      DATABASE: `postgres://worker@${sandboxAddress}:${this.db.server.port}/${this.db.name}`,
      RESOURCE: this.resource,
      TABLE: this.table,
      STEPS: steps === undefined ? "" : String(steps),
      PAUSE_MS: "200",
      ...env,
    };
    return {
      metadata: {
        labels: { ...labels, ...(task !== undefined && { [taskLabel]: task }) },
        annotations: { "fenceline.dev/resources": this.name, ...annotations },
      },
      spec: {
        restartPolicy: "Never",
        terminationGracePeriodSeconds: 2,
        securityContext: { runAsNonRoot: true, runAsUser: 1000 },
        containers: [
          {
            name: "worker",
            image: `${repository}:${releaseVersion}`,
            command: task === undefined ? worker : attempt,
            env: [
              ...Object.entries(variables).map(([name, value]) => ({ name, value })),
              { name: "POD", valueFrom: { fieldRef: { fieldPath: "metadata.name" } } },
            ],
            ...container,
          },
        ],
        ...spec,
      },
    };
  }

  /** The pods of a Job. */
  async pods(job: string): Promise<PodStatus[]> {
    const text = await this.#get("api/v1", `pods?labelSelector=job-name%3D${job}`);
    return (JSON.parse(text) as { items: PodStatus[] }).items;
  }

  /** Waits until the Job's pod is scheduled and returns it. */
  async pod(job: string): Promise<PodStatus> {
    return until(`the pod of ${job} to be on a node`, timeoutMs, async () =>
      (await this.pods(job)).find(({ spec }) => spec.nodeName !== undefined),
    );
  }

  /** Returns a handle for injecting faults into the Job's pod. */
  async handle(job: string): Promise<PodHandle> {
    return this.lab.pod(this.namespace, (await this.pod(job)).metadata.name);
  }

  /** Returns the phase of the Job's pod, or undefined if there is no pod. */
  async phase(job: string): Promise<string | undefined> {
    return (await this.pods(job))[0]?.status.phase;
  }

  /** Returns the status of a container in the Job's pod. */
  async container(job: string, name: string): Promise<ContainerStatus | undefined> {
    const { initContainerStatuses = [], containerStatuses = [] } = (await this.pods(job))[0]?.status ?? {};
    return [...initContainerStatuses, ...containerStatuses].find((each) => each.name === name);
  }

  /** With `key`, returns only the rows that have it in the column `key`. */
  async rows(key?: string): Promise<Row[]> {
    const filter = key === undefined ? "" : `where key = ${this.#client.escapeLiteral(key)}`;
    const { rows } = await this.#client.query(
      `select token::text as token, pod, step from ${this.table} ${filter} order by id`,
    );
    return rows as Row[];
  }

  /** Groups consecutive rows by writer. An accepted stale write would appear as an extra turn. */
  async turns(key?: string): Promise<Turn[]> {
    const turns: Turn[] = [];
    for (const { pod, token } of await this.rows(key)) {
      const job = pod.replace(/-[^-]+$/, "");
      const last = turns.at(-1);
      if (last?.job === job && last.token === token) last.rows += 1;
      else turns.push({ job, token, rows: 1 });
    }
    return turns;
  }

  /** Counts the follow-up steps that a Job ran after its guarded writes. */
  async followed(job: string): Promise<number> {
    const { rows } = await this.#client.query("select from followed where pod like $1", [`${job}-%`]);
    return rows.length;
  }

  /** Returns the log of a container in the Job's pod. */
  async log(job: string, container = "worker"): Promise<string> {
    const { metadata } = await this.pod(job);
    return this.#get("api/v1", `pods/${metadata.name}/log?container=${container}`);
  }

  /** Returns the states that the agent reported to the worker, in order. */
  async states(job: string): Promise<string[]> {
    return [...(await this.log(job)).matchAll(/^state (.*)$/gm)].map(([, state = ""]) => state);
  }

  /** Waits until this Job's pod has written a row; returns its token. */
  async writes(job: string): Promise<string> {
    const { metadata } = await this.pod(job);
    return until(
      `${metadata.name} to write`,
      timeoutMs,
      async () => (await this.rows()).findLast(({ pod }) => pod === metadata.name)?.token,
    );
  }

  async completes(job: string): Promise<void> {
    await this.kubectl("wait", `job/${job}`, "--for=condition=Complete", "--timeout=90s");
  }

  async holder(): Promise<{ pod?: string; token?: string } | undefined> {
    const text = await this.#get("apis/fenceline.dev/v1alpha1", `fencedresources/${this.name}`);
    return (JSON.parse(text) as { status?: { holder?: { pod: string; token: string } } }).status?.holder;
  }

  /** Waits until the holder has renewed this many times. */
  async renews(times: number): Promise<void> {
    const readRenewTime = async () => {
      const text = await this.#get("apis/coordination.k8s.io/v1", `leases/fenceline-${this.name}`);
      return (JSON.parse(text) as { spec: { renewTime: string } }).spec.renewTime;
    };
    for (let count = 0; count < times; count += 1) {
      const before = await readRenewTime();
      await until(
        `${this.resource} to be renewed`,
        timeoutMs,
        async () => (await readRenewTime()) !== before,
      );
    }
  }

  async events(): Promise<string[]> {
    const text = await this.#get("apis/events.k8s.io/v1", "events");
    return (JSON.parse(text) as { items: { reason: string }[] }).items.map(({ reason }) => reason);
  }
}

/** Creates resources with one guarded table each in a shared database. The default lease tolerates a busy machine. */
export const openShops = async (
  lab: NodesLab,
  server: PostgresServer,
  count: number,
  lease: object = {},
): Promise<Shop[]> => {
  const [namespace, db] = await Promise.all([lab.namespace("shop"), fencedDatabase(server)]);
  const shops = await Promise.all(
    Array.from(
      { length: count },
      async (_, index) => new Shop(lab, namespace, db, `orders${index + 1}`, await db.as("postgres")),
    ),
  );
  await db.admin.query(
    shops
      .map(
        ({ table, resource }) => `
          create table ${table} (id bigint generated always as identity, token bigint, pod text, step int);
          alter table ${table} owner to owner;
          grant select, insert on ${table} to worker;
          select fenceline.guard('${table}', '${resource}');`,
      )
      .join("\n"),
  );
  await db.admin.query("create table followed (pod text, step int); grant insert on followed to worker");
  await declareResources(lab, namespace, db, shops, lease);
  return shops;
};

/** Creates the FencedResources for the guarded tables of `shops`, and waits until they are `Fenced`. */
export const declareResources = async (
  lab: NodesLab,
  namespace: string,
  db: FencedDatabase,
  shops: readonly Shop[],
  lease: object,
  keyColumn?: string,
): Promise<void> => {
  const url = `postgres://issuer@${sandboxAddress}:${db.server.port}/${db.name}?sslmode=disable`;
  const rbac = "rbac.authorization.k8s.io";
  await lab.apply(
    {
      apiVersion: "v1",
      kind: "Secret",
      metadata: { name: "orders-db", namespace },
      stringData: { url },
    },
    {
      apiVersion: `${rbac}/v1`,
      kind: "Role",
      metadata: { name: "fenceline", namespace },
      rules: [
        { apiGroups: ["fenceline.dev"], resources: ["fencedresources"], verbs: ["acquire"] },
        { apiGroups: [""], resources: ["secrets"], resourceNames: ["orders-db"], verbs: ["get"] },
      ],
    },
    {
      apiVersion: `${rbac}/v1`,
      kind: "RoleBinding",
      metadata: { name: "fenceline", namespace },
      roleRef: { apiGroup: rbac, kind: "Role", name: "fenceline" },
      subjects: [
        { kind: "Group", name: `system:serviceaccounts:${namespace}`, apiGroup: rbac },
        { kind: "ServiceAccount", name: "fenceline-controller", namespace: "fenceline-system" },
      ],
    },
    ...shops.map(({ name }) => ({
      apiVersion: "fenceline.dev/v1alpha1",
      kind: "FencedResource",
      metadata: { name, namespace },
      spec: {
        lease: { durationSeconds: 10, renewIntervalSeconds: 2, ...lease },
        ...(keyColumn !== undefined && { keys: {} }),
        boundary: {
          type: "PostgreSQL",
          postgresql: { secretRef: { name: "orders-db" }, tables: [{ name, keyColumn }] },
        },
      },
    })),
  );
  // Fenced means that the controller's probe has verified the guard.
  const fenced = ["--for=condition=Ready", "--for=jsonpath={.status.guarantee}=Fenced"];
  for (const condition of fenced)
    await lab.kubectl(["wait", "fr", "--all", "-n", namespace, condition, "--timeout=90s"]);
};
