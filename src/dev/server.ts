/**
 * The development server: the production coordinator and controller with an in-memory API server, in one process on
 * 127.0.0.1.
 */
import path from "node:path";
import { stringify } from "yaml";
import type { FencedResource } from "../api/crds/fenced-resource.ts";
import type { CustomProfiles } from "../api/crds/gateway-profile/profile.ts";
import { controllerConfig } from "../api/config/controller.ts";
import { leaderLease, systemNamespace } from "../api/names.ts";
import { openRequest, taskPath } from "../api/http/tasks.ts";
import { wallTime } from "../core/time.ts";
import { makeKubeClient } from "../kube/client.ts";
import { clusterIdentity } from "../kube/cluster-identity.ts";
import { fencedResourceKind, secretKind } from "../kube/kinds.ts";
import { keyOf, type ResourceName } from "../kube/leases.ts";
import type { KubeClient } from "../kube/types.ts";
import { DatabaseError } from "../postgres/errors.ts";
import type { Clock, Random } from "../runtime/clock.ts";
import { devFile, type DevServer } from "../holder/dev-discovery.ts";
import type { ProcessLike } from "../runtime/lifecycle.ts";
import { formatMicroTime } from "../runtime/microtime.ts";
import { serve, type Serving } from "../server/serve.ts";
import { addKubeRoutes } from "./api-server.ts";
import { listDatabaseUses, makeCleanup } from "./cleanup.ts";
import { writeConnectionFiles } from "./connection-files.ts";
import { type DevDatabase, renderLoginFiles, renderLoginSecret } from "./database.ts";
import { openDevEffects } from "./effects.ts";
import { addFaults, type Faults } from "./faults.ts";
import { openJournal } from "./journal.ts";
import { serveDevLocks } from "./locks.ts";
import type { Commit } from "./memapi/history.ts";
import { makeMemApi } from "./memapi/memapi.ts";
import type { Manifest } from "./manifests.ts";
import { makeDevResources } from "./resources.ts";
import { withOwnershipTransfer } from "./roles.ts";
import { addDevRoutes } from "./routes.ts";
import { makeScratch, type Scratch } from "./scratch.ts";
import { readWorkerRole } from "./transactions.ts";

export interface DevServerOptions {
  /** Directory for the connection files. */
  folder: string;
  /** 0 selects a free port. */
  port: number;
  /** Lease duration of resources created on first use. */
  leaseSeconds: number;
  /** Namespace of an undeclared resource that a lock request names without one. */
  namespace?: string | undefined;
  /** Key column of keyed resources created on first use. */
  keyColumn?: string | undefined;
  /** Gives resources created on first use fenced transactions instead of a guarded table. Requires `database`. */
  transactions?: boolean | undefined;
  /** Directory in which state persists across runs. */
  keep?: string | undefined;
  /** Guarded wherever the manifests supply no Secret. */
  database?: DevDatabase | undefined;
  /** Applied before the server starts. */
  manifests?: readonly Manifest[];
  profiles?: CustomProfiles;
  clock: Clock;
  random: Random;
  process: ProcessLike & { readonly pid: number };
  /** Called for each recorded event. */
  onEvent?: (event: DevEvent) => void;
  /** Called if a database cannot be left as it was found. */
  onWarning?: (text: string) => void;
}

/** An event of the controller, as `kubectl get events` would show it. */
export interface DevEvent {
  type: "Normal" | "Warning";
  reason: string;
  resource: string;
  note: string;
}

export interface Dev {
  found: DevServer;
  /** The value of `FENCELINE_LOCKS_URL`. */
  locksUrl: string;
  faults: Faults;
  scratch: Scratch;
  client: KubeClient;
  /** The resources that existed at startup. */
  resources: readonly FencedResource[];
  /** The `namespace/name` of each Gateway resource. */
  services: readonly string[];
  /** The `namespace/name` of each declared resource whose boundary `dev write` cannot write to. */
  external: readonly string[];
  onStop: Serving["onStop"];
  /** Stops the server and removes its files, except those in `keep`. */
  stop(): Promise<void>;
}

const user = "developer";
const certificateSecret = "fenceline-tls";
const databaseSecret = "fenceline-database";
const verbs = ["acquire", "create-task", "get", "force", "reconcile"];

/** Event TTL, matching the API server's default. */
const eventTtlMs = 3_600_000;
const toDevEvent = ({ resource, before, now }: Commit): DevEvent | undefined => {
  if (resource !== "events.events.k8s.io/v1" || before !== undefined || now === undefined) return undefined;
  const { type, reason, note, regarding } = now as unknown as Record<"type" | "reason" | "note", string> & {
    regarding: { kind: string; namespace: string; name: string };
  };
  if (regarding.kind !== "FencedResource" && regarding.kind !== "FencedTask") return undefined;
  return {
    type: type === "Warning" ? "Warning" : "Normal",
    reason,
    note,
    resource: `${regarding.namespace}/${regarding.name}`,
  };
};

