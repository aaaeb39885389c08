import { readTransactionRoles } from "../../../boundary/postgres/policy.ts";
import type { Database } from "../../../postgres/database.ts";
import { DatabaseError } from "../../../postgres/errors.ts";
import { guardedResources } from "../../../postgres/statements/guard.ts";

/** The `fenceline` schema is not installed. */
const isUndefinedTable = (error: DatabaseError): boolean => error.sqlstate === "42P01";

/** Lists the resources that have a guarded table or fenced transactions. */
export const readGuarded = (database: Database, meansNone = isUndefinedTable): Promise<string[]> =>
  database
    .run(guardedResources)
    .then(async (rows) => [...rows, ...(await readTransactionRoles(database))])
    .then(
      (rows) => [...new Set(rows.map(({ resource }) => resource))].toSorted(),
      (error: unknown) => {
        if (error instanceof DatabaseError && meansNone(error)) return [];
        throw error;
      },
    );
