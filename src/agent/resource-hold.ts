/**
 * Tracks one resource of the pod: its current attempt, the application's files and the saved state.
 *
 * An attempt that has ended never regains the lease; the hold starts a new attempt instead.
 */
import { deriveTraceId } from "../api/http/headers.ts";
import type { LossReason } from "../core/loss.ts";
import { isLive } from "../core/pod-holds.ts";
import type { HeldBody } from "../holder/client.ts";
import type { Holder, HolderAttempt, ReleaseEnd } from "../holder/holder.ts";
import type { HoldView } from "../holder/lease.ts";
import type { LockRef } from "../holder/lock-order.ts";
import type { WaitEnd } from "../holder/wait.ts";
import type { Grant } from "../holder/wire.ts";
import type { Random } from "../runtime/clock.ts";
import type { Logger } from "../runtime/logger.ts";
import type { Moments } from "../runtime/saved-deadline.ts";
import type { AppFiles } from "./files.ts";
import type { SavedHolds, SavedHold } from "./saved-holds.ts";
import { errorOf } from "../core/message.ts";

export interface ResourceHoldDeps {
  holder: Holder;
  saved: SavedHolds;
  moments: Moments;
  files: AppFiles;
  random: Random;
  log: Logger;
  /** The holder's display name. */
  label: string | undefined;
  key?: string | undefined;
  /** Whether the pod has the connection-tokens annotation. */
  usesConnectionTokens: boolean;
}

export interface ResourceHold {
  /** The resource name without its namespace. */
  readonly name: string;
  /** `namespace/name`. */
  readonly resource: string;
  readonly key: string | undefined;
  view: () => HoldView;
  /** The attempt and its token, while it has one. */
  held(): HeldBody | undefined;
  /** Whether the application released the lease itself. */
  finished(): boolean;
  subscribe(listener: (view: HoldView) => void): () => void;
  /** Restores a previous agent's state. Call it once, before any other method. */
  restore(): void;
  /** Acquires with a new attempt, or with the one that got no response. Resolves when the wait ends. */
  acquire(options: { waitMs?: number; contactMs?: number }, signal: AbortSignal): Promise<WaitEnd>;
  /** Records why the next request is delayed. */
  trouble(text: string): void;
  /** Releases the lease. The state becomes `next`, except that `released` does not replace `lost`. */
  release(next: "waiting" | "released"): Promise<ReleaseEnd>;
  /** Releases at the application's request. */
  finish(): Promise<ReleaseEnd>;
  /** Stops renewing, so that the lease expires. */
  letGo(): void;
  /** Forgets an attempt that is over. */
  forget(): void;
  /** Writes the current state to the state volume and the application's files. Throws if a write fails. */
  persist(): void;
}

const endReason = ({ state, reason }: HoldView): LossReason | undefined => {
  if (state === "lost") return reason ?? "deadline";
  return state === "released" ? "released" : undefined;
};

/** Negative past the deadline, so that saving the state again does not extend the outage tolerance. */
const untilDeadlineMs = ({ safeForMs, overdueMs = 0 }: HoldView): number => safeForMs - overdueMs;

/** A tolerance that has ended, for example with the lease, must not apply again after a restart. */
const toSavedGrant = (grant: Grant, { toleratedForMs }: HoldView): Grant =>
  toleratedForMs === undefined ? { ...grant, outageToleranceMs: undefined } : grant;

