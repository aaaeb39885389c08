import { z } from "zod";
import type { Token } from "../../core/token.ts";
import { sql, type Statement } from "../sql.ts";

/**
 * Returns no row if nothing was reserved. {@link sequenceState} gives the reason.
 *
 * `server` changes with every restore: a snapshot or a standby has another start time, and a dump is loaded into another
 * database or into a recreated or truncated table.
 */
export const reserve = (
  resource: string,
  count: bigint,
  atLeast: Token,
  issuer: string,
): Statement<{ base: string; ceiling: string; server: string }> => ({
  text: sql`select base::text, ceiling::text,
      concat_ws('/', extract(epoch from pg_postmaster_start_time()),
        (select d.oid from pg_database d where d.datname = current_database()),
        pg_relation_filenode(to_regclass('fenceline.sequence'))) as server
    from fenceline.reserve(${resource}, ${count}, ${atLeast}, ${issuer})`,
  row: z.object({ base: z.string(), ceiling: z.string(), server: z.string() }),
});

const sequenceRow = z.object({
  base: z.string(),
  ceiling: z.string(),
  sealed: z.boolean(),
  issuer: z.string(),
  copied: z.boolean(),
});
export type SequenceRow = z.infer<typeof sequenceRow>;

export const sequenceState = (resource: string): Statement<SequenceRow> => ({
  text: sql`select base::text, ceiling::text, sealed, issuer, copied from fenceline.sequence_state(${resource})`,
  row: sequenceRow,
});

/** Opens the sequence if it is missing or was copied, and returns its resulting state. */
export const sequenceOpen = (resource: string, at: Token, issuer: string): Statement<SequenceRow> => ({
  text: sql`select base::text, ceiling::text, sealed, issuer, copied
    from fenceline.sequence_open(${resource}, ${at}, ${issuer})`,
  row: sequenceRow,
});

/** Seals the sequence, creating it with the ceiling `at` if it is missing. */
export const sequenceStandby = (resource: string, at: Token, issuer: string): Statement<SequenceRow> => ({
  text: sql`select base::text, ceiling::text, sealed, issuer, copied
    from fenceline.sequence_standby(${resource}, ${at}, ${issuer})`,
  row: sequenceRow,
});

/** Unseals the sequence if its ceiling is below `at`. */
export const sequenceUnseal = (resource: string, at: Token, issuer: string): Statement<SequenceRow> => ({
  text: sql`select base::text, ceiling::text, sealed, issuer, copied
    from fenceline.sequence_unseal(${resource}, ${at}, ${issuer})`,
  row: sequenceRow,
});
