/**
 * The probes and repairs of a resource's guard. Owner: the guarantee step.
 *
 * | value | set by | applies until |
 * | --- | --- | --- |
 * | last probe | a probe that got a response | the boundary hash or the server changes, or the boundary closes |
 * | last probe of the advance | any such probe | 30 s have passed, or the boundary hash changes |
 * | last repair | the start of a repair | 5 minutes have passed (after a failure: a backoff from 30 s), or the cause changes |
 * | last update of `verifiedTime` | a passed probe | 10 minutes have passed |
 */
import type { RoleScope, WeakerGuarantee } from "../../../boundary/port.ts";
import { backoffMs } from "../../../core/backoff.ts";
import { elapsed, type MonoTime } from "../../../core/time.ts";

/** Minimum interval between repairs of the same bypass, which need the table owner's credentials. */
const repairIntervalMs = 300_000;
/** A repair can fail briefly, as on a lock timeout. The first retry is at the next probe. */
const repairBackoff = { baseMs: 25_000, maxMs: repairIntervalMs };
/** The status is written at most this often for a new `verifiedTime` alone. */
const verifiedTimeIntervalMs = 600_000;

/** A probe with the boundary's hash and any bypass found. */
type CompletedProbe = Readonly<{
  hash: string;
  open: string | undefined;
  openCause?: string | undefined;
  consequence?: string | undefined;
  guarantee?: WeakerGuarantee | undefined;
  scope?: RoleScope | undefined;
  at: MonoTime;
}>;

type AdvanceProbe = Readonly<{ hash: string; denial: string | undefined; at: MonoTime }>;

export class ProbeMemory {
  #advance: AdvanceProbe | undefined;
  #last: CompletedProbe | undefined;
  #repair: { cause: string; at: MonoTime; failures: number; error?: string } | undefined;
  #shownAt: MonoTime | undefined;

  /** The last probe, if it was of the boundary with this hash. */
  last(hash: string): CompletedProbe | undefined {
    return this.#last?.hash === hash ? this.#last : undefined;
  }

  record(probe: CompletedProbe | undefined): void {
    this.#last = probe;
  }

  /** The last probe of the advance, if it was of the boundary with this hash. */
  lastAdvance(hash: string): AdvanceProbe | undefined {
    return this.#advance?.hash === hash ? this.#advance : undefined;
  }

  recordAdvance(probe: AdvanceProbe): void {
    this.#advance = probe;
  }

  /** Whether a repair may start now. If so, it counts as started. */
  admitRepair(cause: string, now: MonoTime): boolean {
    const last = this.#repair?.cause === cause ? this.#repair : undefined;
    const failures = last?.error === undefined ? 0 : last.failures;
    const waitMs = failures === 0 ? repairIntervalMs : backoffMs(failures, repairBackoff);
    if (last !== undefined && elapsed(last.at, now) < waitMs) return false;
    this.#repair = { cause, at: now, failures };
    return true;
  }

  /** Why the last repair failed, if it did. */
  get repairError(): string | undefined {
    return this.#repair?.error;
  }

  recordRepairFailure(error: string): void {
    if (this.#repair !== undefined)
      this.#repair = { ...this.#repair, failures: this.#repair.failures + 1, error };
  }

  /** Whether `verifiedTime` may be updated now. If so, it counts as updated. */
  admitVerifiedTime(now: MonoTime): boolean {
    if (this.#shownAt !== undefined && elapsed(this.#shownAt, now) < verifiedTimeIntervalMs) return false;
    this.#shownAt = now;
    return true;
  }
}
