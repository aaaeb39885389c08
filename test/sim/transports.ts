/** Connects production code to the API server and boundaries through the simulated network. */
import type { Boundary } from "../../src/boundary/port.ts";
import { TransportError } from "../../src/kube/errors.ts";
import type { HttpRequest, Transport } from "../../src/kube/types.ts";
import { makeLines } from "../../src/dev/memapi/lines.ts";
import type { DurableBoundary } from "./boundary.ts";
import { ConnectionReset, type Network, type Link } from "./network.ts";
import type { Actor, TrueTime } from "./time.ts";

/** Awaits `work`. Throws the error from `late` after `ms` on the actor's clock, or if `signal` aborts. */
export const withActorTimeout = async <T>(
  actor: Actor,
  ms: number,
  signal: AbortSignal | undefined,
  work: Promise<T>,
  late: (why: "late" | "aborted") => Error,
): Promise<T> => {
  const given = Promise.withResolvers<never>();
  const abort = () => given.reject(late("aborted"));
  const cancel = actor.clock.timer(ms, () => given.reject(late("late")));
  signal?.addEventListener("abort", abort);
  try {
    const result = await Promise.race([work, given.promise]);
    await actor.gate();
    return result;
  } catch (error) {
    await actor.gate();
    throw error;
  } finally {
    cancel();
    signal?.removeEventListener("abort", abort);
  }
};

export interface LinkDeps {
  time: TrueTime;
  network: Network;
  actor: Actor;
}

const lost = () => new TransportError(true, "unreachable", "no answer in time");

/** Request timeout, as in the production transport. */
const requestMs = 10_000;

/** `linksOf` returns the links that a request traverses. */
export const makeSimTransport = (
  { time, network, actor }: LinkDeps,
  inner: Transport,
  linksOf: (request: HttpRequest) => readonly Link[],
): Transport => {
  const send = <T>(request: HttpRequest, signal: AbortSignal | undefined, serve: () => Promise<T>) => {
    if (signal?.aborted === true)
      throw new TransportError(false, "unreachable", "given up before it was sent");
    const links = linksOf(request);
    if (links.some((link) => link.trouble().unusable))
      throw new TransportError(false, "bad_config", "the file of the credential cannot be read");
    if (network.refused(links)) throw new TransportError(false, "unreachable", "connection refused");
    const work = network.carry(links, undefined, serve).catch((error: unknown) => {
      throw error instanceof ConnectionReset ? new TransportError(true, "unreachable", error.message) : error;
    });
    return withActorTimeout(actor, requestMs, signal, work, lost);
  };

  return {
    source: inner.source,
    request: async (request, signal) => send(request, signal, () => inner.request(request)),
    async open(request, signal) {
      const end = new AbortController();
      const opened = await send(request, signal, () => inner.open(request, end.signal));
      const links = linksOf(request);
      const lines = makeLines();
      const abort = () => {
        end.abort();
        lines.end(lost());
      };
      signal.addEventListener("abort", abort);
      lines.onEnd = () => signal.removeEventListener("abort", abort);
      if (signal.aborted) abort();
      let partitioned = false;
      let arrives = 0;
      let last = Promise.resolve();
      /** Delivers watch events in order. A partition drops them silently. */
      const deliver = (act: () => void) => {
        arrives = Math.max(arrives, time.now() + network.delayMs(links));
        time.at(arrives, () => {
          partitioned ||= links.some((link) => link.trouble().cutBack);
          if (partitioned) return;
          last = last.then(() => actor.gate()).then(act);
        });
      };
      const pump = async () => {
        try {
          for await (const line of opened.lines) deliver(() => lines.push(line));
          deliver(() => lines.end());
        } catch (error) {
          deliver(() => lines.end(error instanceof Error ? error : lost()));
        }
      };
      void pump();
      return { ...opened, lines };
    },
  };
};

/** Timeout for boundary calls, with a margin over the production drivers' advance timeout. */
const advanceMs = 5_000;

/** Wraps a boundary in one process's network links. */
export const boundaryThrough = (
  { network, actor }: LinkDeps,
  links: readonly Link[],
  inner: DurableBoundary,
): Boundary => {
  const call = async <T>(
    signal: AbortSignal | undefined,
    serve: () => Promise<T>,
  ): Promise<T | { outcome: "unknown"; message: string }> => {
    if (network.refused(links)) return { outcome: "unknown", message: "connection refused" };
    try {
      return await withActorTimeout(actor, advanceMs, signal, network.carry(links, undefined, serve), lost);
    } catch (error) {
      return { outcome: "unknown", message: error instanceof Error ? error.message : String(error) };
    }
  };
  return {
    advance: (token, holder, signal) => call(signal, () => inner.advance(token, holder)),
    marks: (signal) => call(signal, () => inner.marks()),
    verify: (signal) => call(signal, () => inner.verify()),
    reopen: (token, holder, closing, signal) => call(signal, () => inner.reopen(token, holder, closing)),
  };
};
