/** Presents tokens in a transaction, reports the guard's warnings, and checks that the transaction still has them. */
import { type CheckedFence, enterSql } from "./fence-statements.ts";
import { readColumn } from "./libraries.ts";
import { sqlstateOf } from "./sql-errors.ts";

export type Execute = (text: string) => Promise<unknown>;

const warnings = new Set<string>();

const warnOnce = (message: string | undefined): void => {
  if (!message || warnings.has(message)) return;
  warnings.add(message);
  process.emitWarning(message, "FencelineWarning");
};

/** Runs `select`, which presents the tokens of `entries`, and returns its result. */
export const presentTokens = async (
  execute: Execute,
  entries: readonly CheckedFence[],
  select: string,
): Promise<unknown> => {
  try {
    const result = await execute(`${select}, current_setting('fenceline.warning', true) as warning`);
    warnOnce(readColumn(result, "warning"));
    return result;
  } catch (error) {
    // Programs match on the driver's error, so it is not replaced.
    if (sqlstateOf(error) === "42501")
      warnOnce(
        `the database role may not present the tokens of ${[...new Set(entries.map(({ resource }) => resource))].join(", ")} (42501): add it to spec.boundary.postgresql.transactionRoles, or connect as a member of fenceline_worker`,
      );
    throw error;
  }
};

/** The setting `fenceline.entered` lasts exactly as long as the guard's lock: a commit or a rollback discards both. */
export const enterTransaction = async (execute: Execute, entries: readonly CheckedFence[]): Promise<void> => {
  if (entries.length > 0)
    await presentTokens(
      execute,
      entries,
      `${enterSql(entries)}, set_config('fenceline.entered', 'on', true)`,
    );
};

export const hasEntered = async (execute: Execute): Promise<boolean> =>
  readColumn(await execute("select current_setting('fenceline.entered', true) as value"), "value") === "on";
