import { escapeIdentifier } from "pg";
import { z } from "zod";
import type { Statement } from "../sql.ts";
import { sqlFile } from "../sql-file.ts";

const row = z.object({
  role: z.string(),
  /** The resource in the role's comment. Null if the role only looks like one that version 0.1.0 created. */
  resource: z.string().nullable(),
  isIssuer: z.boolean(),
  /** The resources with a guarded table that the role may write to. */
  writes: z.array(z.string()),
  ownsObjects: z.boolean(),
  /** Whether the current role has its privileges, which DROP OWNED requires. */
  isUsable: z.boolean(),
});

export type InitRole = z.infer<typeof row>;

export const initRoles: Statement<InitRole> = { text: sqlFile("statements/init-roles"), row };

/** The statements that drop a role, on one line. */
export const dropRole = ({ role, ownsObjects, isUsable }: InitRole): string => {
  const name = escapeIdentifier(role);
  // DROP OWNED deletes the role's tables, including those created after this is printed. So it must not run alone.
  const drop = `begin; ${isUsable ? "" : `grant ${name} to current_user; `}reassign owned by ${name} to current_user; drop owned by ${name}; drop role ${name}; commit;`;
  return ownsObjects ? `-- ${name} owns objects. Choose their new owner, then run: ${drop}` : drop;
};
