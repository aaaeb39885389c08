/**
 * One acquisition from the first request to the release: the loop behind agent, `exec` and client library.
 *
 * What may be believed is decided by src/core/hold.ts; here it is only asked at the right moments. A request without an
 * answer is repeated with the same attempt: it is the same acquisition, whatever became of the first.
 */
import { traceIdOf } from "../api/headers.ts";
import type { Hold } from "../core/hold.ts";
import type { LossReason } from "../core/loss.ts";
import { after, elapsed, monoTime } from "../core/time.ts";
import type { Token } from "../core/token.ts";
import type { Clock } from "../runtime/clock.ts";
import type { RuntimeDeps } from "../runtime/deps.ts";
import { findAbandonedGrant, mayHaveCommitted } from "./abandoned-grant.ts";
import type { CoordinatorClient, Reply } from "./client.ts";
import {
  answerMs,
  releaseMs,
  renewAnswerMs,
  renewEveryMs,
  renewLateMs,
  renewRetryMs,
  settleMs,
} from "./backoff.ts";
import { type HoldNotes, type HoldView, makeRight } from "./lease.ts";
import {
  type AcquireAnswer,
  type HoldOptions,
  type KnownGrant,
  type NoGrant,
  type Resume,
  slept,
  untilGranted,
  type WaitEnd,
} from "./wait.ts";
import type { Grant, Term } from "./wire.ts";
import { errorOf } from "../core/message.ts";

export interface HolderDeps extends RuntimeDeps {
  client: CoordinatorClient;
}

export type ReleaseEnd =
  | { kind: "released" }
  /** The coordinator says that the right was not there any more. */
  | { kind: "gone"; reason: LossReason }
  /** Nobody knows; it ends with its term at the latest. */
  | { kind: "unknown"; detail: string }
  | { kind: "never_held" };

export interface HolderAttempt {
  readonly resource: string;
  readonly attempt: string;
  /** Settles once; never rejects. */
  readonly granted: Promise<WaitEnd>;
  /** Aborted with a HoldLost on loss. Final: this attempt never holds again. */
  readonly lost: AbortSignal;
  /** The state now: the deadline is judged before anything is reported. */
  view(): HoldView;
  subscribe(listener: (view: HoldView) => void): () => void;
  /** Renews no more and gives nothing back: the right runs out by its own term, and is then lost by `deadline`. */
  letGo(): void;
  /**
   * Ends the wait or the renewals and gives the right back; each request takes at most 2 s. To be called in every case,
   * once the work is over: also after a wait without a right (a grant may have come too late to be one) and after a
   * loss by `deadline` (a renewal that was under way may have kept the lease alive). Asks again after an end that was
   * `unknown`.
   */
  release(): Promise<ReleaseEnd>;
}

export interface Holder {
  /** Starts at once. `signal` ends the wait; what is held is given back by `release`. */
  hold(options: HoldOptions, signal?: AbortSignal): HolderAttempt;
}

export const makeHolder = (deps: HolderDeps): Holder => ({
  hold: (options, signal) => start(deps, options, signal),
});

/** What is shown of a grant for as long as it lasts. */
const notesOf = ({ guarantee, openEffects }: Grant): HoldNotes => ({
  guarantee,
  ...(openEffects === undefined ? {} : { openEffects }),
});

