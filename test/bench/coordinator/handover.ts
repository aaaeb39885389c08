/** Measures graceful handovers between two replicas, and the API server operations that any handover needs. */
import { EventEmitter, once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { leaseKind } from "../../../src/kube/kinds.ts";
import { makeReflector } from "../../../src/kube/reflector.ts";
import type { Transport } from "../../../src/kube/types.ts";
import { systemClock, systemRandom } from "../../../src/runtime/clock.ts";
import { silentLogger } from "../../../src/runtime/logger.ts";
import type { Caller } from "../../support/fenceline/caller.ts";
import { granted } from "../cluster.ts";
import { bareLeasePut } from "../throughput/peers.ts";

/** Performs one handover and returns its duration in milliseconds. */
export type Handover = () => Promise<number>;

/** Time for an acquire request to join the queue. */
const arrivalMs = 15;

/**
 * Passes a resource back and forth, and times each release until the waiter's grant. Every grant is measured, including
 * those that reserve tokens. With `timeoutMs`, an earlier waiter on each replica times out just before the release.
 */
export const makeHandover = async (
  callers: readonly [Caller, Caller],
  resource: string,
  timeoutMs?: number,
): Promise<Handover> => {
  let [from, to] = callers;
  let held = await granted(from, resource);
  return async () => {
    const timeouts =
      timeoutMs === undefined ? [] : callers.map((caller) => caller.acquire(resource, { waitMs: timeoutMs }));
    await sleep(arrivalMs);
    const next = granted(to, resource, 30_000);
    await Promise.all([sleep(arrivalMs), ...timeouts]);
    const sent = performance.now();
    const released = from.release(resource, held);
    held = await next;
    const took = performance.now() - sent;
    if ((await released).body["released"] !== true) throw new Error(`${resource} expired before its release`);
    [from, to] = [to, from];
    return took;
  };
};

/** A Lease PUT, its watch event and a second PUT, without a coordinator or admission policies. */
export const makeBareHandover = async (
  transport: Transport,
  namespace: string,
  signal: AbortSignal,
): Promise<Handover> => {
  const put = await bareLeasePut(transport, namespace, "bare");
  const changes = new EventEmitter();
  const watch = makeReflector({
    transport,
    kind: leaseKind,
    namespace,
    fieldSelector: "metadata.name=bare",
    clock: systemClock,
    random: systemRandom,
    log: silentLogger,
    onChange: () => void changes.emit("change"),
  });
  void watch.start(signal);
  await watch.synced();
  return async () => {
    await sleep(2 * arrivalMs);
    const sent = performance.now();
    await Promise.all([once(changes, "change"), put()]);
    await put();
    return performance.now() - sent;
  };
};
