/**
 * Creates a sealed sequence in the store that a resource does not use. `spec.tokens.store` can change only after that:
 * a leader of an earlier release opens a missing sequence without sealing the other one, but never unseals one.
 */
import { keyOf } from "../../kube/leases.ts";
import { findStoreError, otherStore } from "../../token-store/change.ts";
import type { ResourceKey } from "../../token-store/port.ts";
import { checkIntervalMs, type ControllerDeps } from "./context.ts";

const scanIntervalMs = 1_000;

/** Runs on the leader until `signal` is aborted, outside reconciles: an outage of the unused store delays nothing. */
export const prepareStandbys = async (
  deps: ControllerDeps,
  onPrepared: (resource: ResourceKey) => void,
  signal: AbortSignal,
): Promise<void> => {
  const { caches, clock, log, issuer } = deps;
  if (deps.storeOf({ store: "PostgreSQL" }) === undefined) return;
  /** Returns the delay before the next scan. */
  const scan = async (): Promise<number> => {
    let delayMs = scanIntervalMs;
    for (const { metadata } of caches.resources.list()) {
      const object = caches.resources.get(metadata);
      const tokens = object?.status?.tokens;
      if (object === undefined || tokens?.ceiling === undefined || tokens.store !== undefined) continue;
      const resource = keyOf(metadata);
      const store = otherStore(object.spec.tokens.store);
      // An earlier release drops status.tokens.store, possibly during a change, which the reconcile then completes.
      if (!object.status?.conditions?.some(({ reason }) => reason === "Consistent")) continue;
      const state = await deps.storeOf({ store })?.seal(resource, signal);
      const error = state && findStoreError(state, issuer);
      if (error === undefined) {
        onPrepared(resource);
        continue;
      }
      log.warn(
        { resource, store, error },
        "cannot create the standby sequence, so spec.tokens.store cannot change",
      );
      delayMs = checkIntervalMs;
      // A database error affects every resource, unlike an error in one FencedSequence.
      if (store === "PostgreSQL" && state?.state === "unavailable") break;
    }
    return delayMs;
  };
  try {
    for (;;) await clock.sleep(await scan(), signal);
  } catch (error) {
    if (!signal.aborted) throw error;
  }
};