/** Deletes expired events. */
const deleteExpiredEvents = async (api: ReturnType<typeof makeMemApi>, clock: Clock): Promise<void> => {
  const transport = api.transport({ name: "events" });
  const collection = "/apis/events.k8s.io/v1/events";
  const counted = { verb: "", resource: "" };
  const oldest = formatMicroTime(wallTime(clock.wall() - BigInt(eventTtlMs) * 1000n));
  const { body } = await transport.request({ method: "GET", path: collection, ...counted });
  const { items } = JSON.parse(body) as {
    items: { metadata: { name: string; namespace: string; creationTimestamp: string } }[];
  };
  for (const { metadata } of items) {
    if (metadata.creationTimestamp >= oldest) continue;
    const path = `/apis/events.k8s.io/v1/namespaces/${metadata.namespace}/events/${metadata.name}`;
    await transport.request({ method: "DELETE", path, ...counted });
  }
};

const renderKubeconfig = (server: string, ca: string, token: string): string =>
  stringify({
    apiVersion: "v1",
    kind: "Config",
    clusters: [
      {
        name: "fenceline-dev",
        cluster: { server, "certificate-authority-data": Buffer.from(ca).toString("base64") },
      },
    ],
    users: [{ name: user, user: { token } }],
    contexts: [{ name: "fenceline-dev", context: { cluster: "fenceline-dev", user } }],
    "current-context": "fenceline-dev",
  });

