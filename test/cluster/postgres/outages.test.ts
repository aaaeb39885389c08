/** Five-minute outages with a 15 s lease. Each has its own cluster, so that they run concurrently. */
import { rm, writeFile } from "node:fs/promises";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, test, vi } from "vitest";
import type { Lab } from "../../harness/local-cluster/lab.ts";
import { freePorts } from "../../harness/local-cluster/ports.ts";
import { fenceline, killAllRuns, type Run } from "../../support/cli/process.ts";
import {
  type Controller,
  coordinatorCertificate,
  killAll,
  startController,
  workerToken,
} from "../../support/fenceline/install.ts";
import { startWorld, type World } from "./support.ts";

const outageMs = 300_000;
const slowly = { timeout: 120_000, interval: 500 };

afterAll(killAllRuns);

/** Starts two replicas that keep their addresses and certificate across restarts, as behind a Service. */
const makeReplicas = async ({ cluster, controllers }: World) => {
  const certificate = coordinatorCertificate();
  const ports = await freePorts(2);
  const start = async (): Promise<Controller[]> => {
    const started = await Promise.all(
      ports.map((port) =>
        startController(cluster, {
          replica: `replica-${port}`,
          certificate,
          config: { listen: { host: "127.0.0.1", port } },
        }),
      ),
    );
    controllers.push(...started);
    return started;
  };
  await killAll(cluster, controllers.splice(0));
  return { running: await start(), start };
};

/** etcd raises this alarm when its database is full. It then rejects writes, and still serves reads and watches. */
const setSpaceAlarm = async ({ etcd }: Lab, action: "ACTIVATE" | "DEACTIVATE"): Promise<void> => {
  const url = etcd.spec.argv.find((flag) => flag.startsWith("--listen-client-urls="))?.split("=")[1];
  const body = JSON.stringify({ action, alarm: "NOSPACE" });
  const response = await fetch(`${url}/v3/maintenance/alarm`, { method: "POST", body });
  if (!response.ok) throw new Error(`cannot change etcd's alarm: ${await response.text()}`);
};

type StartOutage = (
  cluster: Lab,
  replicas: Awaited<ReturnType<typeof makeReplicas>>,
) => Promise<{ heal(): Promise<unknown> }>;

const outages: Record<string, StartOutage> = {
  "the API server is killed": ({ apiserver }) => apiserver.kill(),
  "the API server is stopped": ({ apiserver }) => apiserver.pause(),
  "etcd is stopped": ({ etcd }) => etcd.pause(),
  async "etcd is full"(cluster) {
    await setSpaceAlarm(cluster, "ACTIVATE");
    return { heal: () => setSpaceAlarm(cluster, "DEACTIVATE") };
  },
  async "every replica is killed"(_, { running, start }) {
    await Promise.all(running.map((replica) => replica.kill()));
    return { heal: start };
  },
  async "every replica is stopped"(_, { running }) {
    for (const { child } of running) child.kill("SIGSTOP");
    return { heal: async () => running.map(({ child }) => child.kill("SIGCONT")) };
  },
};

vi.setConfig({ maxConcurrency: Object.keys(outages).length });

let lastStart: Promise<unknown> = Promise.resolve();

/** Six API servers that start together can exceed their timeout on two cores. */
const oneAtATime = <T>(start: () => Promise<T>): Promise<T> => {
  const started = lastStart.then(() => start());
  lastStart = started.catch(() => {});
  return started;
};

const readToken = (run: Run): string | undefined => /^token (\d+)$/m.exec(run.stdout())?.[1];

test.concurrent.for(Object.entries(outages))(
  "a command keeps its token beside a rival while %s for five minutes",
  { timeout: 1_200_000 },
  async ([name, startOutage], { expect }) => {
    await using world = await oneAtATime(startWorld);
    const { cluster } = world;
    // The cluster is removed before an `onTestFailed` hook could save its logs.
    let hasPassed = false;
    await using _ = {
      async [Symbol.asyncDispose]() {
        if (!hasPassed) console.error(`logs of the cluster: ${await cluster.collect(`outage-${name}`)}`);
      },
    };
    const replicas = await makeReplicas(world);
    const guarded = await world.guarded({ durationSeconds: 15, outageToleranceSeconds: 600 });
    const { resource, namespace } = guarded;
    await expect.poll(() => world.status(resource), slowly).toMatchObject({ guarantee: "Fenced" });
    const running = path.join(cluster.access.cache, "running");
    await writeFile(running, "");
    const exec = async (account: string, replica: Controller | undefined): Promise<Run> =>
      fenceline([
        "exec",
        `--resource=${resource}`,
        `--server=${replica?.server}`,
        `--ca-file=${replica?.caFile}`,
        `--token-file=${await workerToken(cluster, namespace, account)}`,
        "--",
        "sh",
        "-c",
        `echo "token $FENCELINE_TOKEN"; while [ -e '${running}' ]; do sleep 1; done`,
      ]);
    const holder = await exec("holder", replicas.running[0]);
    await expect.poll(() => readToken(holder), slowly).toBeDefined();
    const token = readToken(holder);
    const rival = await exec("rival", replicas.running[1]);
    // `status.waiters` can still count the holder's own acquire, and `exec` gives up on a server that never responded.
    await expect.poll(() => rival.stderr(), slowly).toContain("waiting for");
    await expect.poll(() => world.status(resource), slowly).toMatchObject({ waiters: 1 });

    const outage = await startOutage(cluster, replicas);
    await sleep(outageMs);
    expect(await world.write(guarded, token, "during the outage")).toBe("00000");
    await outage.heal();

    // Six renewals take longer than any observation that began before the first.
    const renewals = new Set<string>();
    const countRenewals = async () => {
      const lease = await cluster.get(
        `/apis/coordination.k8s.io/v1/namespaces/${namespace}/leases/fenceline-orders`,
      );
      return renewals.add((JSON.parse(lease) as { spec: { renewTime: string } }).spec.renewTime).size;
    };
    await expect.poll(countRenewals, slowly).toBeGreaterThan(6);
    expect(readToken(rival)).toBeUndefined();
    expect((await world.events(resource)).join("\n")).not.toMatch(/LeaseExpired|BoundaryUnreachable/);
    expect(await world.write(guarded, token, "after the outage")).toBe("00000");
    await rm(running);
    expect(await holder.ended, holder.stderr()).toBe(0);
    expect(await rival.ended, rival.stderr()).toBe(0);
    expect(await world.write(guarded, token, "stale")).not.toBe("00000");
    hasPassed = true;
  },
);
