/**
 * Opens the watches of one reflector, one at a time, and ends those that go silent.
 *
 * Watches are short because the server sends a bookmark 2 s before each one ends, which proves that the connection is
 * alive and the position is current. A watch that overruns its timeout by 5 s is treated as half-open, so a dead
 * connection is detected within 35 s.
 */
import { elapsed, type MonoTime } from "../core/time.ts";
import type { RuntimeDeps } from "../runtime/deps.ts";
import { KubeError } from "./errors.ts";
import { buildQuery, responseError } from "./http.ts";
import type { Transport } from "./types.ts";

interface WatchConnectionOptions extends RuntimeDeps {
  transport: Transport;
  path: string;
  resource: string;
  labelSelector: string | undefined;
  fieldSelector: string | undefined;
}

/** An error from a handler ends the watch. */
interface WatchHandlers {
  onAccepted: () => void;
  /** Returns false for a line that an earlier watch has delivered, which does not show that this one is current. */
  onLine: (line: string) => boolean;
}

const watchSeconds = { least: 20, spread: 11 };
/** Grace period after a watch's timeout, for rounding to seconds and network latency. */
const watchGraceMs = 5_000;
/** How long a watch may stay silent after a write. */
const maxSilenceMs = 500;
/** A watch that lasts this long resets the backoff, and may be replaced again. */
export const stableWatchMs = 10_000;

/** The watch cannot resume from its resourceVersion, so a full list is required. */
export class Relist extends Error {}

export const makeWatchConnection = (options: WatchConnectionOptions) => {
  const { transport, clock, random, log, path, resource, labelSelector, fieldSelector } = options;
  /** Defined while a watch is open. */
  let current: { expectEvent: () => void; fail: (error: Error) => void } | undefined;
  /** If no watch has delivered anything since, another replacement would only hide the fault from the timeout. */
  let replaced: { at: MonoTime; hasDelivered: boolean } | undefined;

  const mayReplace = (): boolean =>
    replaced === undefined || (replaced.hasDelivered && elapsed(replaced.at, clock.mono()) >= stableWatchMs);

  /**
   * Resolves with `closed` when the server ends the watch cleanly, and with `replaced` when it misses an expected event.
   *
   * @throws KubeError if the watch is rejected, breaks or stalls.
   */
  const read = async (
    from: string,
    { onAccepted, onLine }: WatchHandlers,
    signal: AbortSignal,
  ): Promise<"closed" | "replaced"> => {
    const timeoutSeconds = watchSeconds.least + Math.floor(random.float() * watchSeconds.spread);
    const query = buildQuery({
      labelSelector,
      fieldSelector,
      watch: true,
      allowWatchBookmarks: true,
      resourceVersion: from,
      timeoutSeconds,
    });
    const request = { method: "GET" as const, path: path + query, verb: "watch", resource };
    // AbortSignal.any would retain its listeners until a signal is aborted.
    const attempt = new AbortController();
    const stop = () => attempt.abort(signal.reason);
    signal.addEventListener("abort", stop);
    const ended: { by?: Error | "silence" } = {};
    const end = (by: Error | "silence") => {
      ended.by ??= by;
      attempt.abort();
    };
    const cancelTimeout = clock.timer(timeoutSeconds * 1000 + watchGraceMs, () =>
      end(new KubeError("unreachable", "the watch stalled past its timeout")),
    );
    const silence: { cancel?: (() => void) | undefined } = {};
    const replace = () => {
      log.warn({ kind: resource }, "the watch has not delivered a completed write; replacing it");
      replaced = { at: clock.mono(), hasDelivered: false };
      end("silence");
    };
    try {
      const response = await transport.open(request, attempt.signal);
      if (response.status !== 200)
        throw responseError(request, { ...response, body: response.body ?? "" }, transport);
      onAccepted();
      current = {
        expectEvent() {
          if (mayReplace()) silence.cancel ??= clock.timer(maxSilenceMs, replace);
        },
        fail: end,
      };
      for await (const line of response.lines) {
        if (signal.aborted) break;
        if (!onLine(line)) continue;
        silence.cancel?.();
        silence.cancel = undefined;
        if (replaced !== undefined) replaced.hasDelivered = true;
      }
      return "closed";
    } catch (error) {
      if (error instanceof Relist) throw error;
      if (ended.by === "silence") return "replaced";
      throw ended.by ?? error;
    } finally {
      cancelTimeout();
      silence.cancel?.();
      current = undefined;
      signal.removeEventListener("abort", stop);
      attempt.abort();
    }
  };

  return {
    read,
    /** Ends the open watch if it stays silent. */
    expectEvent: (): void => current?.expectEvent(),
    /** Ends the open watch with this error. */
    fail: (error: Error): void => current?.fail(error),
  };
};
