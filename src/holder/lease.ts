/**
 * What a holder believes of its right, for whoever listens.
 *
 * The state is stepped by src/core/hold.ts alone. A timer on `safeUntil` makes a right lost even while a renewal hangs;
 * where that timer is late itself (a stopped process, a blocked loop), the deadline is judged by whatever comes first.
 */
import { FencelineError } from "../core/error.ts";
import type { Guarantee } from "../core/resource.ts";
import { type Hold, type HoldEvent, type HoldState, safeForMs, shownState, stepHold } from "../core/hold.ts";
import type { LossReason } from "../core/loss.ts";
import type { MonoTime } from "../core/time.ts";
import type { Token } from "../core/token.ts";
import type { Clock } from "../runtime/clock.ts";
import type { Logger } from "../runtime/logger.ts";
import type { LogFields } from "../runtime/redact.ts";
import { errorOf } from "../core/message.ts";

/** The lease was lost. This is also the abort reason of the `lost` signal. */
export class HoldLost extends FencelineError {
  readonly code = "lost";
  readonly resource: string;
  readonly reason: LossReason;
  constructor(resource: string, reason: LossReason, options?: ErrorOptions) {
    super(`the right to ${resource} is lost: ${reason}`, options);
    this.name = "HoldLost";
    this.resource = resource;
    this.reason = reason;
  }
}

/** A right as people and apps see it at one moment. */
export interface HoldView {
  state: HoldState;
  /** While `held` or `uncertain`. */
  token?: Token;
  guarantee?: Guarantee;
  /** Effects outside without a known end when it was granted: what owners before may have left. */
  openEffects?: number;
  /** Milliseconds for which the right is still safe. */
  safeForMs: number;
  /** With `lost`. */
  reason?: LossReason;
  /** Who holds it, as the Lease says, while this one waits. */
  waitingFor?: string;
  /** How many wait before this one, on the replica that answered last. */
  ahead?: number;
  /** With `waitingFor`: who has it and since when, in one line. */
  detail?: string;
  /** Why the last call failed, in one line, until one succeeds. */
  trouble?: string;
}

/** What is worth knowing beside the state; it decides nothing. */
export type HoldNotes = Pick<
  HoldView,
  "guarantee" | "openEffects" | "waitingFor" | "ahead" | "detail" | "trouble"
>;

export interface Right {
  /** The state after `event`; `notes` replace those before. Notifies listeners of what changed. */
  step: (event: HoldEvent, notes?: HoldNotes) => Hold;
  /** As {@link step} where only time passed. */
  now: (notes?: HoldNotes) => Hold;
  notes: () => HoldNotes;
  view: () => HoldView;
  /** `listener` hears every change from now on; returns what ends that. */
  subscribe: (listener: (view: HoldView) => void) => () => void;
  /** Aborted with {@link HoldLost} on loss. */
  readonly lost: AbortSignal;
}

interface RightDeps {
  resource: string;
  /** What it begins as. */
  first: Hold;
  clock: Clock;
  log: Logger;
  /** Identifies the attempt in the log line of a loss. */
  logFields: () => LogFields;
}

const tick: HoldEvent = { kind: "tick" };

export const makeRight = ({ resource, first, clock, log, logFields }: RightDeps): Right => {
  const lost = new AbortController();
  const listeners = new Set<(view: HoldView) => void>();
  let hold = first;
  let notes: HoldNotes = {};
  let notified = "";
  let cancelTimer: (() => void) | undefined;

  const viewOf = (hold: Hold, now: MonoTime): HoldView => ({
    ...notes,
    state: shownState(hold),
    safeForMs: safeForMs(hold, now),
    ...(hold.state === "held" || hold.state === "uncertain" ? { token: hold.token } : {}),
    ...(hold.state === "lost" ? { reason: hold.reason } : {}),
  });

  const notify = (now: MonoTime): void => {
    const view = viewOf(hold, now);
    const text = Object.entries({ ...view, safeForMs: 0 }).join();
    if (text === notified) return;
    notified = text;
    for (const listener of listeners) {
      try {
        listener(view);
      } catch (error) {
        const failed = errorOf(error);
        log.error({ resource, error: failed }, "a listener of a hold failed");
      }
    }
  };

  /** A timer may fire a little early by this clock: then it is set again. */
  const arm = (): void => {
    cancelTimer?.();
    if (hold.state !== "held" && hold.state !== "uncertain") return;
    cancelTimer = clock.timer(safeForMs(hold, clock.mono()), () => {
      step(tick);
      arm();
    });
  };

  const step = (event: HoldEvent, next: HoldNotes = notes, now: MonoTime = clock.mono()): Hold => {
    const before = hold;
    hold = stepHold(hold, event, now);
    // Most who ask find that nothing has changed.
    if (hold === before && next === notes) return hold;
    notes = next;
    if (hold !== before) arm();
    if (hold.state === "lost" && before.state !== "lost") {
      log.warn({ resource, ...logFields(), reason: hold.reason }, "lease lost");
      lost.abort(new HoldLost(resource, hold.reason));
    }
    notify(now);
    return hold;
  };

  arm();
  return {
    step,
    now: (notes) => step(tick, notes),
    notes: () => notes,
    view() {
      const now = clock.mono();
      return viewOf(step(tick, notes, now), now);
    },
    subscribe(listener) {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
    lost: lost.signal,
  };
};
