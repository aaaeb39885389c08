import { defineConfig } from "vitest/config";

/** Files that only the long run takes: what they show does not move from one change to the next, and costs minutes. */
const long = process.env["FENCELINE_LONG"] === "1";
const leftOut = (...files: string[]) => ({ exclude: long ? [] : files });

/** One project per level; test/run.ts decides which levels this machine can run. */
const level = (name: string, include: string[], more: object = {}) => ({
  // A busy machine may take its time; what never comes fails all the same.
  test: { name, include, expect: { poll: { timeout: 10_000 } }, testTimeout: 20_000, ...more },
});

export default defineConfig({
  test: {
    reporters: ["default"],
    projects: [
      level("unit", ["src/**/*.test.ts", "test/unit/**/*.test.ts"], { maxWorkers: 2 }),
      level("contract", ["test/contract/**/*.test.ts"]),
      level("sim", ["test/sim/**/*.test.ts"], {
        maxWorkers: 2,
        // Whole worlds come and go in milliseconds: fewer of them are taken for things that last.
        execArgv: ["--max-semi-space-size=64"],
      }),
      // One search at a time: each may take gigabytes.
      level("model", ["test/model/**/*.test.ts"], { fileParallelism: false, testTimeout: 300_000 }),
      level("postgres", ["test/postgres/**/*.test.ts"], {
        globalSetup: ["test/harness/postgres-servers/global-setup.ts"],
        maxWorkers: 2,
        testTimeout: 60_000,
        hookTimeout: 60_000,
      }),
      level("sdk", ["test/sdk/*.test.ts"], { testTimeout: 60_000, hookTimeout: 120_000 }),
      level("cluster", ["test/cluster/**/*.test.ts"], {
        globalSetup: ["test/harness/local-cluster/global-setup.ts"],
        // Of the test cluster and the bench themselves; all alerts, of which every run has one; policies, which
        // change rarely; faults and counts that simulation and unit tests have in every run.
        ...leftOut(
          "test/cluster/alerts.test.ts",
          "test/cluster/bench/clientgo.test.ts",
          "test/cluster/coordinator/counts.test.ts",
          "test/cluster/coordinator/faults.test.ts",
          "test/cluster/harness/crash.test.ts",
          "test/cluster/harness/lab.test.ts",
          "test/cluster/histories/recorded.test.ts",
          "test/cluster/histories/restore.test.ts",
          "test/cluster/kube/control-plane.test.ts",
          "test/cluster/kube/reconnects.test.ts",
          "test/cluster/kube/watch-faults.test.ts",
          "test/cluster/machinery/outage.test.ts",
          "test/cluster/policies/pods.test.ts",
          "test/cluster/policies/sequences.test.ts",
          "test/cluster/postgres/faults.test.ts",
        ),
        // They wait for leases, back-off and restarts half of the time.
        maxWorkers: 2,
        testTimeout: 60_000,
        hookTimeout: 120_000,
      }),
      level("e2e", ["test/e2e/**/*.test.ts"], {
        globalSetup: [
          "test/harness/local-cluster/global-setup-nodes.ts",
          "test/harness/postgres-servers/global-setup.ts",
        ],
        // Its files break the nodes they share. Within a file most of the time is spent waiting for leases to run out.
        fileParallelism: false,
        maxConcurrency: 6,
        // The life of an installation takes minutes, and so do nodes that are lost; what the box does to pods, it does to
        // holders in every run.
        ...leftOut(
          "test/e2e/box/faults.test.ts",
          "test/e2e/fenceline/chart-platforms.test.ts",
          "test/e2e/fenceline/installation.test.ts",
          "test/e2e/fenceline/nodes.test.ts",
          "test/e2e/fenceline/pod-matrix.test.ts",
          "test/e2e/fenceline/zz-lifecycle.test.ts",
        ),
        testTimeout: 180_000,
        hookTimeout: 300_000,
      }),
    ],
  },
});