export const makeResourceHold = (namespace: string, name: string, deps: ResourceHoldDeps): ResourceHold => {
  const { holder, saved, moments, files, random, log, key } = deps;
  const resource = `${namespace}/${name}`;
  const listeners = new Set<(view: HoldView) => void>();
  let current: HolderAttempt | undefined;
  let grant: Grant | undefined;
  let attempt: string | undefined;
  /** The state reported while there is no attempt. */
  let idleView: HoldView = { state: "waiting", safeForMs: 0 };
  let finished = false;

  const view = (): HoldView => current?.view() ?? idleView;

  const toSavedHold = (seen: HoldView): SavedHold | undefined => {
    if (attempt === undefined) return undefined;
    const ended = finished ? "released" : endReason(seen);
    return {
      attempt,
      ...(grant === undefined
        ? {}
        : { grant: toSavedGrant(grant, seen), deadline: moments.in(untilDeadlineMs(seen)) }),
      ...(ended === undefined ? {} : { ended }),
      ...(ended === "released" && !finished ? { interrupted: true } : {}),
    };
  };

  const show = (seen: HoldView): void =>
    files.write({
      state: seen.state,
      token: seen.token?.toString(),
      holding: `${JSON.stringify(toHoldingBody({ resource, key }, seen, moments))}\n`,
    });

  // Save a grant before the application sees it, but expose a loss before saving it.
  const settle = (): void => {
    const seen = view();
    if (!isLive(seen)) show(seen);
    saved.write(name, toSavedHold(seen));
    if (isLive(seen)) show(seen);
  };

  /** The last logged reason for waiting. */
  let logged: string | undefined;
  const logWait = ({ state, trouble, detail }: HoldView): void => {
    const why = state === "waiting" ? (trouble ?? detail) : undefined;
    if (why !== undefined && why !== logged) log.info({ resource, why }, "waiting");
    // Keep the reason across retries so that it is logged only once.
    if (why !== undefined || state !== "waiting") logged = why;
  };

  const changed = (): void => {
    const seen = view();
    logWait(seen);
    for (const listener of listeners) listener(seen);
    try {
      settle();
    } catch (error) {
      const failed = errorOf(error);
      log.error({ resource, error: failed }, "cannot write the lease state");
    }
  };

  const onTiming = (known: Grant): void => {
    grant = known;
    changed();
  };

  const attach = (holding: HolderAttempt): void => {
    current = holding;
    holding.subscribe(() => {
      if (current === holding) changed();
    });
  };

  const detach = (next: HoldView): HolderAttempt | undefined => {
    const before = current;
    current = undefined;
    idleView = next;
    return before;
  };

  const releaseAttempt = async (holding: HolderAttempt | undefined): Promise<ReleaseEnd> => {
    const end = (await holding?.release()) ?? { kind: "never_held" };
    const fields = { resource, outcome: end.kind };
    if (end.kind === "released") log.info(fields, "released the lease");
    else if (end.kind === "gone") log.info({ ...fields, reason: end.reason }, "the lease had already ended");
    else if (end.kind === "unknown")
      log.warn(
        { ...fields, error: end.detail },
        "release outcome unknown; the lease may be held until it expires",
      );
    return end;
  };

  const giveBack: ResourceHold["release"] = async (next) => {
    if (next === "released") {
      const end = await releaseAttempt(current);
      if (current === undefined && idleView.state === "waiting")
        idleView = { state: "released", safeForMs: 0 };
      changed();
      return end;
    }
    const before = detach({ state: "waiting", safeForMs: 0 });
    attempt = undefined;
    grant = undefined;
    finished = false;
    changed();
    return releaseAttempt(before);
  };

  return {
    name,
    resource,
    key,
    view,
    held() {
      const { token } = view();
      return attempt === undefined || token === undefined ? undefined : { attempt, token };
    },
    finished: () => finished,
    subscribe(listener) {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
    restore() {
      const savedHold = saved.read(name);
      attempt = savedHold?.attempt;
      grant = savedHold?.grant;
      finished = savedHold?.ended === "released" && savedHold.interrupted !== true;
      if (savedHold?.grant === undefined) {
        if (finished) idleView = { state: "released", safeForMs: 0 };
      } else {
        const over = savedHold.deadline === undefined || savedHold.ended !== undefined;
        const safeForMs = over || savedHold.deadline === undefined ? 0 : moments.until(savedHold.deadline);
        const resumed = over ? { ...savedHold.grant, outageToleranceMs: undefined } : savedHold.grant;
        log.info({ resource, attempt, token: savedHold.grant.token, safeForMs }, "restoring a saved lease");
        const holding = holder.hold({
          resource,
          key,
          attempt: savedHold.attempt,
          label: deps.label,
          resume: { grant: resumed, safeForMs },
          onTiming,
        });
        if (finished) {
          idleView = { state: "released", safeForMs: 0 };
          void releaseAttempt(holding);
        } else if (savedHold.ended !== undefined && savedHold.ended !== "deadline") {
          idleView = { state: "lost", reason: savedHold.ended, safeForMs: 0 };
        } else {
          attach(holding);
        }
      }
      settle();
    },
    async acquire({ waitMs, contactMs }, signal) {
      const own = (attempt ??= random.uuid());
      idleView = { state: "waiting", safeForMs: 0 };
      settle();
      const holding = holder.hold(
        { resource, key, attempt: own, label: deps.label, waitMs, contactMs, onTiming },
        signal,
      );
      attach(holding);
      changed();
      const end = await holding.granted;
      if (end.kind === "granted") {
        const { token, guarantee, openEffects } = end;
        log.info(
          {
            resource,
            key,
            attempt: own,
            holder: end.holder,
            traceId: deriveTraceId(own),
            token,
            guarantee,
            openEffects,
          },
          "granted",
        );
        if (deps.usesConnectionTokens && end.fencedTransactions && !end.connectionTokens)
          log.warn(
            { resource },
            "fenceline.dev/connection-tokens does not fence this resource, which has transactionRoles: call fenceline.enter in each transaction, or guard its tables and set connectionTokens: true",
          );
        return end;
      }
      if (current === holding) {
        detach({ state: finished ? "released" : "waiting", safeForMs: 0 });
        attempt = undefined;
        grant = undefined;
        changed();
      }
      // The grant may have arrived too late to be usable.
      await releaseAttempt(holding);
      return end;
    },
    trouble(text) {
      if (current !== undefined || idleView.state !== "waiting") return;
      idleView = { ...idleView, trouble: text };
      changed();
    },
    release: giveBack,
    async finish() {
      finished = true;
      // Save first, so that an agent restarted during the release does not renew this lease.
      changed();
      return giveBack("released");
    },
    letGo: () => current?.letGo(),
    forget() {
      detach({ state: "waiting", safeForMs: 0 });
      attempt = undefined;
      grant = undefined;
      changed();
    },
    persist: settle,
  };
};

/** The holding object of the HTTP API and `holding.json`. */
export const toHoldingBody = ({ resource, key }: LockRef, seen: HoldView, moments: Moments) => ({
  resource,
  ...(key === undefined ? {} : { key }),
  state: seen.state,
  token: seen.token?.toString() ?? null,
  guarantee: seen.guarantee ?? null,
  safeForMs: Math.floor(seen.safeForMs),
  /** The deadline in milliseconds since boot, which readers can compare with /proc/uptime. */
  safeUntilUptimeMs: isLive(seen) ? floorOrNull(moments.in(untilDeadlineMs(seen)).uptime) : null,
  ...(seen.toleratedForMs === undefined ? {} : { toleratedForMs: Math.floor(seen.toleratedForMs) }),
  ...(seen.openEffects === undefined ? {} : { openEffects: seen.openEffects }),
  ...(seen.reason === undefined ? {} : { reason: seen.reason }),
  ...(seen.waitingFor === undefined ? {} : { waitingFor: seen.waitingFor }),
  ...(seen.ahead === undefined ? {} : { ahead: seen.ahead }),
  ...(seen.trouble === undefined ? {} : { trouble: seen.trouble }),
});

const floorOrNull = (value: number | null): number | null => (value === null ? null : Math.floor(value));
