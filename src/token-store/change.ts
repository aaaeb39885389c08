/**
 * Moves a sequence between the two stores. The stores hold all progress, so any replica can resume after any step.
 *
 * | source | target | action |
 * | --- | --- | --- |
 * | not sealed | missing or not sealed | seal the target |
 * | not sealed | sealed, or a copy | repair and seal the source |
 * | sealed | missing, or a copy | repair the target |
 * | sealed | sealed | unseal the store that is behind, above the other one [R] |
 * | sealed | not sealed | done |
 *
 * If the source is behind, it is unsealed and sealed again. That raises its ceiling, which voids any delayed request to
 * unseal it. At most one store is therefore unsealed, even while a former leader is moving the sequence the other way.
 */
import type { ResourceSpec } from "../core/resource.ts";
import { lastToken, type Token } from "../core/token.ts";
import type { ResourceKey, SequenceState, SequenceStore } from "./port.ts";

export type StoreName = ResourceSpec["store"];

export const otherStore = (store: StoreName): StoreName => (store === "Status" ? "PostgreSQL" : "Status");

export interface StoreChange {
  resource: ResourceKey;
  target: StoreName;
  stores: Record<StoreName, SequenceStore>;
  issuer: string;
  /**
   * Opens or raises a sequence that was lost or rolled back, to at least `known`. Returns an error message on failure.
   */
  repair(store: StoreName, state: SequenceState, known: Token | undefined): Promise<string | undefined>;
}

export type StoreChangeResult =
  | { outcome: "changed"; sequence: OpenSequence }
  /** `message` names the step that is pending and why. */
  | { outcome: "pending"; message: string };

type OpenSequence = Extract<SequenceState, { state: "open" }>;
type StoreStates = Record<StoreName, SequenceState>;

/** Enough for every row of the table, with the source sealed twice. */
const maxSteps = 8;

/** The final ceiling of a sealed sequence; undefined for any other state. */
export const sealedCeiling = (state: SequenceState): Token | undefined =>
  state.state === "open" && state.sealed ? state.ceiling : undefined;

/** Why this cluster cannot change a sequence; undefined if it can. */
export const findStoreError = (state: SequenceState, issuer: string): string | undefined => {
  if (state.state === "unavailable") return state.message;
  return "issuer" in state && state.issuer !== issuer
    ? `the sequence belongs to another cluster (${state.issuer})`
    : undefined;
};

/**
 * Equal ceilings count as PostgreSQL being behind, so that two leaders never unseal different stores. A restore can
 * unseal PostgreSQL, so Status is read first, and stays sealed if it records another server by now. [R]
 */
const unsealBehind = (
  { stores, resource }: StoreChange,
  { ceiling: status, server }: OpenSequence,
  postgres: Token,
  signal?: AbortSignal,
) =>
  postgres > status
    ? stores.Status.unseal(resource, postgres, signal, server)
    : stores.PostgreSQL.unseal(resource, status < lastToken ? ((status + 1n) as Token) : status, signal);

/** Performs one action of the table. Returns an error message on failure. */
const act = async (
  change: StoreChange,
  states: StoreStates,
  signal?: AbortSignal,
): Promise<string | undefined> => {
  const { resource, target, stores, issuer } = change;
  const source = otherStore(target);
  const [status, postgres] = [states.Status, sealedCeiling(states.PostgreSQL)];
  if (status.state === "open" && status.sealed && postgres !== undefined)
    return findStoreError(await unsealBehind(change, status, postgres, signal), issuer);
  const [from, to] = [states[source], states[target]];
  if (sealedCeiling(from) !== undefined) return change.repair(target, to, sealedCeiling(from));
  if (sealedCeiling(to) === undefined && to.state !== "copied")
    return findStoreError(await stores[target].seal(resource, signal), issuer);
  const failure = await change.repair(source, from, from.state === "open" ? undefined : sealedCeiling(to));
  return failure ?? findStoreError(await stores[source].seal(resource, signal), issuer);
};

export const changeStore = async (change: StoreChange, signal?: AbortSignal): Promise<StoreChangeResult> => {
  const { resource, target, stores, issuer } = change;
  const source = otherStore(target);
  for (let step = 0; step < maxSteps; step += 1) {
    const states = {
      Status: await stores.Status.read(resource, signal),
      PostgreSQL: await stores.PostgreSQL.read(resource, signal),
    };
    const sequence = states[target];
    const isSourceSealed = sealedCeiling(states[source]) !== undefined;
    const unusable = findStoreError(sequence, issuer) ?? findStoreError(states[source], issuer);
    if (unusable === undefined && isSourceSealed && sequence.state === "open" && !sequence.sealed)
      return { outcome: "changed", sequence };
    const failure = unusable ?? (await act(change, states, signal));
    if (failure === undefined) continue;
    const stage = isSourceSealed ? `step 2 of 2, opening ${target}` : `step 1 of 2, sealing ${source}`;
    return { outcome: "pending", message: `${stage}: ${failure}` };
  }
  return { outcome: "pending", message: "another replica keeps changing the sequence" };
};
