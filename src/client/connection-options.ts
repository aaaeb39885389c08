import { formatConnectionOptions } from "../core/connection-tokens.ts";
import { checkFences, type Fence, hasFencedTransactions } from "./fence-statements.ts";

/**
 * The PostgreSQL startup option that presents the tokens of `fences` in every transaction of a connection. Use it for
 * libraries that run their own transactions. The resource needs `connectionTokens: true`.
 *
 * @throws TypeError if `fences` is empty, a resource name, key or token is invalid, or a resource with
 * `transactionRoles` would ignore the option.
 * @example
 * ```ts
 * const saver = new PostgresSaver(new Pool({ options: connectionOptions(holding) }));
 * ```
 */
export const connectionOptions = (fences: Fence | readonly Fence[]): string => {
  const entries = checkFences(fences);
  if (entries.length === 0) throw new TypeError("connectionOptions needs at least one holding");
  // The name is not encoded, so a space or comma in it would add an option or an entry.
  for (const { resource } of entries)
    if (!/^[a-z\d-]+\/[a-z\d.-]+$/.test(resource))
      throw new TypeError(
        `${JSON.stringify(resource)} is not a valid resource name: write namespace/name, with lower-case letters, digits and dashes`,
      );
  for (const fence of [fences].flat())
    if (hasFencedTransactions(fence) && fence.connectionTokens !== true)
      throw new TypeError(
        `connectionOptions would not fence ${fence.resource}, which has transactionRoles: use withFence, or guard its tables and set connectionTokens: true`,
      );
  return formatConnectionOptions(entries);
};
