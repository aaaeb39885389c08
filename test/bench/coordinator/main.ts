/**
 * Compares handover and crash takeover latency with client-go leader election at its default timings. Everything
 * shares one machine, so only the ratios are meaningful.
 *
 *     node test/bench/coordinator/main.ts [--rounds 500] [--takeovers 5] [--program bin/fenceline.js]
 */
import { parseArgs } from "node:util";
import { startApi } from "../../harness/local-cluster/api.ts";
import type { Lab } from "../../harness/local-cluster/lab.ts";
import type { Caller } from "../../support/fenceline/caller.ts";
import { connectClient, granted, startReplicas } from "../cluster.ts";
import { buildPeer, type LeaderSignal, takeover } from "../clientgo/peer.ts";
import { quantile, table } from "../support.ts";
import { makeBareHandover, makeHandover } from "./handover.ts";

const { values } = parseArgs({
  options: {
    rounds: { type: "string", default: "500" },
    takeovers: { type: "string", default: "5" },
    program: { type: "string" },
  },
});
const rounds = Number(values.rounds);
const takeovers = Number(values.takeovers);
/** Matches client-go's default lease duration for a fair comparison. */
const leaseSeconds = 15;

/** Unmeasured rounds, in which the replicas open connections and compile their code. */
const warmUpRounds = 50;

/** Alternates between the kinds of handover, and returns the durations of each. */
const measureHandovers = async (lab: Lab, callers: readonly [Caller, Caller], namespace: string) => {
  await using admin = connectClient(lab.kubeconfig);
  const watching = new AbortController();
  const kinds = [
    {
      name: "bare PUT, watch event and PUT",
      every: 1,
      run: await makeBareHandover(admin.transport, namespace, watching.signal),
    },
    { name: "handover to a waiter", every: 1, run: await makeHandover(callers, `${namespace}/r0`) },
    {
      name: "after waits of 30 ms timed out",
      every: 1,
      run: await makeHandover(callers, `${namespace}/r14`, 30),
    },
    // After one second, a replica has reported the waiter to the other one.
    {
      name: "after waits of 1.1 s timed out",
      every: 5,
      run: await makeHandover(callers, `${namespace}/r15`, 1100),
    },
  ].map((kind) => ({ ...kind, durations: [] as number[] }));
  for (let round = -warmUpRounds; round < rounds; round += 1)
    for (const { run, durations } of kinds.filter(({ every }) => round % every === 0)) {
      const took = await run();
      if (round >= 0) durations.push(took);
    }
  watching.abort();
  return kinds;
};

/** Milliseconds from the holder's last renewal response until the next grant, without a release. */
const measureCrashTakeover = async (from: Caller, to: Caller, resource: string): Promise<number> => {
  const held = await granted(from, resource);
  const renewed = await from.renew(resource, held);
  if (renewed.status !== 200) throw new Error(JSON.stringify(renewed.body));
  const silent = performance.now();
  const got = await granted(to, resource, 30_000);
  const took = performance.now() - silent;
  await to.release(resource, got);
  return took;
};

const ms = (value: number): string =>
  value >= 1000 ? `${(value / 1000).toFixed(2)} s` : `${value.toFixed(1)} ms`;
const ratio = (mine: number, peer: number): string => (mine / peer).toFixed(2);

const latencies = async (lab: Lab, callers: readonly [Caller, Caller], namespace: string): Promise<void> => {
  const [first, second] = callers;
  const binary = await buildPeer();
  const peers = (parting: LeaderSignal) =>
    Promise.all(
      Array.from({ length: takeovers }, (_, index) =>
        takeover(
          parting,
          { binary, kubeconfig: lab.kubeconfig, context: lab.context, namespace },
          500 * index,
        ),
      ),
    );
  const handovers = await measureHandovers(lab, callers, namespace);
  const peerOver = (await peers("SIGTERM")).map(({ takeoverMs }) => takeoverMs);
  const [silent, peerKilled, peerStopped] = await Promise.all([
    Promise.all(
      Array.from({ length: takeovers }, (_, index) =>
        measureCrashTakeover(first, second, `${namespace}/r${index + 1}`),
      ),
    ),
    peers("SIGKILL"),
    peers("SIGSTOP"),
  ]);
  const peerSilent = peerKilled.map(({ takeoverMs }) => takeoverMs);
  const row = (name: string, mine: readonly number[], peer: readonly number[]) => [
    name,
    ...[0, 0.5, 0.99].map((part) => ms(quantile(mine, part))),
    ...[0, 0.5, 0.99].map((part) => ms(quantile(peer, part))),
    ratio(quantile(mine, 0.5), quantile(peer, 0.5)),
  ];
  table(
    ["", "min", "median", "p99", "client-go min", "median", "p99", "ratio of medians"],
    [
      ...handovers.map(({ name, durations }) => row(name, durations, peerOver)),
      row(`takeover after a crash, ${leaseSeconds} s lease`, silent, peerSilent),
    ],
  );
  const worked = peerStopped.flatMap(({ workedOnMs }) => workedOnMs ?? []);
  console.log(
    `\nA paused and resumed client-go leader kept working alongside its successor for ${ms(quantile(worked, 0.5))} (median).`,
  );
};

await using lab = await startApi();
await using replicas = await startReplicas(lab, leaseSeconds, values.program);
console.log(`${rounds} handovers, ${takeovers} takeovers\n`);
await latencies(lab, [replicas.leader.caller, replicas.standby.caller], replicas.namespace);
