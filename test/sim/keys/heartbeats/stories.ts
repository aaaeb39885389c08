/** Interleavings that random faults seldom produce. The same checker evaluates them. */
import { leaseAnnotations } from "../../../../src/api/names.ts";
import { leaseKind } from "../../../../src/kube/kinds.ts";
import { leaseRef } from "../../../../src/kube/leases.ts";
import { makeBarrier, respondWithStatus } from "../../../harness/in-memory/faults.ts";
import type { KeyClientOptions } from "../clients.ts";
import { accounts } from "../world.ts";
import { durationMs, intervalMs, type Run, type RunOptions, startRun, toleranceMs } from "./run.ts";

const keys = ["a", "b", "c"];
const via = (replica: 0 | 1): KeyClientOptions => ({ pick: () => replica });

const story =
  (options: RunOptions, tell: (run: Run) => Promise<void>) =>
  async (seed: number): Promise<Run> => {
    const run = await startRun(seed, options);
    await tell(run);
    return run;
  };

/** The replica cannot replace its watch, as if the replacement were silent too. */
const silence = ({ world }: Run, replica: 0 | 1): void => {
  const { actor, cache } = world.replicas[replica];
  cache.watch.attach(undefined, { expectEvent() {}, reportRestore() {} });
  world.api.watches.silence(actor.name, "leases");
};

const updatesOf = (key: string) => ({
  verb: "update",
  when: ({ request }: { request: { path: string } }) =>
    request.path.includes(leaseRef({ ...accounts, key }).name),
});

/** A replica that misses the renewals tries to take one key and to evict another, and cleanup runs. */
const staleWaiter = story({ maxLive: 3, idleSeconds: 1 }, async (run) => {
  const { held, sent } = await run.holdBound(keys, via(0));
  const since = sent.length;
  silence(run, 1);
  run.startClient(via(1)).hold("a", 2 * durationMs);
  await run.world.pass(3.5 * durationMs);
  run.startClient(via(1)).hold("new");
  await run.world.pass(durationMs);
  run.expectHeld(held, "lost", "beside a replica with a silent watch");
  if (sent.includes("renew", since)) run.checker.report("cost", "a bound key needed its own renewal");
});

/** The heartbeat is deleted after renewals that the waiter's replica has missed, or it has missed a longer duration. */
const deletedUnseen = (isRaised: boolean) =>
  story({}, async (run) => {
    const { world } = run;
    const client = await run.holdBound(keys, via(0));
    silence(run, 1);
    if (isRaised) {
      const rewrite = { ...updatesOf("a"), client: world.replicas[0].actor.name };
      world.api.fault(rewrite, respondWithStatus("Forbidden"), Infinity);
      await world.patch({ lease: { durationSeconds: 30 } });
    }
    await world.pass(durationMs + intervalMs);
    client.actor.kill();
    await world.pass(100);
    await run.deleteHeartbeats();
    await run.expectGrant("a", durationMs, via(1));
  });

/** A key is bound after the last renewal of its heartbeat. */
const boundLate = story({}, async (run) => {
  let isCutOff = false;
  const client = await run.holdBound(keys, {
    intercept: (verb, _request, respond) =>
      isCutOff && verb === "heartbeat" ? Promise.reject(new Error("reset")) : respond(),
  });
  isCutOff = true;
  client.hold("late");
  await run.world.pass(intervalMs + 200);
  client.actor.kill();
  await run.expectGrant("late", durationMs);
});

/** The holder resumes between the deletion of its heartbeat and the commit. Its replica has missed the deletion. */
const resumeInTakeover = story({ isTolerant: true }, async (run) => {
  const { world } = run;
  const client = await run.holdBound(keys, via(0));
  client.actor.pause();
  await world.pass(100);
  silence(run, 0);
  world.api.fault(updatesOf("a"), async (serve) => {
    client.actor.resume();
    await world.time.sleep(1_500);
    return serve();
  });
  run.startClient(via(1)).hold("a", 2 * durationMs);
  await world.pass(3 * durationMs);
});

/** A restore that the watches do not detect brings back a heartbeat whose deletion they delivered. */
const restoredHeartbeat = story({ isTolerant: true }, async (run) => {
  const { world } = run;
  const client = await run.holdBound(keys, via(0));
  client.actor.pause();
  await world.pass(100);
  const snapshot = world.api.snapshot();
  await run.deleteHeartbeats();
  await world.pass(100);
  await run.restore(snapshot);
  for (let index = 1; index <= 5; index += 1) await world.patch({ keys: { maxLive: 100 + index } });
  await world.pass(intervalMs);
  silence(run, 1);
  client.actor.resume();
  run.startClient(via(1)).hold("a", 2 * durationMs);
  await world.pass(3 * durationMs);
});

