import { z } from "zod";
import type { HolderId } from "../../core/lease.ts";
import type { Token } from "../../core/token.ts";
import { sql, type Statement } from "../sql.ts";

/**
 * Reopens a boundary whose closing ID equals `closing`, or, without an ID, one that has no issuer yet. `opened` is
 * false if the boundary is already open or has a different closing ID.
 */
export const reopen = (
  resource: string,
  token: Token,
  holder: HolderId | undefined,
  closing: string | undefined,
  issuer: string,
): Statement<{ opened: boolean }> => ({
  text: sql`select fenceline.reopen(${resource}, ${token}, ${holder}, ${closing}, ${issuer}) as opened`,
  row: z.object({ opened: z.boolean() }),
});
