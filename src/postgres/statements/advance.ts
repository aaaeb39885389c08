import { z } from "zod";
import type { HolderId } from "../../core/lease.ts";
import type { Token } from "../../core/token.ts";
import { sql, type Statement } from "../sql.ts";

/**
 * Raises the high-water mark; repeating the same call succeeds. Fails with FNC01, FNC03, FNC06, FNC07, or 55P03 on a
 * lock timeout.
 */
export const advance = (
  resource: string,
  token: Token,
  holder: HolderId,
  issuer: string,
): Statement<{ raised: boolean }> => ({
  text: sql`select fenceline.advance(${resource}, ${token}, ${holder}, ${issuer}) as raised`,
  row: z.object({ raised: z.boolean() }),
});
