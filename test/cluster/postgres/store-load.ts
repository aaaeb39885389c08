/** A resource without a boundary, so that only its sequence orders the tokens, and a worker that keeps acquiring it. */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import type { StoreName } from "../../../src/token-store/change.ts";
import { type Caller, heldBy } from "../../support/fenceline/caller.ts";
import type { Resource, World } from "./support.ts";

export const eventually = { timeout: 90_000, interval: 250 };

export const createMovableResource = async (world: World, durationSeconds: number, keys?: object) => {
  const namespace = await world.cluster.namespace("moving");
  const resource: Resource = `${namespace}/orders`;
  const setStore = (store: StoreName) =>
    world.cluster.apply({
      apiVersion: "fenceline.dev/v1alpha1",
      kind: "FencedResource",
      metadata: { name: "orders", namespace },
      spec: { lease: { durationSeconds }, tokens: { store, reserve: 1 }, keys },
    });
  const awaitStore = (store: StoreName) =>
    expect.poll(async () => (await world.status(resource)).tokens?.store, eventually).toBe(store);
  await setStore("Status");
  await awaitStore("Status");
  return { namespace, resource, setStore, awaitStore };
};

/** Acquires and releases through each of `callers` in turn, until disposed. */
export const startLoad = (resource: Resource, callers: readonly Caller[], newKeys = false) => {
  const tokens: bigint[] = [];
  const stop = new AbortController();
  const running = (async () => {
    for (let turn = 0; !stop.signal.aborted; turn += 1) {
      const caller = callers[turn % callers.length];
      const response = await caller
        ?.acquire(resource, { attempt: randomUUID(), ...(newKeys && { key: String(turn) }) })
        .catch(() => undefined);
      if (response?.status === 200) {
        tokens.push(BigInt(heldBy(response).token));
        await caller?.release(resource, heldBy(response)).catch(() => undefined);
      }
      await sleep(50);
    }
  })();
  return {
    /** Waits for further grants, and checks all tokens so far. */
    async expectProgress() {
      const before = tokens.length;
      await expect.poll(() => tokens.length, eventually).toBeGreaterThan(before + 3);
      expect(tokens).toEqual([...new Set(tokens)].toSorted((a, b) => Number(a - b)));
      // The coordinator repairs a sequence that is too low with a jump of 2^20, which would hide the fault.
      expect(tokens.at(-1)).toBeLessThan(2n ** 20n);
    },
    async [Symbol.asyncDispose]() {
      stop.abort();
      await running;
    },
  };
};
