/** Faults that stall a holder's agent and application until healed, without killing them or consuming CPU. */
import { open } from "node:fs/promises";
import { exec } from "../../harness/local-cluster/exec.ts";
import { type Fault, Faults } from "../../harness/local-cluster/faults.ts";
import type { NodesLab } from "../../harness/local-cluster/nodes.ts";
import type { PodHandle } from "../../harness/local-cluster/pod.ts";

const agent = "fenceline-agent";
/** A directory mounted in both containers and writable by the agent. */
const shared = "/var/run/fenceline";

/** Returns the IPs of the coordinator's Service and pods. */
const coordinator = async (lab: NodesLab): Promise<string[]> => {
  const getField = (what: string, path: string) =>
    lab.kubectl(["get", ...what.split(" "), "-n", "fenceline-system", `-o=jsonpath={${path}}`]);
  const service = await getField("service/fenceline", ".spec.clusterIP");
  const pods = await getField("pods -l app.kubernetes.io/name=fenceline", ".items[*].status.podIP");
  return [service, ...pods.split(" ")];
};

/** Silently drops packets between the pod and the coordinator only. */
export const cutFromCoordinator = async (lab: NodesLab, pod: PodHandle): Promise<Fault> =>
  pod.cut({ to: await coordinator(lab) });

const both = [agent, "worker"];

/** Blocks the containers' main threads with `statements`. Healing opens `file`, which unblocks them. */
const occupy = async (
  pod: PodHandle,
  containers: readonly string[],
  statements: string,
  [file, flags]: [file: string, flags: string],
): Promise<Fault> => {
  for (const container of containers) await pod.command(container, statements);
  return new Faults().add(`pod ${pod.name} occupied`, async () => {
    const handle = await open(file, flags).catch(() => undefined); // the agent may have exited
    await handle?.close();
  });
};

/** Blocks the containers' event loops. */
export const blockEventLoop = async (pod: PodHandle, containers: readonly string[]): Promise<Fault> => {
  const over = await pod.file(agent, `${shared}/over`);
  const turn = "Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)";
  const loop = `while (!process.getBuiltinModule("node:fs").existsSync("${shared}/over")) ${turn}`;
  return occupy(pod, containers, loop, [over, "w"]);
};

/** Simulates a hung disk by reading from a pipe that has no writer. */
const stall = async (pod: PodHandle, containers: readonly string[]): Promise<Fault> => {
  const pipe = await pod.file(agent, `${shared}/pipe`);
  await exec("mkfifo", ["--mode=644", pipe]);
  const read = `process.getBuiltinModule("node:fs").readFileSync("${shared}/pipe")`;
  return occupy(pod, containers, read, [pipe, "r+"]);
};

export const causes: Record<string, (lab: NodesLab, pod: PodHandle) => Promise<Fault>> = {
  "runtime pause": (_, pod) => pod.freeze(),
  "CPU starvation": (_, pod) => pod.starve(...both),
  "network partition": cutFromCoordinator,
  "I/O wait": (_, pod) => stall(pod, both),
  "blocked event loop": (_, pod) => blockEventLoop(pod, both),
};
