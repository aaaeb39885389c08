/** Who may write to guarded tables, and who may show a token there. */
import { escapeIdentifier } from "pg";
import { z } from "zod";
import type { Statement } from "../sql.ts";
import { sqlFile } from "../sql-file.ts";

const row = z.object({
  resource: z.string(),
  /** As SQL writes it. */
  relation: z.string(),
  /** Logins that may write to the table, but for superusers and whoever owns it. */
  writers: z.array(z.string()),
  /** Logins that may call `fenceline.enter`. */
  workers: z.array(z.string()),
});

export type TableLogins = z.infer<typeof row>;

export const tableLogins: Statement<TableLogins> = {
  text: sqlFile("statements/logins"),
  row,
};

/** Lets a login write under a token. */
export const grantWorker = (login: string): Pick<Statement<unknown>, "text"> => ({
  text: `grant fenceline_worker to ${escapeIdentifier(login)}`,
});

/** Lets it write to the table. */
export const grantTable = (relation: string, login: string): Pick<Statement<unknown>, "text"> => ({
  text: `grant select, insert, update, delete on ${relation} to ${escapeIdentifier(login)}`,
});