/** Resolves when the server is ready. Throws if startup fails. */
export const runServer = async (options: DevServerOptions): Promise<Dev> => {
  const { folder, port, leaseSeconds, clock, random, onEvent } = options;
  const journal = options.keep === undefined ? undefined : openJournal(options.keep);
  const api = makeMemApi({
    clock,
    random,
    recordRequests: false,
    onCommit(commit) {
      journal?.add(commit);
      const event = toDevEvent(commit);
      if (event !== undefined) onEvent?.(event);
    },
  });
  if (journal?.past !== undefined) {
    // The previous leader has exited, so do not wait for its Lease to expire.
    const leases = journal.past.tables.get("leases.coordination.k8s.io/v1") as
      | Map<string, unknown>
      | undefined;
    leases?.delete(`${systemNamespace}/${leaderLease}`);
    api.restore(journal.past);
  }
  const token = random.uuid();
  api.reviews.login(token, { username: user, uid: user });
  for (const verb of verbs) api.reviews.allow(user, verb, "*");

  const client = makeKubeClient(api.transport({ name: user }));
  const own = options.database;
  const database = own?.login;
  const resources = makeDevResources({
    client,
    clock,
    leaseSeconds,
    database,
    embedded: own?.embedded && own,
    transactionRole: own && options.transactions ? await readWorkerRole(own, clock) : undefined,
    keyColumn: options.keyColumn,
    // Another database may be behind a pooler that rejects connection options.
    connectionTokens: own?.embedded === true,
    profiles: options.profiles ?? {},
    warn: options.onWarning,
  });
  for (const name of ["kube-system", systemNamespace, "default"]) await resources.ensureNamespace(name);

  await resources.resume();

  // Apply Secrets before the resources that reference them.
  const inOrder = (options.manifests ?? []).toSorted((a, b) => b.kind.localeCompare(a.kind));
  for (const manifest of inOrder) await resources.apply(manifest);

  const { items } = await client.list(fencedResourceKind, {});
  const services = new Map(
    items.flatMap(({ metadata, spec: { boundary } }) =>
      boundary.gateway === undefined ? [] : [[keyOf(metadata), boundary.gateway] as const],
    ),
  );
  const uses = await Promise.all(
    items.map(({ metadata, spec }) => listDatabaseUses(client, metadata.namespace, spec.boundary)),
  );
  const databases = [...new Set([own, ...uses.flat()].flatMap((use) => use?.where ?? []))];
  const cleanup = makeCleanup({
    client,
    clock,
    issuer: await clusterIdentity(client),
    exempt: (where) => options.keep !== undefined || (own?.embedded === true && where === own.where),
    warn: (text) => options.onWarning?.(text),
  });
  // Not an AsyncDisposableStack: the test kit also runs on Node 22, which has none.
  await using startup = {
    complete: false,
    async [Symbol.asyncDispose]() {
      if (!this.complete) await cleanup.restoreAll();
    },
  };
  if (own !== undefined) await cleanup.record([{ ...own, installs: true }]);
  await cleanup.record(uses.flat()).catch((error: unknown) => {
    // An unreachable database is recorded on first use.
    if (!(error instanceof DatabaseError)) throw error;
  });
  const scratch = makeScratch();
  const effects = await openDevEffects({
    database,
    services,
    profiles: options.profiles ?? {},
    onWarning: options.onWarning,
    token,
    user,
    scratch,
    clock,
    random,
  });
  // Gateway high-water marks are stored in the same database as the ledger.
  const central = database === undefined || services.size === 0 ? undefined : databaseSecret;
  if (database !== undefined && central !== undefined)
    await resources.apply({
      kind: "Secret",
      metadata: { namespace: systemNamespace, name: central },
      stringData: renderLoginSecret(database, "url"),
    });
  const hasBoundary = async (resource: ResourceName): Promise<boolean> => {
    const resourceFound = await client.get(fencedResourceKind, resource);
    return resourceFound.outcome === "absent" || resourceFound.object.spec.boundary.type !== "None";
  };
  let injected: Faults | undefined;
  const serving = await serve(
    controllerConfig.parse({
      listen: { host: "127.0.0.1", port },
      ops: { host: "127.0.0.1", port: 0 },
      certificate: {
        secret: certificateSecret,
        managed: { names: ["127.0.0.1", "localhost", "::1"] },
      },
      ...(central !== undefined && { database: { secret: { name: central } } }),
      s3: { allowedEndpoints: items.flatMap(({ spec }) => spec.boundary.s3?.endpoint ?? []) },
      logLevel: "error",
    }),
    {
      clock,
      random,
      process: options.process,
      hostname: "dev",
      connect: () => ({ ...api.transport({ name: "controller" }), close: async () => api.stop() }),
      local: {
        extend(app) {
          injected = addFaults(app, {
            client,
            clock,
            bearerToken: token,
            onAcquire: (resource) => resources.admit(resource),
          });
          // GET is the first request of `exec --task`, and `open` that of `runTask`.
          app.addHook("preHandler", async ({ method, routeOptions: { url }, params, body }) => {
            const route = taskPath(":namespace", ":name");
            const task = params as ResourceName;
            if (method === "GET" && url === route) await resources.ensureTask(task);
            const spec = url === `${route}/open` ? openRequest.safeParse(body).data : undefined;
            if (spec !== undefined)
              await resources.ensure({ namespace: task.namespace, name: spec.resource, key: spec.key });
          });
          addDevRoutes(app, { token, injected, scratch, hasBoundary });
          addKubeRoutes(app, api.transport({ name: "command line" }));
          effects.extend(app);
        },
        settled: () => effects.settled(),
        drivers: {
          PostgreSQL: (real) =>
            scratch.inPlaceOf(
              cleanup.wrap(own?.embedded ? withOwnershipTransfer(real, own.login, clock) : real),
            ),
          Gateway: (real) => (central === undefined ? { driver: effects.boundary } : real),
        },
      },
    },
  );
  if (injected === undefined) throw new Error("the API was not extended");

  const secret = await client.get(secretKind, { namespace: systemNamespace, name: certificateSecret });
  const bundle = secret.outcome === "found" ? secret.object.data?.["ca.crt"] : undefined;
  const ca = Buffer.from(bundle ?? "", "base64").toString();
  const server = `https://127.0.0.1:${serving.port}`;
  const declared = items.map(({ metadata }) => keyOf(metadata));
  const namespace = options.namespace ?? "default";
  const locks = await serveDevLocks({ server, ca, bearer: token, declared, namespace, clock, random });
  serving.onStop("locks", 1_000, () => locks.close());
  const locksUrlFile = path.join(folder, "locks-url");
  const found: DevServer = {
    pid: options.process.pid,
    server,
    caFile: path.join(folder, "ca.crt"),
    tokenFile: path.join(folder, "token"),
    kubeconfig: path.join(folder, "kubeconfig"),
    locksUrlFile,
    ...(options.database !== undefined && { databaseUrlFile: path.join(folder, "database-url") }),
    ...(own?.embedded && { adminDatabaseUrlFile: path.join(folder, "database-admin-url") }),
    ...(own?.web && { webDatabaseUrlFile: path.join(folder, "database-web-url") }),
    ...(databases.length > 0 && { databases }),
  };
  const logins = [
    [own?.worker, found.databaseUrlFile],
    [own?.login, found.adminDatabaseUrlFile],
    [own?.web, found.webDatabaseUrlFile],
  ] as const;
  const files: [string, string][] = [
    [found.caFile, ca],
    [found.tokenFile, token],
    [locksUrlFile, locks.url],
    [found.kubeconfig, renderKubeconfig(found.server, ca, token)],
    ...logins.flatMap(([login, file]) => (login && file ? renderLoginFiles(login, file) : [])),
    // Written last: its presence signals that the other files exist.
    [devFile(folder), `${JSON.stringify(found, undefined, 2)}\n`],
  ];
  serving.onStop("effects", 1_000, () => effects.close());
  let removeFiles: () => void;
  try {
    removeFiles = writeConnectionFiles(folder, files);
  } catch (error) {
    await serving.stop();
    throw error;
  }

  const ending = new AbortController();
  void (async () => {
    while (!ending.signal.aborted) {
      await deleteExpiredEvents(api, clock);
      await clock.sleep(eventTtlMs / 6, ending.signal).catch(() => {});
    }
  })();
  startup.complete = true;
  serving.onStop("databases", 60_000, () => cleanup.restoreAll());
  serving.onStop("files", 1_000, () => {
    ending.abort();
    removeFiles();
  });
  return {
    found,
    locksUrl: locks.url,
    faults: injected,
    scratch,
    client,
    resources: items,
    services: [...services.keys()],
    external: items
      .filter(({ spec: { boundary } }) => boundary.type !== "None" && boundary.postgresql === undefined)
      .map(({ metadata }) => keyOf(metadata)),
    onStop: serving.onStop,
    stop: () => serving.stop(),
  };
};
