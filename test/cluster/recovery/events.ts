/** The columns of the recovery table. Each event follows its procedure in docs/operations/backup-restore.md. */
import { expect } from "vitest";
import { backupAnnotation } from "../../../src/api/crds/backup.ts";
import { confirmDelete, sequenceName } from "../../../src/api/names.ts";
import { makeKubeClient } from "../../../src/kube/client.ts";
import { fencedSequenceKind } from "../../../src/kube/kinds.ts";
import type { PostgresServer } from "../../harness/postgres-servers/server.ts";
import { bucketEvents } from "./bucket-events.ts";
import type { MovableDatabase } from "./database.ts";
import type { Feature } from "./features.ts";
import { rollbackEvents } from "./rollback-events.ts";
import type { RecoveryEvent, Scene } from "./scenario.ts";
import { namespace, namespaceManifest } from "./site.ts";

const controllerRestart: RecoveryEvent = {
  name: "controller-restart",
  async run({ site: { replicas }, runOldWorkers, sendRequests }) {
    await runOldWorkers();
    await replicas.kill();
    await sendRequests();
    await replicas.start();
  },
};

const controlPlaneRestart: RecoveryEvent = {
  name: "control-plane-restart",
  async run({ site: { cluster }, runOldWorkers, sendRequests }) {
    await runOldWorkers();
    await cluster.apiserver.kill();
    await cluster.etcd.kill();
    await sendRequests();
    await cluster.heal();
  },
};

/** Crashes the database. Callers reach the result of `restore` before the leader can repair anything. */
const crashDatabase = async (
  { site, runOldWorkers, sendRequests }: Scene,
  database: MovableDatabase,
  restore: () => Promise<void>,
): Promise<void> => {
  await site.replicas.findLeader();
  await runOldWorkers();
  await database.server.stop("immediate");
  await sendRequests();
  await site.replicas.withLeaderPaused(async () => {
    await restore();
    await sendRequests();
  });
};

const startInstead = async (database: MovableDatabase, server: PostgresServer): Promise<void> => {
  await server.start();
  await database.replaceWith(server);
};

const databaseProcedures: Record<string, (scene: Scene, database: MovableDatabase) => Promise<void>> = {
  restart: (scene, database) => crashDatabase(scene, database, () => database.server.start()),

  /** The standby has received nothing since its base backup, and gets the address while it is still read-only. */
  async failover(scene, database) {
    const standby = await database.server.backup(true);
    await crashDatabase(scene, database, async () => {
      await startInstead(database, standby);
      await scene.sendRequests();
      await standby.promote();
    });
  },

  /** The former primary keeps accepting writes on the connections that are open. */
  async promotion({ runOldWorkers, sendRequests }, database) {
    const standby = await database.server.backup(true);
    await standby.start();
    await standby.promote();
    await runOldWorkers();
    database.moveAddress(standby);
    await sendRequests();
  },

  async snapshot(scene, database) {
    await database.server.stop();
    const snapshot = await database.server.copy();
    await database.server.start();
    await crashDatabase(scene, database, () => startInstead(database, snapshot));
  },

  async dump(scene, database) {
    const loaded = await database.load(await database.dump());
    await crashDatabase(scene, database, () => database.replaceWith(loaded));
    expect(await database.installGuard()).toMatchObject({ code: 0 });
  },

  /** The server keeps running. */
  async "in-place"({ runOldWorkers, sendRequests }, database) {
    const load = await database.dumpInPlace();
    await runOldWorkers();
    await database.withLoginsBlocked(["worker", "app", "issuer"], async () => {
      await load();
      await sendRequests();
    });
    await sendRequests();
  },
};

const whyNotIn = {
  // Even with store Status, a resource has a standby sequence there.
  central: () => undefined,
  guarded: ({ boundary }: Feature) =>
    boundary === "PostgreSQL" ? undefined : "the resource keeps nothing in this database",
};

const storedIn: Record<"central" | "guarded", Feature["boundary"][]> = {
  central: ["PostgreSQL in the central database"],
  guarded: ["PostgreSQL"],
};

const databaseEvents = (["central", "guarded"] as const).flatMap((which) =>
  Object.entries(databaseProcedures).map(
    ([procedure, run]): RecoveryEvent => ({
      name: `${which}-${procedure}`,
      whyNot: whyNotIn[which],
      reserve: 1,
      restoresData: ({ boundary }) => procedure !== "restart" && storedIn[which].includes(boundary),
      run: (scene) => run(scene, scene.site.databases[which]),
    }),
  ),
);

