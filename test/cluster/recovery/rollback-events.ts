/** Rollbacks to released charts and programs, as in docs/operations/upgrade.md. Each ends with another upgrade. */
import { expect } from "vitest";
import { extractChart, rollBackChart } from "../../support/fenceline/helm.ts";
import { installRelease } from "../../support/fenceline/released.ts";
import type { RecoveryEvent, Scene } from "./scenario.ts";
import type { Site } from "./site.ts";

/** Makes a release the previous revision of the chart, and later rolls back to it while callers wait. */
const planRollback = (
  commit: string,
  { unknownValue, config }: { unknownValue?: string; config?: object } = {},
) => {
  let program = "";
  return {
    prepare: async ({ cluster, installChart }: Site): Promise<void> => {
      const installCharts = async () => {
        await installChart(await extractChart(commit, cluster.folder), unknownValue);
        await installChart();
      };
      [program] = await Promise.all([installRelease(commit, cluster.folder), installCharts()]);
    },
    async rollBack({ site: { cluster, replicas }, runOldWorkers, sendRequests }: Scene): Promise<void> {
      await runOldWorkers();
      await replicas.kill();
      await sendRequests();
      await rollBackChart(cluster);
      await replicas.start(program, config);
      await sendRequests();
    },
  };
};

const upgrade = async ({ replicas, installChart }: Site): Promise<void> => {
  await replicas.kill();
  await installChart();
  await replicas.start();
};

const toEarlier = planRollback("158f451", { unknownValue: "guardedKinds", config: { s3: undefined } });

export const rollbackEvents: readonly RecoveryEvent[] = [
  // These releases have every feature of the table except fenced transactions, whose work finishes after the upgrade.
  ...Object.entries({
    rollback: "388092f",
    "rollback-previous": "3850b29e",
    "rollback-latest": "45b9972f",
  }).map(([name, commit]): RecoveryEvent => {
    const release = planRollback(commit);
    return {
      name,
      prepare: release.prepare,
      async run(scene) {
        await release.rollBack(scene);
        await scene.awaitWorkers(({ transactions }) => !transactions);
        await upgrade(scene.site);
      },
    };
  }),
  {
    // The CRDs of this release remove the fields of keys, connection tokens, fenced transactions and two boundary types.
    // Work that uses them finishes after the upgrade.
    name: "rollback-pruning",
    prepare: toEarlier.prepare,
    // Its chart has no policy that guards objects.
    stopsWorkers: ({ boundary }) => boundary === "Kubernetes",
    async run(scene) {
      await toEarlier.rollBack(scene);
      await scene.awaitWorkers(
        ({ boundary, keyed, connectionTokens, transactions }) =>
          !keyed && !connectionTokens && !transactions && boundary !== "S3" && boundary !== "Kubernetes",
      );
      await upgrade(scene.site);
      await scene.sendRequests();
      await scene.applyManifests();
      // Without its key, a task cannot find the Lease that shows how its attempt ended.
      for (const cell of scene.cells.filter(({ feature }) => feature.task && feature.keyed))
        if ((await cell.readTask()).status?.state === "NeedsReconciliation")
          expect(await cell.postTask("decide", { action: "retry", reason: "unfinished" })).toMatchObject({
            status: 200,
          });
    },
  },
];
