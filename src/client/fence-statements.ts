/** Validates fences and builds the statements that present their tokens. */
import { isLockKey, keyRequirement } from "../core/lock-key.ts";
import { scopeOf } from "../core/scope.ts";
import { parseToken, type Token } from "../core/token.ts";
import { literal } from "./libraries.ts";

/** A resource and its fencing token, from `acquire` or from the sidecar's files. */
export interface Fence {
  /** `namespace/name`. */
  resource: string;
  /** The key that was acquired, if the resource has keys. */
  key?: string | undefined;
  /** 1 to 9223372036854775807, as a bigint or decimal text. A JavaScript number would lose precision. */
  token: bigint | string;
  /** Aborted when the lease is lost. No transaction starts after that. */
  lost?: AbortSignal;
  /** Whether the resource has `transactionRoles`. Enables the checks that replace the triggers of guarded tables. */
  fencedTransactions?: boolean | undefined;
  /** The grant's guarantee. `Transactional` implies `fencedTransactions`, which the sidecar's files omit. */
  guarantee?: string | null | undefined;
  /** Whether the resource accepts connection tokens. */
  connectionTokens?: boolean | undefined;
}

/** The scope of a fence's checkpoints and side effects. @throws TypeError if the key is invalid. */
export const checkedScope = ({ resource, key }: Pick<Fence, "resource" | "key">): string => {
  if (key !== undefined && !isLockKey(key))
    throw new TypeError(`the key of ${resource} must be a string of ${keyRequirement}`);
  return scopeOf(resource, key);
};

export interface CheckedFence {
  resource: string;
  key: string | undefined;
  scope: string;
  token: Token;
  lost: AbortSignal | undefined;
  /** Whether the tables may lack a trigger, which would reject a write without a token. */
  isTransactional: boolean;
}

export const hasFencedTransactions = ({ fencedTransactions, guarantee }: Fence): boolean =>
  fencedTransactions === true || guarantee === "Transactional";

export const checkFence = (fence: Fence): CheckedFence => {
  const token = typeof fence.token === "bigint" ? parseToken(String(fence.token)) : parseToken(fence.token);
  if (token === undefined || token < 1n)
    throw new TypeError(
      `the token of ${fence.resource} is ${JSON.stringify(String(fence.token))}: it must be decimal digits, 1 to 9223372036854775807`,
    );
  const { resource, key, lost } = fence;
  return {
    resource,
    key,
    scope: checkedScope(fence),
    token,
    lost,
    isTransactional: hasFencedTransactions(fence),
  };
};

export const checkFences = (fences: Fence | readonly Fence[]): CheckedFence[] =>
  ("resource" in fences ? [fences] : fences).map(checkFence);

export const enterSql = (entries: readonly CheckedFence[]): string => {
  const calls = entries.map(({ resource, key, token }) =>
    key === undefined
      ? `fenceline.enter(${literal(resource)}, ${token})`
      : `fenceline.enter_key(${literal(resource)}, ${literal(key)}, ${token})`,
  );
  // A transaction can have more keys than a result can have columns.
  return `select ${calls.join(entries.some(({ key }) => key !== undefined) ? " and " : ", ")}`;
};

export const saveCheckpointSql = (
  entries: readonly CheckedFence[],
  checkpoint: unknown,
  name: string,
): string => {
  const json = JSON.stringify(checkpoint);
  if (json === undefined) throw new TypeError(`a checkpoint must be JSON, not a ${typeof checkpoint}`);
  if (entries.length === 0) throw new TypeError("a checkpoint requires at least one fence");
  const save = ({ scope }: CheckedFence): string =>
    `fenceline.save_checkpoint(${literal(scope)}, ${literal(json)}, ${literal(name)})`;
  return `select ${entries.map(save).join(" and ")}`;
};
