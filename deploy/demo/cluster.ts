/** The demo on a real cluster: in pods where this machine can run them, else on a real API server alone. */
import path from "node:path";
import { runInBox } from "../../test/harness/local-cluster/box.ts";
import { exec } from "../../test/harness/local-cluster/exec.ts";
import { lacks, thisMachine } from "../../test/harness/runner/machine.ts";
import { playOnApiServer } from "./api-server.ts";

/** What else there is, for who would rather not wait for a build. */
const otherWays = async (): Promise<string[]> => {
  const docker = await exec("docker", ["info"], { signal: AbortSignal.timeout(5_000) }).then(
    () => true,
    () => false,
  );
  return [
    ...(docker ? ["Docker answers here: deploy/kind has the same on kind, in a few commands."] : []),
    ...(process.env["KUBEBUILDER_ASSETS"]
      ? []
      : [
          "With the programs of envtest there is nothing to build, and no pods: name their folder by KUBEBUILDER_ASSETS.",
        ]),
  ];
};

const say = (line: string): void => console.log(line);
const here = (text: string): string => text.replace("npm test", "npm run demo -- --cluster");

export const playOnCluster = async (setup: boolean): Promise<number> => {
  const machine = thisMachine(setup);
  for (const line of await otherWays()) say(line);
  const noPods = process.env["KUBEBUILDER_ASSETS"]
    ? "KUBEBUILDER_ASSETS names an API server without nodes"
    : await lacks("e2e", machine, say);
  if (noPods === undefined) {
    say(
      "In pods, on a real Kubernetes with two nodes. The first run builds Kubernetes from source and the image: 5 to 15 minutes, by the machine. Later ones start in half a minute.",
    );
    return runInBox([process.execPath, path.join(import.meta.dirname, "pods.ts")]);
  }
  say(`On a real API server, without pods: ${here(noPods)}`);
  const lacking = await lacks("api", machine, say);
  if (lacking !== undefined) throw new Error(here(lacking));
  await playOnApiServer();
  return 0;
};