const start = (
  { client, clock, random, log }: HolderDeps,
  options: HoldOptions,
  signal: AbortSignal | undefined,
): HolderAttempt => {
  const { resource, label, resume } = options;
  const attempt = options.attempt ?? random.uuid();
  let known: KnownGrant | undefined;
  const logFields = () => ({ holder: known?.holder, token: known?.token, traceId: traceIdOf(attempt) });
  const right = makeRight({ resource, first: firstOf(resume, clock), clock, log, logFields });
  const granted = Promise.withResolvers<WaitEnd>();
  /** Aborted when nothing more is asked for: on loss, at the end of the wait without a right, by release. */
  const over = new AbortController();
  const stop = (): void => over.abort();
  right.lost.addEventListener("abort", stop, { once: true });
  const giveUpAt = after(clock.mono(), Math.max(options.waitMs ?? Infinity, settleMs));
  let maybeCommitted = false;
  let waiting = true;

  const endWait = (end: WaitEnd): void => {
    waiting = false;
    signal?.removeEventListener("abort", giveUp);
    if (end.kind !== "granted") right.step({ kind: "released" });
    granted.resolve(end);
  };
  const giveUp = (): void => {
    if (waiting) stop();
  };
  signal?.addEventListener("abort", giveUp, { once: true });
  if (signal?.aborted) giveUp();

  const acquire = async (waitMs: number, waitedMs: number): Promise<Reply<Grant>> => {
    const reply = await client.acquire(
      resource,
      { attempt, waitMs, waitedMs, label },
      waitMs + answerMs,
      over.signal,
    );
    maybeCommitted ||= mayHaveCommitted(reply);
    return reply;
  };

  const held = (token: Token) => ({ attempt, token });

  const run = async (): Promise<void> => {
    const end =
      resume === undefined
        ? await untilGranted({ options, clock, random, right, over: over.signal, acquire })
        : takeUp(resume);
    if (end.kind === "granted") {
      if (resume === undefined) acceptGrant(end);
      await keepRenewing(end);
    }
    if (waiting) endWait(withoutRight(right.now(), end));
  };

  const takeUp = ({ grant }: Resume): AcquireAnswer => {
    known = { ...grant, sentAt: after(clock.mono(), -grant.leaseDurationMs) };
    right.now(notesOf(grant));
    return { kind: "granted", ...known };
  };

  const acceptGrant = (answer: KnownGrant): void => {
    known = answer;
    const { token, sentAt, leaseDurationMs: termMs, configuredDurationMs: configuredMs } = answer;
    right.step({ kind: "answered", token, sentAt, termMs, configuredMs }, notesOf(answer));
    options.onTerm?.(answer);
  };

  /** A bug: the state is left to the deadline, which a right without renewals meets soon. */
  const failed = (error: unknown): void => {
    const cause = errorOf(error);
    log.error({ resource, attempt, error: cause }, "the holder's loop failed");
    endWait({ kind: "unreachable", detail: cause.message });
    right.step({ kind: "doubt" });
  };

  /** Until the right is lost or given back. A grant with too little time left is renewed before it is reported. */
  const keepRenewing = async (grant: KnownGrant): Promise<void> => {
    const { token } = grant;
    const notes = notesOf(grant);
    let everyMs = renewEveryMs(grant);
    let next = right.now().state === "renewing" ? clock.mono() : after(grant.sentAt, everyMs);
    /** When the newest renewal that was answered was sent. */
    let answered = grant.sentAt;
    let failures = 0;

    const reportHeld = (): void => {
      if (waiting && !over.signal.aborted && right.now().state === "held")
        endWait({ ...grant, kind: "granted" });
    };

    /** `late`: newer renewals were sent since, so that a failure of this one is ignored. */
    const handleReply = (reply: Reply<Term>, late: boolean): void => {
      if (over.signal.aborted) return;
      if (reply.kind === "ok") {
        const { sentAt, value } = reply;
        // A renewal that was sent later has been answered already: its term is the one in the Lease.
        if (sentAt < answered) return;
        answered = sentAt;
        failures = 0;
        everyMs = renewEveryMs(value);
        next = after(sentAt, everyMs);
        right.step({ kind: "answered", token, sentAt, termMs: value.leaseDurationMs }, notes);
        options.onTerm?.({ ...grant, ...value, sentAt });
        return reportHeld();
      }
      const problem = reply.kind === "refused" ? reply.problem : undefined;
      if (problem?.code === "lost") {
        const reason = problem.reason ?? "superseded";
        return void right.step({ kind: "refused", reason }, { ...notes, trouble: problem.detail });
      }
      // An earlier renewal was answered meanwhile: the next one is not due yet.
      if (late || clock.mono() < next) return;
      failures += 1;
      const detail = reply.kind === "refused" ? reply.problem.detail : reply.message;
      next = after(clock.mono(), renewRetryMs(failures, everyMs, problem?.retryAfterMs, random));
      const { state } = right.step({ kind: "doubt" }, { ...notes, trouble: detail });
      log.warn({ resource, attempt, error: detail }, "a renewal failed");
      if (state !== "renewing" || clock.mono() < giveUpAt) return;
      endWait({ kind: "unreachable", detail, ...(problem && { code: problem.code }) });
      stop();
    };

    reportHeld();
    for (;;) {
      const due = next;
      await slept(clock, elapsed(clock.mono(), due), over.signal);
      // A process that stood still may find this timer due before that of the deadline.
      right.now();
      if (over.signal.aborted) return;
      // The answer to a late renewal came meanwhile.
      if (next !== due) continue;
      const asked = client.renew(resource, held(token), renewAnswerMs(everyMs), over.signal, failures > 0);
      const reply = await inTime(clock, asked, renewLateMs(everyMs), (late) => handleReply(late, true));
      handleReply(reply, false);
    }
  };

  const giveBack = async (): Promise<ReleaseEnd> => {
    stop();
    await running;
    const hold = right.now();
    if (known === undefined) {
      const token = maybeCommitted
        ? await findAbandonedGrant({ client, clock }, resource, attempt)
        : undefined;
      if (token !== undefined) await client.release(resource, held(token), releaseMs);
      return { kind: "never_held" };
    }
    if (hold.state === "lost" && hold.reason !== "deadline") return { kind: "gone", reason: hold.reason };
    const reply = await client.release(resource, held(known.token), releaseMs);
    right.step({ kind: "released" });
    switch (reply.kind) {
      case "ok":
        return reply.value.released ? { kind: "released" } : { kind: "gone", reason: reply.value.reason };
      case "refused":
        return { kind: "unknown", detail: reply.problem.detail };
      case "silent":
        return { kind: "unknown", detail: reply.message };
    }
  };

  const running = run().catch(failed);
  let releasing: Promise<ReleaseEnd> | undefined;
  const release = async (): Promise<ReleaseEnd> => {
    const end = await (releasing ??= giveBack());
    if (end.kind === "unknown") releasing = undefined;
    return end;
  };
  return {
    resource,
    attempt,
    granted: granted.promise,
    lost: right.lost,
    view: right.view,
    subscribe: right.subscribe,
    letGo() {
      stop();
      right.step({ kind: "doubt" }, { ...right.notes(), trouble: "it is not renewed any more" });
    },
    release,
  };
};

