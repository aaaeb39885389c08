/**
 * Behind the gateway there is nothing that compares tokens: the mark of a resource stands in the ledger's database, and the
 * gateway lets nothing leave under a lower one.
 */
import { z } from "zod";
import type { Database } from "../../postgres/database.ts";
import { DatabaseError } from "../../postgres/errors.ts";
import { makeLimiter } from "../../runtime/limiter.ts";
import { sql } from "../../postgres/sql.ts";
import { noToken, type Token } from "../../core/token.ts";
import type { Clock } from "../../runtime/clock.ts";
import type { Boundary } from "../port.ts";
import { makePostgresBoundary } from "../postgres/boundary.ts";
import type { BoundaryDriver } from "../definition.ts";

export interface GatewayDriverDeps {
  /** That of the ledger, by a login that is a member of fenceline_issuer. */
  database: Pick<Database, "run"> & { where(): Promise<string> };
  /** Identity of this cluster. */
  issuer: string;
  clock: Clock;
  /** Called for each session that was ended because it held up an advance. */
  onEvicted?: (pid: number) => void;
}

const evictAfterMs = 1_000;
/** As for every database: advances that wait do not take all of its connections. */
const waitingMost = 2;

/** The mark is made with the first look at a resource, and raised before each grant is answered. */
export const makeGatewayDriver = ({
  database,
  issuer,
  clock,
  onEvicted,
}: GatewayDriverDeps): BoundaryDriver => {
  const waiting = makeLimiter(waitingMost);
  return async ({ namespace, name, boundary: { advance } }) => {
    const resource = `${namespace}/${name}`;
    let through: string;
    try {
      through = await database.where();
    } catch (error) {
      if (!(error instanceof DatabaseError)) throw error;
      return { kind: "unready", reason: "BoundaryUnreachable", message: `the ledger: ${error.message}` };
    }
    const install: Boundary["install"] = async (signal) => {
      try {
        const text = sql`select fenceline.add_resource(${resource}, ${advance}) as done`;
        await database.run({ text, row: z.object({ done: z.unknown() }) }, { signal });
        return { outcome: "ok" };
      } catch (error) {
        if (!(error instanceof DatabaseError)) throw error;
        return { outcome: "failed", message: error.message };
      }
    };
    const boundary = makePostgresBoundary({
      database,
      waiting,
      resource,
      issuer,
      clock,
      evictAfterMs,
      ...(onEvicted !== undefined && { onEvicted }),
      wanted: { mode: "Hold", advance, tables: [] },
      install,
    });
    /** An older token is shown to it, which changes nothing where it refuses as it must. */
    const verify: Boundary["verify"] = async (signal) => {
      const marks = await boundary.marks(signal);
      if (marks.outcome === "unknown") return marks;
      if (marks.outcome !== "ok") return { outcome: "open", message: `the ledger does not know ${resource}` };
      const older =
        marks.granted === noToken
          ? undefined
          : await boundary.advance((marks.granted - 1n) as Token, "nobody/0", signal);
      if (older?.outcome === "unknown") return older;
      if (older !== undefined && older.outcome !== "refused" && older.outcome !== "closed")
        return { outcome: "open", message: "the ledger takes an older token" };
      // A request that is on its way to the service cannot be called back.
      return { outcome: "proven", guarantee: "Idempotent" };
    };
    return { kind: "reached", boundary: { ...boundary, verify }, through };
  };
};
