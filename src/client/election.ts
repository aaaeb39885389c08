/** Leader election in which each leader's token is higher than that of every earlier leader. */
import { type AcquireOptions, type Client, type Holding, HoldLost, withHolding } from "./holding.ts";

/** Options of {@link lead}. */
export interface LeadOptions extends Pick<AcquireOptions, "label" | "key"> {
  /** Cancels the campaign or the leader's work. The lease is then released. */
  signal: AbortSignal;
}

const isAbort = (error: unknown, { reason }: AbortSignal): boolean =>
  error === reason || (error instanceof Error && error.name === "AbortError");

/**
 * Campaigns for `resource` indefinitely and runs `work` as the leader. When the lease is lost, the signal passed to
 * `work` is aborted and errors from `work` are ignored. The next campaign starts only after `work` settles, so two
 * calls never overlap, and it yields a higher token.
 *
 * Releases the lease and resolves when `signal` is aborted or `work` resolves while leading.
 *
 * @throws `HoldRefused` if the resource does not exist or access is denied.
 * @throws `HoldUnreachable` if the address, certificates or files are wrong. Exit, and let the process be restarted.
 * @throws Any error that `work` throws while leading.
 * @example
 * ```ts
 * await lead(client, "shop/controller", (holding, signal) => reconcile(holding, signal), { signal: shutdown });
 * ```
 */
export const lead = async (
  client: Client,
  resource: string,
  work: (holding: Holding, signal: AbortSignal) => Promise<void>,
  { signal, label, key }: LeadOptions,
): Promise<void> => {
  while (!signal.aborted) {
    try {
      return await withHolding(client, resource, work, {
        signal,
        key,
        contactMs: Infinity,
        ...(label === undefined ? {} : { label }),
      });
    } catch (error) {
      if (error instanceof HoldLost && error.resource === resource && error.key === key) continue;
      if (signal.aborted && isAbort(error, signal)) return;
      throw error;
    }
  }
};