/** A heartbeat is created again under its name, while a key that the client gave up is still bound to the first. */
const recreatedHeartbeat = story({}, async (run) => {
  const { held } = await run.holdBound(keys, via(0));
  held[0]?.letGo();
  await run.deleteHeartbeats();
  await run.world.pass(2 * intervalMs);
  run.world.restart(1);
  await run.expectGrant("a", durationMs, via(1));
});

/** The client's replica misses a force-release, and the last change of a key that the client then gives up. */
const staleRenewer = story({}, async (run) => {
  let replica: 0 | 1 = 0;
  const client = await run.holdBound(keys, { pick: () => replica });
  const late = client.hold("late");
  await run.world.pass(200);
  silence(run, 1);
  await run.world.pass(2 * intervalMs);
  replica = 1;
  await run.world.finish(run.force("a", 0));
  late.letGo();
  await run.expectGrant("late", durationMs + intervalMs + 500, via(0));
});

/** A force-release commits while the coordinator unbinds the key. */
const forceInUnbind = story({}, async (run) => {
  const { world } = run;
  const { held } = await run.holdBound(keys, via(0));
  const unbinding = makeBarrier();
  world.api.fault({ ...updatesOf("a"), client: world.replicas[0].actor.name }, unbinding.fault);
  held[0]?.letGo();
  await world.pass(intervalMs + 200);
  await world.finish(run.force("a", 1));
  unbinding.open();
  await world.pass(intervalMs);
});

/** A heartbeat request arrives after a key that it does not list was bound. */
const delayedRequest = story({}, async (run) => {
  const { world } = run;
  let repeat: (() => Promise<unknown>) | undefined;
  const client = await run.holdBound(keys, {
    intercept(verb, _request, respond) {
      if (verb === "heartbeat") repeat ??= respond;
      return respond();
    },
  });
  client.hold("late");
  await world.pass(2 * intervalMs);
  const since = world.api.seen.length;
  await world.finish(repeat?.() ?? Promise.resolve());
  await world.pass(200);
  if (world.api.seen.slice(since).some(updatesOf("late").when))
    run.checker.report("H5", "a delayed request unbound a key that the client wants");
});

/** An older replica force-releases one key and grants another. It preserves their bindings. */
const olderReplica = story({}, async (run) => {
  const { world } = run;
  await run.holdBound(keys);
  const write = (key: string, holderIdentity: string, annotations: object) =>
    run.checker.asOperator(key, () =>
      world.admin.patch(leaseKind, leaseRef({ ...accounts, key }), {
        metadata: { annotations },
        spec: { holderIdentity },
      }),
    );
  await write("a", "", {});
  await write("b", "user:other/attempt", { [leaseAnnotations.token]: "1000000" });
  await world.pass(2 * intervalMs);
});

/** The stored duration runs out by the replicas' wall clocks, and the first rewrite fails. */
const storedDurationEnds = story({}, async (run) => {
  const { world } = run;
  const { held } = await run.holdBound(keys);
  world.api.fault(updatesOf("a"), respondWithStatus("Forbidden"));
  for (const { actor } of Object.values(world.replicas)) actor.jump(3_700_000);
  run.checker.wallClocksJumped(3_700_000);
  await world.pass(durationMs);
  run.expectHeld(held, "lost", "after its stored duration ended");
});

/** T5 and T6, for keys whose own Leases are older than the tolerance. The holder reconnects after the waiters. */
const outage = story({ isTolerant: true, idleSeconds: 1 }, async (run) => {
  const { world, choices } = run;
  const client = await run.holdBound(keys);
  await world.pass(toleranceMs + durationMs);
  const waiters = [run.startClient(via(0)).hold("a", 600_000), run.startClient(via(1)).hold("b", 600_000)];
  const reconnect = client.link.add({ cutThere: true });
  const end = run.startOutage(choices.pick("stalled", "stalled", "stopped"));
  await world.pass(choices.int(2 * durationMs, 40_000));
  end();
  await world.pass(durationMs / 2);
  reconnect();
  await world.pass(75_000);
  run.expectHeld(client.held, "T5", "after an outage");
  if (run.checker.counts().endedHeartbeats > 0) run.checker.report("T5", "a heartbeat expired in an outage");
  for (const waiter of waiters) await world.finish(waiter.release());
  client.actor.kill();
  await run.expectGrant("c", durationMs);
});

export const stories = [
  staleWaiter,
  deletedUnseen(false),
  deletedUnseen(true),
  boundLate,
  resumeInTakeover,
  restoredHeartbeat,
  recreatedHeartbeat,
  staleRenewer,
  forceInUnbind,
  delayedRequest,
  olderReplica,
  storedDurationEnds,
  outage,
];
