/** `--cluster`: runs the demo in pods if this machine supports them, otherwise against an API server without nodes. */
import path from "node:path";
import { describeMissing, missing, type Purpose } from "../../test/harness/local-cluster/requirements.ts";
import { runInSandbox } from "../../test/harness/local-cluster/sandbox.ts";
import { installPrerequisites } from "../../test/harness/runner/machine.ts";
import { runOnApiServer } from "./api-server.ts";

const log = (line: string): void => console.log(line);

/** Describes the missing prerequisites in one line. Returns undefined if none are missing. */
const checkPrerequisites = async (purpose: Purpose, setup: boolean): Promise<string | undefined> => {
  if (setup) await installPrerequisites([purpose]);
  const lacking = (await missing(purpose)).filter(({ isPartial }) => !isPartial);
  return lacking.length > 0 ? describeMissing(lacking) : undefined;
};

export const runOnCluster = async (setup: boolean): Promise<number> => {
  const noPods = process.env["KUBEBUILDER_ASSETS"]
    ? "KUBEBUILDER_ASSETS names an API server without nodes"
    : await checkPrerequisites("e2e", setup);
  if (noPods === undefined) {
    log(
      "The first run installs Kubernetes and compiles etcd and CoreDNS, which takes a few minutes. To skip that, use --kind, or set KUBEBUILDER_ASSETS to run on envtest without pods.",
    );
    return runInSandbox([process.execPath, path.join(import.meta.dirname, "local-cluster.ts")]);
  }
  log(`Running without pods: ${noPods}`);
  const lacking = await checkPrerequisites("api", setup);
  if (lacking !== undefined) throw new Error(lacking);
  await runOnApiServer();
  return 0;
};