/** The reply, or silence once it is late; then `late` hears it when it comes after all. */
const inTime = <T>(
  clock: Clock,
  asked: Promise<Reply<T>>,
  lateMs: number,
  late: (reply: Reply<T>) => void,
): Promise<Reply<T>> =>
  new Promise((resolve, reject) => {
    let settle: (reply: Reply<T>) => void = resolve;
    const cancel = clock.timer(lateMs, () => {
      resolve({
        kind: "silent",
        message: `the coordinator did not answer within ${lateMs} ms`,
        lasting: false,
      });
      settle = late;
    });
    asked.finally(cancel).then((reply) => settle(reply), reject);
  });

/** What a process before this one was promised is doubted until it is renewed. */
const firstOf = (resume: Resume | undefined, clock: Clock): Hold =>
  resume === undefined
    ? { state: "waiting" }
    : {
        state: "uncertain",
        token: resume.grant.token,
        sentAt: monoTime(-Infinity),
        safeUntil: after(clock.mono(), resume.safeForMs),
      };

/** How the wait ended for one whose grant never became a right. */
const withoutRight = (hold: Hold, end: AcquireAnswer): NoGrant => {
  if (hold.state === "lost") return { kind: "lost", reason: hold.reason };
  return end.kind === "granted" ? { kind: "given_up" } : end;
};
