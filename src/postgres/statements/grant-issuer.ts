import { escapeIdentifier } from "pg";
import { z } from "zod";
import { sql, type Statement } from "../sql.ts";

/** Returns the current database role. */
export const currentLogin: Statement<{ login: string }> = {
  text: "select current_user::text as login",
  row: z.object({ login: z.string() }),
};

/** Checks whether a role may advance high-water marks. Fails with 42704 if the role does not exist. */
export const isIssuer = (login: string): Statement<{ issuer: boolean }> => ({
  text: sql`select pg_has_role(${login}, 'fenceline_issuer', 'USAGE') as issuer`,
  row: z.object({ issuer: z.boolean() }),
});

/** Allows a role to advance high-water marks. */
export const grantIssuer = (login: string): Statement<object> => ({
  text: `grant fenceline_issuer to ${escapeIdentifier(login)}`,
  row: z.object({}),
});
