/**
 * Compares handover and crash takeover latency with client-go leader election at its default timings. Everything
 * shares one machine, so only the ratios are meaningful.
 *
 *     node test/bench/coordinator/main.ts [--rounds 300] [--takeovers 5]
 */
import { parseArgs } from "node:util";
import { startApi } from "../../harness/local-cluster/api.ts";
import type { Lab } from "../../harness/local-cluster/lab.ts";
import type { Caller } from "../../support/fenceline/caller.ts";
import { granted, startReplicas } from "../cluster.ts";
import { buildPeer, type LeaderSignal, takeover } from "../clientgo/peer.ts";
import { quantile, table } from "../support.ts";

const { values } = parseArgs({
  options: {
    rounds: { type: "string", default: "300" },
    takeovers: { type: "string", default: "5" },
  },
});
const rounds = Number(values.rounds);
const takeovers = Number(values.takeovers);
/** Matches client-go's default lease duration for a fair comparison. */
const leaseSeconds = 15;

/** Milliseconds from sending the release until the waiter receives its grant. */
const handOver = async (from: Caller, to: Caller, resource: string, timedOut = 0): Promise<number> => {
  const held = await granted(from, resource, 30_000);
  await Promise.all(Array.from({ length: timedOut }, () => to.acquire(resource, { waitMs: 10 })));
  const next = granted(to, resource, 30_000);
  for (;;) {
    const state = await to.get(`/v1/namespaces/${resource.replace("/", "/resources/")}`);
    if (Number(state.body["waiters"]) > 0) break;
  }
  const sent = performance.now();
  const released = from.release(resource, held);
  const got = await next;
  const took = performance.now() - sent;
  await released;
  await to.release(resource, got);
  return took;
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
  const over: number[] = [];
  const afterTimeouts: number[] = [];
  for (let round = 0; round < rounds; round += 1) {
    const [from, to] = round % 2 ? [first, second] : [second, first];
    over.push(await handOver(from, to, `${namespace}/r0`));
    afterTimeouts.push(await handOver(from, to, `${namespace}/r15`, 2));
  }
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
      row("hand-over to a waiter", over, peerOver),
      row("the same after two waiters timed out", afterTimeouts, peerOver),
      row(`takeover after a crash, ${leaseSeconds} s lease`, silent, peerSilent),
    ],
  );
  const worked = peerStopped.flatMap(({ workedOnMs }) => workedOnMs ?? []);
  console.log(
    `\nA paused and resumed client-go leader kept working alongside its successor for ${ms(quantile(worked, 0.5))} (median).`,
  );
};

await using lab = await startApi();
await using replicas = await startReplicas(lab, leaseSeconds);
console.log(`${rounds} hand-overs, ${takeovers} takeovers\n`);
await latencies(lab, [replicas.leader.caller, replicas.standby.caller], replicas.namespace);
