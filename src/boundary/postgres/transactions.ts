/** Verifies the fenced transactions of a resource, which depend on `enter` and on none of its tables. */
import type { Database } from "../../postgres/database.ts";
import type { Bypass, BypassKind } from "../../postgres/statements/bypasses.ts";
import { probeEnter, readSchemaVersion } from "../../postgres/statements/guard.ts";
import { transactionsSchemaVersion } from "../../postgres/statements/policy.ts";

/** The other kinds let a write without a token reach a guarded table, which fenced transactions do not prevent. */
const transactionKinds: ReadonlySet<BypassKind> = new Set([
  "function",
  "rights",
  "access",
  "closed",
  "issuer",
  "version",
  "backup",
  "evict",
  "prepared",
  "storage",
  "subscription",
]);

/** The bypasses that apply to a resource with fenced transactions. Auditing its tables does not weaken them. */
export const selectBypasses = (bypasses: readonly Bypass[], hasTables: boolean): Bypass[] =>
  bypasses.filter(({ kind }) => (hasTables ? kind !== "audit" : transactionKinds.has(kind)));

/** Whether a transaction with a stale token could commit. A role that cannot call `enter` commits nothing. */
export const canBypassEnter = (advance: string, bypasses: readonly Bypass[]): boolean =>
  advance !== "OnGrant" ||
  bypasses.some(({ kind, state }) => state === "open" && kind !== "access" && transactionKinds.has(kind));

/** Whether a result of the probe is that of `enter` or `enter_key`, and not of a table. */
export const isEnterProbe = ({ relation }: { relation: string }): boolean =>
  relation === "fenceline.enter" || relation === "fenceline.enter_key";

/** Probes `enter` and `enter_key`. Returns no result for an older schema. @throws DatabaseError */
export const probeTransactions = async (
  database: Pick<Database, "run">,
  resource: string,
  options: Parameters<Database["run"]>[1],
) =>
  (await readSchemaVersion(database)) < transactionsSchemaVersion
    ? []
    : database.run(probeEnter(resource), options);
