/**
 * Compares renewals, acquires and releases with a bare Lease PUT and etcd's mutex, in alternating turns, and splits the
 * CPU time of each call between the processes.
 *
 *     node test/bench/throughput/main.ts [--seconds 2] [--turns 5] [--clients 1,16] [--program bin/fenceline.js]
 */
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { Pool } from "undici";
import { startApi } from "../../harness/local-cluster/api.ts";
import { connectClient, granted, startReplicas } from "../cluster.ts";
import { cpuSeconds, quantile, table } from "../support.ts";
import { bareLeasePut, etcdMutex, type Operation } from "./peers.ts";

const { values } = parseArgs({
  options: {
    seconds: { type: "string", default: "2" },
    turns: { type: "string", default: "5" },
    clients: { type: "string", default: "1,16" },
    program: { type: "string" },
  },
});

await using lab = await startApi();
await using replicas = await startReplicas(lab, 15, values.program);
await using admin = connectClient(lab.kubeconfig);
const { namespace, leader, standby } = replicas;
const etcd = new Pool(
  lab.state.etcd.argv.find((flag) => flag.startsWith("--listen-client-urls="))?.split("=")[1] ?? "",
);
const processes = {
  client: process.pid,
  leader: leader.pid,
  standby: standby.pid,
  "API server": lab.apiserver.process?.pid ?? 0,
  etcd: lab.etcd.process?.pid ?? 0,
};
const readCpu = () => Object.values(processes).map((pid) => cpuSeconds(pid));

/** Runs each operation in a loop for one turn. Returns calls per second, and each process's CPU milliseconds per call. */
const measure = async (operations: readonly Operation[], callsEach: number) => {
  let calls = 0;
  const [started, before] = [performance.now(), readCpu()];
  await Promise.all(
    operations.map(async (operation) => {
      while (performance.now() - started < Number(values.seconds) * 1000) {
        await operation();
        calls += callsEach;
      }
    }),
  );
  const cpuMs = readCpu().map((used, index) => ((used - (before[index] ?? 0)) * 1000) / calls);
  return { rate: (calls * 1000) / (performance.now() - started), cpuMs };
};
type Turn = Awaited<ReturnType<typeof measure>>;

const names = Array.from({ length: 16 }, (_, index) => `r${index}`);
const puts = await Promise.all(names.map((name) => bareLeasePut(admin.transport, namespace, name)));
const mutexes = await Promise.all(names.map((name) => etcdMutex(etcd, name)));
const resources = names.map((name) => `${namespace}/${name}`);
const { caller } = leader;
const cycles = resources.map(
  (resource) => async () => caller.release(resource, await granted(caller, resource, 30_000)),
);

const measureRenewals = async (clients: number): Promise<Turn> => {
  const holds = await Promise.all(
    resources
      .slice(0, clients)
      .map(async (resource) => ({ resource, held: await granted(caller, resource) })),
  );
  const renewals = holds.map(({ resource, held }) => async () => {
    if ((await caller.renew(resource, held)).status !== 200) throw new Error(`${resource} was not renewed`);
  });
  const turn = await measure(renewals, 1);
  await Promise.all(holds.map(({ resource, held }) => caller.release(resource, held)));
  return turn;
};

const rows: string[][] = [];
/** The first turn is a warm-up. */
const compare = async (clients: number, subjects: Record<string, () => Promise<Turn>>) => {
  const all = Object.entries({ "bare Lease PUT": () => measure(puts.slice(0, clients), 1), ...subjects });
  const results = all.map(([name, run]) => ({ name, run, turns: [] as Turn[] }));
  for (let turn = 0; turn <= Number(values.turns); turn += 1)
    for (const { run, turns } of results) turns.push(await run());
  for (const { name, turns } of results) {
    const median = (pick: (turn: Turn, index: number) => number) => quantile(turns.map(pick).slice(1), 0.5);
    rows.push([
      name,
      String(clients),
      median(({ rate }) => rate).toFixed(0),
      median(({ rate }, index) => rate / (results[0]?.turns[index]?.rate ?? 0)).toFixed(2),
      ...Object.keys(processes).map((_, index) => median(({ cpuMs }) => cpuMs[index] ?? 0).toFixed(2)),
    ]);
  }
};

for (const clients of values.clients.split(",").map(Number))
  await compare(clients, {
    renew: () => measureRenewals(clients),
    "acquire, release": () => measure(cycles.slice(0, clients), 2),
    "etcd lock, unlock": () => measure(mutexes.slice(0, clients), 2),
  });
// The difference in API server time is the cost of the admission policies.
await lab.kubectl(["delete", "validatingadmissionpolicybindings", "--all"]);
await sleep(2_000);
await compare(16, { "renew, no policies": () => measureRenewals(16) });
await etcd.close();
table(["", "clients", "calls/s", "ratio", ...Object.keys(processes).map((name) => `${name} ms`)], rows);