/** These have no high-water mark outside the cluster. */
const isOnlyInCluster = ({ boundary }: Feature): boolean =>
  boundary === "no boundary" || boundary === "Kubernetes";

/** Fenceline is stopped, so it cannot detect the restore. */
const etcdRestore: RecoveryEvent = {
  name: "etcd-restore",
  stopsWorkers: isOnlyInCluster,
  restoresData: ({ boundary }) => boundary === "Kubernetes",
  async run({ site: { cluster, replicas }, cells, runOldWorkers, sendRequests }) {
    const snapshot = await cluster.etcd.snapshot();
    await runOldWorkers();
    await replicas.kill();
    await sendRequests();
    await cluster.etcd.restore(snapshot);
    const names = cells.filter(({ feature }) => isOnlyInCluster(feature)).map(({ name }) => `fr/${name}`);
    const floor = JSON.stringify({ spec: { tokens: { floor: "5000000" } } });
    await cluster.kubectl(["patch", ...names, "-n", namespace, "--type=merge", "-p", floor]);
    await replicas.start();
    await sendRequests();
  },
};

const deleteNamespace = ({ site }: Scene) =>
  site.cluster.kubectl(["delete", "namespace", namespace, "--timeout=120s"]);

/** The chart has a Role in the namespace. */
const createNamespace = async ({ site }: Scene): Promise<void> => {
  await site.cluster.apply(namespaceManifest);
  await site.installChart();
};

interface ExportedObject {
  kind: string;
  metadata: { name: string; labels?: object; annotations?: object };
}

/** Exports the objects as a backup tool does: without their identity and status. */
const exportObjects = async ({ site, cells }: Scene): Promise<object[]> => {
  await Promise.all(
    cells.map((cell) =>
      cell.retry(async () => {
        for (const { metadata } of [
          await cell.readResource(),
          ...(cell.feature.task ? [await cell.readTask()] : []),
        ])
          expect(metadata.annotations).toHaveProperty([backupAnnotation]);
      }),
    ),
  );
  const kinds = "secrets,configmaps,roles,rolebindings,fencedresources,fencedtasks";
  const text = await site.cluster.kubectl(["get", kinds, "-n", namespace, "-o", "json"]);
  return (JSON.parse(text) as { items: ExportedObject[] }).items
    .filter(({ metadata }) => !["kube-root-ca.crt", "fenceline-objects"].includes(metadata.name))
    .map(({ metadata: { name, labels, annotations }, ...rest }) => ({
      ...rest,
      metadata: { namespace, name, labels, annotations },
      status: undefined,
    }));
};

/** The FencedSequences are lost too, as in a new cluster. */
const objectRestore: RecoveryEvent = {
  name: "object-restore",
  stopsWorkers: isOnlyInCluster,
  restoresData: ({ boundary }) => boundary === "Kubernetes",
  async run(scene) {
    const { site, cells } = scene;
    const items = await exportObjects(scene);
    await scene.runOldWorkers();
    await deleteNamespace(scene);
    const client = makeKubeClient(site.transport);
    for (const { resource } of cells) {
      const ref = { name: sequenceName(resource) };
      await client.patch(fencedSequenceKind, ref, {
        metadata: { annotations: { [confirmDelete]: resource } },
      });
      expect(await client.remove(fencedSequenceKind, ref, {})).toMatchObject({ outcome: "ok" });
    }
    await scene.sendRequests();
    await createNamespace(scene);
    await site.cluster.kubectl(["create", "-f", "-"], {
      input: JSON.stringify({ apiVersion: "v1", kind: "List", items }),
    });
    await Promise.all(
      cells
        .filter(({ feature }) => feature.task)
        .map(async (cell) => {
          await cell.retry(async () =>
            expect((await cell.readTask()).status).toMatchObject({
              state: "NeedsReconciliation",
              reason: "Restored",
            }),
          );
          const decision = await cell.postTask("decide", { action: "retry", reason: "unfinished" });
          expect(decision).toMatchObject({ status: 200 });
        }),
    );
  },
};

const namespaceRecreation: RecoveryEvent = {
  name: "namespace-recreation",
  losesData: ({ boundary }) => boundary === "Kubernetes",
  async run(scene) {
    await scene.runOldWorkers();
    await deleteNamespace(scene);
    await scene.sendRequests();
    await createNamespace(scene);
    await scene.applyManifests();
  },
};

export const events: readonly RecoveryEvent[] = [
  controllerRestart,
  controlPlaneRestart,
  ...databaseEvents,
  etcdRestore,
  objectRestore,
  namespaceRecreation,
  ...bucketEvents,
  ...rollbackEvents,
];
