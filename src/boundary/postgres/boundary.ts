/**
 * The high-water mark of one resource in PostgreSQL.
 *
 * A blocked advance returns its connection to the pool and retries in one of two wait slots. After a timeout it
 * terminates the blocking sessions. This keeps one blocked resource from delaying the others.
 */
import type { HolderId } from "../../core/lease.ts";
import { parseToken, type Token, noToken } from "../../core/token.ts";
import { elapsed } from "../../core/time.ts";
import type { Database, RunOptions } from "../../postgres/database.ts";
import { DatabaseError } from "../../postgres/errors.ts";
import type { Limiter } from "../../runtime/limiter.ts";
import { advance } from "../../postgres/statements/advance.ts";
import { type Blocker, evict, gateKey } from "../../postgres/statements/evict.ts";
import { currentLogin, grantIssuer } from "../../postgres/statements/grant-issuer.ts";
import { mark } from "../../postgres/statements/mark.ts";
import {
  adoptedEffects,
  lastCheckpoint,
  openEffects,
  taskActivity,
} from "../../postgres/statements/open-effects.ts";
import { enforce } from "../../postgres/statements/policy.ts";
import { reopen } from "../../postgres/statements/reopen.ts";
import { inPsql, type Statement } from "../../postgres/sql.ts";
import type { Clock } from "../../runtime/clock.ts";
import type { DesiredGuard } from "./install.ts";
import { type Advance, type Boundary, type Marks, unissued } from "../port.ts";
import { takeDecisions } from "./decisions.ts";
import { verifyGuard } from "./verification.ts";

export interface PostgresBoundaryDeps {
  database: Pick<Database, "run">;
  /** The two wait slots for blocked advances, shared by all resources in a database. */
  waiting: Limiter;
  /** `namespace/name`. */
  resource: string;
  /** Identity of this cluster. */
  issuer: string;
  clock: Pick<Clock, "mono" | "sleep" | "timer">;
  /** Sessions that block an advance for this long are terminated. The advance times out 1 s later. */
  evictAfterMs: number;
  /** Called for each terminated session. */
  onEvicted?: (pid: number) => void;
  /** The desired guard configuration. */
  wanted: DesiredGuard;
  /** Omitted if the user manages the guard. */
  install?: Boundary["install"];
}

/** Lock timeout for an advance that has no wait slot. */
const quickLockTimeoutMs = 200;
/** The server is considered unreachable after this long without a response. */
const responseTimeoutMs = 3_000;
/** After a failover, a read sent to the old primary delays reopening for this long. */
const readTimeoutMs = 5_000;
const graceMs = 1000;
const evictIntervalMs = 100;

const asString = (value: unknown): string => (typeof value === "string" ? value : "");

/** Maps a guard rejection to its outcome. Any other database error is `unknown`. */
const classifyError = (error: unknown): Advance => {
  if (!(error instanceof DatabaseError)) throw error;
  switch (error.sqlstate) {
    case "FNC01":
      return { outcome: "refused", mark: parseToken(asString(error.detail["accepted"])) ?? noToken };
    case "FNC06":
      return { outcome: "issuer_mismatch", issuer: asString(error.detail["issuer"]) };
    case "FNC07":
      return { outcome: "closed", closing: asString(error.detail["closing"]) };
    default:
      return { outcome: "unknown", message: error.message };
  }
};

const isBusy = (error: unknown): boolean =>
  error instanceof DatabaseError && ["55P03", "40001", "40P01"].includes(error.sqlstate ?? "");

const describeRemainingBlockers = (blockers: readonly Blocker[]): string =>
  blockers
    .filter(({ ended }) => !ended)
    .map(({ pid, prepared }) =>
      pid === 0
        ? `the prepared transaction ${prepared ?? "(name unknown)"}`
        : `session ${pid}, which only a superuser can terminate`,
    )
    .join(", ");

const forbidden = async (database: Pick<Database, "run">, signal?: AbortSignal): Promise<Marks> => {
  const [{ login } = { login: "" }] = await database.run(currentLogin, { signal });
  return { outcome: "forbidden", command: inPsql(grantIssuer(login)) };
};

