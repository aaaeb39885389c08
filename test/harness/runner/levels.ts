/** The test levels, in the order that they run. Each is one Vitest project. */
import { globSync } from "node:fs";
import { join } from "node:path";
import type { TestProjectInlineConfiguration } from "vitest/config";
import { python } from "../../applications/installed.ts";
import type { Purpose } from "../local-cluster/requirements.ts";

export const root = join(import.meta.dirname, "../../..");

export interface Level {
  name: string;
  /** Its tests may not start a subprocess. `npm run check` and `npm run test:watch` run these levels. */
  isFast?: true;
  /** Runs these files of another level, instead of the directory of its own name. */
  files?: string[];
  /** Its prerequisites beyond Node and npm. They put it in `npm run test:integration` instead of `npm test`. */
  needs?: Purpose;
  /** Directories whose packages are installed first. */
  packages?: string[];
  /** Its tests start the bundled CLI instead of the sources. */
  usesBundle?: true;
  /** Slow files that test behavior that rarely changes. */
  longRunOnly?: string[];
  /** The slowest files. They start first, so that the level does not end with one busy worker. */
  startFirst?: string[];
  /** Files that would slow the others down, such as soak tests that are CPU-bound for minutes. */
  startLast?: string[];
  vitest?: TestProjectInlineConfiguration["test"];
}

/** The type checker and the linter also need these packages. */
export const databaseLibraries = "test/postgres/libraries";
export const site = "site";
const applications = "test/applications";

/** The examples run on the interpreter that the levels declare as a prerequisite. */
const examplesEnv = { PYTHON: python };

/** One more than the cores of a CI machine, for levels whose files often wait for a timer or a server. */
const waitingWorkers = 3;

