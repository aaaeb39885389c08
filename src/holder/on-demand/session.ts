/**
 * The locks of one granted request, and the response that reports their state. Its tokens never change (D2).
 *
 * | Cause | Last line | Leases |
 * | --- | --- | --- |
 * | `closed`: the caller disconnects (D3) | – | released |
 * | `released`: `POST /release` | `released`, or `lost` if the release finds a loss | released |
 * | `lost`: one lease is lost | `lost`, with that lease's reason | released if `Fenced` or lost, others expire |
 * | `max_duration` (D4), `stopped` | `lost`, with the cause as its reason | released if `Fenced`, others expire |
 *
 * In the last two rows the work may still be running, and only an enforced boundary makes an immediate successor safe.
 */
import type { ServerResponse } from "node:http";
import { formatConnectionOptions } from "../../core/connection-tokens.ts";
import { after, type MonoTime } from "../../core/time.ts";
import type { Clock } from "../../runtime/clock.ts";
import type { ReleaseEnd } from "../holder.ts";
import type { HeldLease } from "./leases.ts";
import type { EndCause, LockTask } from "./task.ts";

export type SessionState =
  | { state: "held" | "uncertain" | "released" }
  | { state: "lost"; reason: string; resource?: string; key?: string | undefined };

export interface LockSession {
  readonly url: string;
  readonly leases: readonly HeldLease[];
  readonly task: LockTask | undefined;
  /** Checks the deadlines first, so that the result is correct after a pause. */
  state(): SessionState;
  /** Restarts the maximum duration, by default with its last value. Returns that value. */
  extend(maxMs: number | undefined): number | undefined;
  /** Later calls return the result of the first, which is the worst result of any lease. */
  end(cause: EndCause): Promise<ReleaseEnd>;
  /** Resolves when the response has ended and each release has had its first try. */
  readonly ended: Promise<ReleaseEnd>;
}

interface SessionDeps extends Pick<LockSession, "url" | "leases" | "task"> {
  maxMs: number | undefined;
  response: ServerResponse;
  clock: Clock;
}

/** The state is repeated this often, so that a caller can detect a paused server and needs no infinite read timeout. */
const heartbeatMs = 15_000;

/** A coordinator that does not name the boundary may have a gateway too. */
export const hasGateway = ({ grant }: HeldLease): boolean => (grant.boundary ?? "Gateway") === "Gateway";

const describeGrant = ({ url, leases, task }: SessionDeps) => ({
  state: "held",
  url,
  connectionOptions: formatConnectionOptions(
    leases.map(({ resource, key, grant }) => ({ resource, key, token: grant.token })),
  ),
  locks: leases.map((lease, index) => ({
    resource: lease.resource,
    key: lease.key,
    token: lease.grant.token.toString(),
    guarantee: lease.grant.guarantee,
    fencedTransactions: lease.grant.fencedTransactions,
    gatewayUrl: hasGateway(lease) ? `${url}/gateway/${index}` : undefined,
  })),
  task: task?.description,
});

const worstOf = (ends: readonly ReleaseEnd[]): ReleaseEnd =>
  ends.find((end) => end.kind === "gone" && end.reason !== "released") ??
  ends.find((end) => end.kind === "unknown") ?? { kind: "released" };

/** The first line also sends the headers. */
export const writeLine = (response: ServerResponse, line: object): void => {
  const text = `${JSON.stringify(line)}\n`;
  if (!response.headersSent)
    response.writeHead(200, {
      "content-type": "application/x-ndjson",
      "cache-control": "no-store",
      connection: "close",
    });
  response.write(text);
};

/** Sends the grant, and then each change of state. */
export const startSession = (deps: SessionDeps): LockSession => {
  const { url, leases, task, response, clock } = deps;
  const ended = Promise.withResolvers<ReleaseEnd>();
  let last: SessionState | undefined;
  let reported = "held";
  let maxMs: number | undefined;
  let deadline: MonoTime | undefined;
  let cancelDeadline: (() => void) | undefined;

  const finish = (line: SessionState): void => {
    if (!response.writableEnded) response.end(`${JSON.stringify(line)}\n`);
  };

  const releaseAll = async (cause: EndCause): Promise<ReleaseEnd> => {
    await task?.end(cause);
    if (cause !== "closed" && cause !== "released")
      for (const lease of leases)
        if (lease.grant.guarantee !== "Fenced" && !lease.lost.aborted) lease.abandon();
    const result = worstOf(await Promise.all(leases.map((lease) => lease.release())));
    finish(result.kind === "gone" ? { state: "lost", reason: result.reason } : { state: "released" });
    return result;
  };

  const end = (cause: EndCause, line?: SessionState): Promise<ReleaseEnd> => {
    if (last !== undefined) return ended.promise;
    last =
      line ??
      (cause === "closed" || cause === "released" ? { state: "released" } : { state: "lost", reason: cause });
    cancelDeadline?.();
    cancelHeartbeat();
    if (last.state === "lost") finish(last);
    ended.resolve(releaseAll(cause));
    return ended.promise;
  };

  const state = (): SessionState => {
    let isUncertain = false;
    for (const { holding, resource, key } of leases) {
      const { state, reason = "deadline" } = holding.view();
      if (state === "lost") void end("lost", { state, reason, resource, key });
      isUncertain ||= state !== "held";
    }
    if (deadline !== undefined && clock.mono() >= deadline) void end("max_duration");
    return last ?? { state: isUncertain ? "uncertain" : "held" };
  };

  const report = (repeat: boolean): void => {
    const now = state();
    // Lines for a caller that does not read must not accumulate.
    if (last !== undefined || response.writableNeedDrain || (now.state === reported && !repeat)) return;
    reported = now.state;
    writeLine(response, now);
  };

  const beat = (): void => {
    cancelHeartbeat = clock.timer(heartbeatMs, beat);
    report(true);
  };

  const extend = (nextMs: number | undefined): number | undefined => {
    maxMs = nextMs ?? maxMs;
    if (maxMs === undefined || last !== undefined) return maxMs;
    cancelDeadline?.();
    deadline = after(clock.mono(), maxMs);
    cancelDeadline = clock.timer(maxMs, () => void end("max_duration"));
    return maxMs;
  };

  writeLine(response, describeGrant(deps));
  let cancelHeartbeat = clock.timer(heartbeatMs, beat);
  extend(deps.maxMs);
  for (const { holding } of leases) holding.subscribe(() => report(false));
  response.on("close", () => void end("closed"));
  report(false);
  return { url, leases, task, state, extend, end, ended: ended.promise };
};