export const makePostgresBoundary = (deps: PostgresBoundaryDeps): Boundary => {
  const { database, waiting, resource, issuer, clock, evictAfterMs, onEvicted, wanted, install } = deps;

  /** Waits for the blocking sessions, and terminates them after `evictAfterMs`. */
  const wait = async (
    token: Token,
    holder: HolderId,
    startedAt: number,
    signal?: AbortSignal,
  ): Promise<Advance> => {
    const leftMs = () => Math.max(1, Math.ceil(evictAfterMs + graceMs - (clock.mono() - startedAt)));
    let left: readonly Blocker[] = [];
    const done = new AbortController();
    // A session that is slow to exit is terminated repeatedly, but counted once.
    const counted = new Set<number>();
    const watch = async () => {
      await clock.sleep(Math.max(0, evictAfterMs - (clock.mono() - startedAt)), done.signal);
      const options = { urgent: true, withinMs: graceMs };
      const key = await queryOptional(gateKey(resource), options);
      for (;;) {
        // Not aborted when the advance succeeds, so that every terminated session is counted.
        left = await database.run(evict(resource, key?.gate), options);
        for (const { pid, ended } of left)
          if (ended && !counted.has(pid)) {
            counted.add(pid);
            onEvicted?.(pid);
          }
        await clock.sleep(evictIntervalMs, done.signal);
      }
    };
    const watching = watch().catch(() => undefined);
    try {
      const withinMs = leftMs();
      await database.run(advance(resource, token, holder, issuer), {
        lockMs: withinMs,
        withinMs: withinMs + 500,
        signal,
      });
      return { outcome: "ok" };
    } catch (error) {
      const outcome = classifyError(error);
      const who = describeRemainingBlockers(left);
      if (outcome.outcome === "unknown" && who !== "")
        return { outcome: "unknown", message: `${outcome.message}; blocked by ${who}` };
      return outcome;
    } finally {
      done.abort();
      await watching;
    }
  };

  /** Ignores database errors: older schemas lack effects and checkpoints, and `marks` reports outages. */
  const queryOptional = async <Row>(
    statement: Statement<Row>,
    options: RunOptions,
  ): Promise<Row | undefined> => {
    try {
      return (await database.run(statement, options))[0];
    } catch (error) {
      if (error instanceof DatabaseError || options.signal?.aborted) return undefined;
      throw error;
    }
  };

  return {
    async advance(token, holder, signal) {
      const startedAt = clock.mono();
      try {
        await database.run(advance(resource, token, holder, issuer), {
          lockMs: quickLockTimeoutMs,
          withinMs: responseTimeoutMs,
          signal,
        });
        return { outcome: "ok" };
      } catch (error) {
        if (signal?.aborted) return { outcome: "unknown", message: "the request was aborted" };
        if (!isBusy(error)) return classifyError(error);
      }
      let releaseSlot: () => void;
      try {
        releaseSlot = await waiting.take(signal);
      } catch {
        return { outcome: "unknown", message: "the request was aborted" };
      }
      try {
        return await wait(
          token,
          holder,
          startedAt + elapsed(startedAt, clock.mono()) - quickLockTimeoutMs,
          signal,
        );
      } catch (error) {
        if (signal?.aborted) return { outcome: "unknown", message: "the request was aborted" };
        throw error;
      } finally {
        releaseSlot();
      }
    },

    async marks(signal) {
      try {
        const [row] = await database.run(mark(resource), { signal, withinMs: readTimeoutMs });
        if (row === undefined) return { outcome: "missing" };
        if (row.issuer !== null && row.issuer !== issuer)
          return { outcome: "issuer_mismatch", issuer: row.issuer };
        return {
          outcome: "ok",
          granted: parseToken(row.granted) ?? noToken,
          refused: { stale: BigInt(row.stale), missing: BigInt(row.missing) },
          closing: row.issuer === null ? unissued : (row.closing ?? undefined),
        };
      } catch (error) {
        if (!(error instanceof DatabaseError)) {
          if (signal?.aborted) return { outcome: "unknown", message: "the request was aborted" };
          throw error;
        }
        // Distinguish a missing guard from an outage: it has to be installed.
        if (["FNC03", "3F000", "42883", "42P01", "42703"].includes(error.sqlstate ?? ""))
          return { outcome: "missing" };
        if (error.sqlstate === "42501") return forbidden(database, signal);
        return { outcome: "unknown", message: error.message };
      }
    },

    async reopen(token, holder, closing, signal) {
      try {
        const id = closing === unissued ? undefined : closing;
        const [row] = await database.run(reopen(resource, token, holder, id, issuer), { signal });
        if (row?.opened === true) return { outcome: "ok" };
        return { outcome: "unknown", message: "the boundary is already open or has a new closing id" };
      } catch (error) {
        if (signal?.aborted && !(error instanceof DatabaseError))
          return { outcome: "unknown", message: "the request was aborted" };
        return classifyError(error);
      }
    },

    takeDecisions: (signal) => takeDecisions(database, resource, signal),
    openEffects: (options = {}) => queryOptional(openEffects(resource), options),
    taskActivity: () => queryOptional(taskActivity(resource), {}),
    adoptedEffects: async (tokens) => (await queryOptional(adoptedEffects(resource, tokens), {}))?.adopted,
    checkpointMs: async (signal) =>
      (await queryOptional(lastCheckpoint(resource), { signal }))?.ago ?? undefined,

    async verify(signal) {
      // Only an explicit Enforce ends a manually configured audit. If this fails, verification reports the difference.
      if (wanted.enforcement === "Enforce")
        await queryOptional(enforce(resource), { lockMs: graceMs, signal });
      return verifyGuard(database, resource, wanted, signal);
    },
    ...(install !== undefined && { install }),
  };
};