export const levels: readonly Level[] = [
  // Files share their worker and its modules, because loading those again would take longer than most tests.
  { name: "unit", isFast: true, vitest: { isolate: false } },
  { name: "contract", isFast: true, vitest: { isolate: false } },
  {
    name: "process",
    packages: [site],
    usesBundle: true,
    startFirst: [
      "test/process/package/package.test.ts",
      "test/process/dev/dev.test.ts",
      "test/process/dev/demo.test.ts",
      "test/process/dev/recipes.test.ts",
    ],
    vitest: { maxWorkers: waitingWorkers },
  },
  {
    name: "sim",
    longRunOnly: ["test/sim/seeds-second-range.test.ts"],
    startFirst: [
      "test/sim/seeds.test.ts",
      "test/sim/seeds-second-range.test.ts",
      "test/sim/tasks.test.ts",
      "test/sim/mutants.test.ts",
      "test/sim/effects.test.ts",
      "test/sim/keys/seeds.test.ts",
      "test/sim/tolerance/seeds.test.ts",
    ],
    vitest: {
      // Simulations allocate many short-lived objects. A larger young generation avoids promoting them.
      execArgv: ["--max-semi-space-size=64"],
      // Vite's module runner turns every use of an import into a getter call.
      experimental: { viteModuleRunner: false, nodeLoader: false },
      testTimeout: 60_000,
      // Each mutant is a busy subprocess.
      maxConcurrency: 2,
    },
  },
  {
    name: "guard",
    usesBundle: true,
    // They need only a server, so they run on the bundled one here, and on the system's in `postgres`.
    files: [
      "audit",
      "boundary",
      "enter",
      "fenced-roles",
      "guard",
      "issuer",
      "keys/client",
      "keys/locks",
      "ledger",
      "locks",
      "released",
      "sessions/proof",
      "takeover",
      "transactions",
    ].map((name) => `test/postgres/${name}.test.ts`),
    vitest: {
      globalSetup: ["test/harness/postgres-servers/global-setup.ts"],
      maxWorkers: waitingWorkers,
      testTimeout: 60_000,
      hookTimeout: 60_000,
    },
  },
  {
    name: "system",
    needs: "system",
    usesBundle: true,
    // A memory measurement, and an installation from a git URL. The tarball test covers the same build.
    longRunOnly: ["test/system/agent/on-demand-scale.test.ts", "test/system/package/git-url.test.ts"],
    vitest: { maxWorkers: waitingWorkers },
  },
  {
    name: "model",
    needs: "model",
    vitest: { fileParallelism: false, maxConcurrency: 2, testTimeout: 300_000 },
  },
  {
    name: "postgres",
    needs: "postgres",
    packages: [databaseLibraries, applications],
    // Installers, restores and upgrades on every major version, migration and maintenance tools, a released program,
    // variants of `dev --postgres`, a managed service's restrictions, gateway crashes, keys that a transaction blocks, a
    // release's wheel and jar, the TypeScript example, and the rehearsals that wait for another server or a periodic
    // check.
    longRunOnly: [
      "test/postgres/client-builds.test.ts",
      "test/postgres/dev-databases.test.ts",
      "test/postgres/dev-existing-data.test.ts",
      "test/postgres/dev-manifests.test.ts",
      "test/postgres/dev-roles.test.ts",
      "test/postgres/examples/orders.test.ts",
      "test/postgres/gateway/process.test.ts",
      "test/postgres/keys/blocked.test.ts",
      "test/postgres/lifecycle/blue-green.test.ts",
      "test/postgres/lifecycle/limits.test.ts",
      "test/postgres/lifecycle/patroni.test.ts",
      "test/postgres/lifecycle/pg-upgrade.test.ts",
      "test/postgres/lifecycle/tools.test.ts",
      "test/postgres/majors.test.ts",
      "test/postgres/managed.test.ts",
      "test/postgres/migration-tools.test.ts",
      "test/postgres/python/load.test.ts",
      "test/postgres/sessions/rollback.test.ts",
      "test/postgres/upgrade-majors.test.ts",
    ],
    startFirst: [
      "test/postgres/majors.test.ts",
      "test/postgres/examples/refunds.test.ts",
      "test/postgres/examples/langgraph.test.ts",
      "test/postgres/examples/orders.test.ts",
      "test/postgres/examples/jdbc.test.ts",
      "test/postgres/examples/celery.test.ts",
      "test/postgres/python/package.test.ts",
      "test/postgres/python/sources.test.ts",
      "test/postgres/python/django.test.ts",
      "test/postgres/migration-tools.test.ts",
      "test/postgres/quickstart.test.ts",
      "test/postgres/readme.test.ts",
      "test/postgres/takeover.test.ts",
      "test/postgres/unmodified-programs.test.ts",
      "test/postgres/gateway/process.test.ts",
      "test/postgres/workflow/recovery.test.ts",
      "test/postgres/upgrade-majors.test.ts",
      "test/postgres/worker/effect-crash.test.ts",
      "test/postgres/lifecycle/tools.test.ts",
    ],
    startLast: ["test/postgres/stress.test.ts", "test/postgres/histories/histories.test.ts"],
    vitest: {
      globalSetup: ["test/harness/postgres-servers/global-setup.ts"],
      env: examplesEnv,
      maxWorkers: waitingWorkers,
      testTimeout: 60_000,
      hookTimeout: 60_000,
    },
  },
  {
    name: "sdk",
    needs: "sdk",
    usesBundle: true,
    packages: ["test/sdk"],
    vitest: { maxConcurrency: 2, testTimeout: 60_000, hookTimeout: 120_000 },
  },
  {
    name: "s3",
    needs: "s3",
    usesBundle: true,
    startFirst: ["test/s3/released.test.ts", "test/s3/restore.test.ts"],
    vitest: {
      globalSetup: ["test/harness/seaweedfs/global-setup.ts"],
      maxWorkers: waitingWorkers,
      env: { AWS_EC2_METADATA_DISABLED: "true" },
      testTimeout: 120_000,
      hookTimeout: 120_000,
    },
  },
  {
    name: "cluster",
    needs: "cluster",
    usesBundle: true,
    packages: [applications],
    // Harness and benchmark self-tests, monitoring, doctor, health checks, policies and schemas that rarely change,
    // variants of an upgrade, tests that wait for a periodic check, a certificate or a compaction, commands that also
    // run against `fenceline dev`, and faults and request counts that simulation and unit tests also cover.
    longRunOnly: [
      "test/cluster/active-label/rollback.test.ts",
      "test/cluster/alerts.test.ts",
      "test/cluster/api-priority/flood.test.ts",
      "test/cluster/api-priority/sustained.test.ts",
      "test/cluster/bench/clientgo.test.ts",
      "test/cluster/cli/cli.test.ts",
      "test/cluster/cli/doctor.test.ts",
      "test/cluster/cli/key-history.test.ts",
      "test/cluster/cli/kubeconfig.test.ts",
      "test/cluster/controller/deleted-objects.test.ts",
      "test/cluster/controller/namespaces.test.ts",
      "test/cluster/contract/watch-expiry.test.ts",
      "test/cluster/coordinator/counts.test.ts",
      "test/cluster/coordinator/faults.test.ts",
      "test/cluster/coordinator/keys-upgrade.test.ts",
      "test/cluster/crds/fenced-sequence.test.ts",
      "test/cluster/gitops/readiness.test.ts",
      "test/cluster/gitops/recovery.test.ts",
      "test/cluster/harness/crash.test.ts",
      "test/cluster/harness/lab.test.ts",
      "test/cluster/harness/pool.test.ts",
      "test/cluster/histories/recorded.test.ts",
      "test/cluster/histories/restore.test.ts",
      "test/cluster/histories/rolling.test.ts",
      "test/cluster/kube/control-plane.test.ts",
      "test/cluster/kube/leader-outage.test.ts",
      "test/cluster/kube/reconnects.test.ts",
      "test/cluster/kube/watch-faults.test.ts",
      "test/cluster/monitoring.test.ts",
      "test/cluster/objects/impersonation.test.ts",
      "test/cluster/objects/takeover.test.ts",
      "test/cluster/policies/leases.test.ts",
      "test/cluster/policies/pods.test.ts",
      "test/cluster/policies/sequences.test.ts",
      "test/cluster/postgres/faults.test.ts",
      "test/cluster/postgres/outages.test.ts",
      "test/cluster/postgres/periodic-check.test.ts",
      "test/cluster/postgres/store-change.test.ts",
      "test/cluster/upgrade/fields.test.ts",
      "test/cluster/upgrade/heartbeats.test.ts",
      "test/cluster/upgrade/image-repository.test.ts",
      "test/cluster/upgrade/narrow-account.test.ts",
      "test/cluster/upgrade/on-demand.test.ts",
      "test/cluster/upgrade/transactions.test.ts",
      "test/cluster/webhook/rotation.test.ts",
    ],
    startFirst: [
      "test/cluster/recovery/recovery.test.ts",
      "test/cluster/postgres/periodic-check.test.ts",
      "test/cluster/cli/cli.test.ts",
      "test/cluster/controller/controller.test.ts",
      "test/cluster/upgrade/rollback.test.ts",
      "test/cluster/postgres/store.test.ts",
      "test/cluster/objects/takeover.test.ts",
      "test/cluster/postgres/fence.test.ts",
      "test/cluster/cli/doctor.test.ts",
      "test/cluster/postgres/dropped.test.ts",
      "test/cluster/postgres/keys.test.ts",
      "test/cluster/controller/namespaces.test.ts",
      "test/cluster/contract/kube-api.test.ts",
      "test/cluster/api-priority/flood.test.ts",
    ],
    startLast: ["test/cluster/kube/reconnects.test.ts"],
    vitest: {
      globalSetup: ["test/harness/local-cluster/global-setup.ts"],
      // These tests spend half their time waiting for leases, backoff and restarts.
      maxWorkers: 3,
      testTimeout: 60_000,
      hookTimeout: 120_000,
    },
  },
  {
    name: "e2e",
    needs: "e2e",
    packages: [applications],
    // Releases and upgrades from them build several images. The other files have variants of default tests, or test
    // the sandbox itself.
    longRunOnly: [
      "test/e2e/installation/release-workflow.test.ts",
      "test/e2e/installation/release.test.ts",
      "test/e2e/installation/upgrade.test.ts",
      "test/e2e/pods/active-standby-faults.test.ts",
      "test/e2e/sandbox/checkouts.test.ts",
      "test/e2e/sandbox/faults.test.ts",
    ],
    // The files that call `sharedNodes({ concurrent: true })`. They must be adjacent to overlap.
    startFirst: [
      "test/e2e/pods/jobs.test.ts",
      "test/e2e/guides/django.test.ts",
      "test/e2e/guides/langgraph.test.ts",
      "test/e2e/guides/examples.test.ts",
      "test/e2e/guides/first-job.test.ts",
      "test/e2e/tasks/workloads.test.ts",
      "test/e2e/pods/lifecycle.test.ts",
      "test/e2e/guides/existing-applications.test.ts",
      "test/e2e/pods/waiting.test.ts",
      "test/e2e/guides/migration-hook.test.ts",
      "test/e2e/sandbox/pods.test.ts",
      "test/e2e/sandbox/checkouts.test.ts",
    ],
    // It uninstalls the chart, which a later file would have to install again.
    startLast: ["test/e2e/guides/readme.test.ts"],
    vitest: {
      globalSetup: [
        "test/harness/local-cluster/global-setup-nodes.ts",
        "test/harness/postgres-servers/global-setup.ts",
      ],
      env: examplesEnv,
      // Tests mostly wait for pods and lease expiry.
      maxConcurrency: 6,
      testTimeout: 180_000,
      hookTimeout: 300_000,
    },
  },
];

export const filePatterns = ({ name, files }: Level): string[] => files ?? [`test/${name}/**/*.test.ts`];

/** The test files of a level, including those of the long run. */
export const listFiles = (level: Level): string[] =>
  globSync(filePatterns(level), { cwd: root, exclude: ["**/node_modules"] });

/** The files of a level that a run with these options includes. */
export const selectFiles = (
  level: Level,
  { filter = [""], long = false }: { filter?: string[]; long?: boolean },
): string[] =>
  listFiles(level)
    .filter((file) => long || !level.longRunOnly?.includes(file))
    .filter((file) => filter.some((text) => file.includes(text)));
