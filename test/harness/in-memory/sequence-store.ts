import { noToken, type Token } from "../../../src/core/token.ts";
import { nextBlock } from "../../../src/token-store/block.ts";
import {
  type DatabaseStore,
  type ResourceKey,
  type SequenceStore,
  standbyCeiling,
} from "../../../src/token-store/port.ts";

interface MemorySequence {
  base: Token;
  ceiling: Token;
  issuer: string;
  sealed: boolean;
}

export type MemoryRows = Map<ResourceKey, MemorySequence>;

/** In-memory token sequences, for simulations and tests of data loss. */
export const makeMemoryStore = (issuer: string, rows: MemoryRows = new Map()): SequenceStore => ({
  async reserve(resource, count, atLeast) {
    const row = rows.get(resource);
    if (row === undefined) return { outcome: "not_ready", reason: "missing" };
    if (row.issuer !== issuer) return { outcome: "issuer_mismatch", issuer: row.issuer };
    if (row.sealed) return { outcome: "sealed" };
    const block = nextBlock(row.ceiling, count, atLeast);
    if (block === undefined) return { outcome: "exhausted" };
    rows.set(resource, { ...row, ceiling: block.ceiling });
    return { outcome: "reserved", ...block };
  },

  async read(resource) {
    const row = rows.get(resource);
    return row === undefined ? { state: "missing" } : { state: "open", ...row };
  },

  async open(resource, at) {
    const row = rows.get(resource) ?? { base: at, ceiling: at, issuer, sealed: false };
    rows.set(resource, row);
    return { state: "open", ...row };
  },

  async seal(resource) {
    const found = rows.get(resource) ?? { base: noToken, ceiling: standbyCeiling, issuer, sealed: true };
    const row = found.issuer === issuer ? { ...found, sealed: true } : found;
    rows.set(resource, row);
    return { state: "open", ...row };
  },

  async unseal(resource, at) {
    const found = rows.get(resource);
    if (found === undefined) return { state: "missing" };
    const applies = found.issuer === issuer && found.sealed && found.ceiling < at;
    const row = applies ? { ...found, ceiling: at, sealed: false } : found;
    rows.set(resource, row);
    return { state: "open", ...row };
  },
});

/** The contents of a central database, and the run of the server that has them. */
export interface MemoryDatabase {
  rows: MemoryRows;
  server: string;
}

const unavailable = (error: unknown) => ({ state: "unavailable", message: String(error) }) as const;

/** Replace the fields of `database` to restart or restore it. `call` carries each request and its response. */
export const makeMemoryDatabaseStore = (
  issuer: string,
  database: MemoryDatabase,
  call: <T>(serve: () => Promise<T>) => Promise<T> = (serve) => serve(),
): DatabaseStore => {
  const run = <T>(serve: (store: SequenceStore, server: string) => Promise<T>) =>
    call(() => serve(makeMemoryStore(issuer, database.rows), database.server));
  return {
    reserve: (resource, count, atLeast) =>
      run(async (store, server) => {
        const block = await store.reserve(resource, count, atLeast);
        return block.outcome === "reserved" ? { ...block, server } : block;
      }).catch((error: unknown) => ({ outcome: "unavailable", message: String(error) }) as const),
    read: (resource) => run((store) => store.read(resource)).catch(unavailable),
    open: (resource, at) => run((store) => store.open(resource, at)).catch(unavailable),
    seal: (resource) => run((store) => store.seal(resource)).catch(unavailable),
    unseal: (resource, at) => run((store) => store.unseal(resource, at)).catch(unavailable),
  };
};
