/**
 * Detects a caller that waits for a lock it already holds. Independent callers in one process may wait for each other,
 * so holdings are tracked per asynchronous context.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import type { Holder } from "../holder/holder.ts";
import type { LockRef } from "../holder/lock-order.ts";

/** One call of `acquire`. */
export interface LeaseRequest extends LockRef {
  readonly client: Holder;
  /** Set once the lease is granted. */
  isHeld?: () => boolean;
  /** Whether a callback or an `await using` block owns the lease. */
  scoped?: boolean;
}

interface CallerContext {
  /** Acquisitions whose scope contains the running code. */
  enclosing: readonly LeaseRequest[];
  /** Recent acquisitions by this code, or by functions that it started without awaiting them. */
  earlier: readonly LeaseRequest[];
}

const maxEarlier = 32;

const storage = new AsyncLocalStorage<CallerContext>();
const currentContext = (): CallerContext => storage.getStore() ?? { enclosing: [], earlier: [] };

const contextWith = (acquisitions: readonly LeaseRequest[]): CallerContext => {
  for (const acquisition of acquisitions) acquisition.scoped = true;
  const { enclosing, earlier } = currentContext();
  return { enclosing: [...enclosing.filter((one) => one.isHeld?.()), ...acquisitions], earlier };
};

export const runInScope = <Result>(acquisitions: readonly LeaseRequest[], work: () => Result): Result =>
  storage.run(contextWith(acquisitions), work);

/**
 * Makes `target` disposable. `await using` reads the property as it enters the block, in the block's own context, so
 * the getter is where the scope begins.
 */
export const withDisposeScope = <Target extends { release(): Promise<unknown> }>(
  target: Target,
  acquisitions: readonly LeaseRequest[],
): Target & AsyncDisposable => {
  const dispose = async (): Promise<void> => void (await target.release());
  return Object.defineProperty(
    Object.assign(target, { [Symbol.asyncDispose]: dispose }),
    Symbol.asyncDispose,
    {
      get() {
        storage.enterWith(contextWith(acquisitions));
        return dispose;
      },
    },
  );
};

/** Records acquisitions that may never get a scope. Call it before the first `await`, in the caller's context. */
export const rememberInCaller = (acquisitions: readonly LeaseRequest[]): void => {
  const { enclosing, earlier } = currentContext();
  storage.enterWith({ enclosing, earlier: [...earlier, ...acquisitions].slice(-maxEarlier) });
};

/** Finds the caller's own lease on the same lock. Without `scoped`, it may belong to a concurrent function instead. */
export const findOwnLease = ({ client, resource, key }: LeaseRequest): LeaseRequest | undefined => {
  const { enclosing, earlier } = currentContext();
  return [...enclosing, ...earlier.filter(({ scoped }) => scoped !== true)].find(
    (one) => one.client === client && one.resource === resource && one.key === key && one.isHeld?.(),
  );
};
