/**
 * `npm run demo`: two workers share one row. The holder is paused, the other worker takes over, and PostgreSQL rejects
 * the write that the first one makes when it resumes.
 */
import { parseArgs } from "node:util";
import { Stopped, trapInterrupts } from "./screen.ts";

const help = `npm run demo -- [--kind [--keep] | --cluster [--setup]]

  --kind     run in pods on a new kind cluster (needs docker, kind, kubectl and helm)
  --keep     with --kind: keep the cluster afterwards
  --cluster  run in pods on a local Kubernetes (needs Linux, root, Go and micromamba)
  --setup    with --cluster, as root: install missing Debian packages`;

const main = async (): Promise<number> => {
  const { values } = parseArgs({
    options: {
      kind: { type: "boolean", default: false },
      keep: { type: "boolean", default: false },
      cluster: { type: "boolean", default: false },
      setup: { type: "boolean", default: false },
      help: { type: "boolean", default: false },
    },
  });
  if (values.help) {
    console.log(help);
    return 0;
  }
  if (values.kind && values.cluster) throw new Error("use either --kind or --cluster");
  if (values.keep && !values.kind) throw new Error("--keep requires --kind");
  if (values.cluster) {
    const { runOnCluster } = await import("./cluster.ts");
    return runOnCluster(values.setup);
  }
  trapInterrupts();
  if (values.kind) {
    const { runOnKind } = await import("./kind.ts");
    await runOnKind(values.keep);
    return 0;
  }
  const { runLocally } = await import("./local.ts");
  await runLocally();
  return 0;
};

try {
  process.exitCode = await main();
} catch (error) {
  if (error instanceof Stopped) process.exit(130);
  console.error(`demo: ${error instanceof Error ? error.message : String(error)}`);
  process.exitCode = 1;
}
