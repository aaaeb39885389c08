/**
 * An in-memory boundary that stores one string per resource. It accepts only the newest token, with the rules and error
 * codes of the PostgreSQL guard in `Hold` mode.
 */
import type { RunningDriver } from "../boundary/definition.ts";
import { type Advance, type Boundary, unissued } from "../boundary/port.ts";
import type { HolderId } from "../core/lease.ts";
import { noToken, type Token } from "../core/token.ts";
import { DatabaseError } from "../postgres/errors.ts";
import type { ScratchRow } from "./row.ts";

/** The SQLSTATEs that the PostgreSQL guard uses for these rejections. */
export const sqlstates = {
  stale_fencing_token: "FNC01",
  missing_fencing_token: "FNC02",
  token_never_issued: "FNC04",
} as const;

/** The result of a write. Rejection codes match the HTTP API codes and the guard's messages. */
export type ScratchOutcome = "written" | keyof typeof sqlstates;

interface Cell {
  mark: Token;
  holder: HolderId | undefined;
  value: string | null;
  writtenWith: Token | null;
  stale: bigint;
  missing: bigint;
  refused: number;
  /** Like a restarted database, the boundary is closed until the controller raises it to the Lease's token. */
  closing: string | undefined;
}

export interface Scratch {
  read(resource: string): ScratchRow;
  write(resource: string, token: Token | undefined, value: string): ScratchOutcome;
  /** Checks the token for a write stored elsewhere. Throws the same error as the guard. */
  enter(resource: string, token: Token): void;
  boundary(resource: string): Boundary;
  /** Wraps a driver to use the scratch boundary when the database Secret is missing. */
  inPlaceOf(databases: RunningDriver): RunningDriver;
}

export const makeScratch = (): Scratch => {
  const cells = new Map<string, Cell>();
  const listeners = new Set<(resource: `${string}/${string}`) => void>();

  const changed = (resource: string): void => {
    const [namespace = "", name = ""] = resource.split("/");
    for (const listener of listeners) listener(`${namespace}/${name}`);
  };

  const getCell = (resource: string): Cell => {
    const found = cells.get(resource) ?? {
      mark: noToken,
      holder: undefined,
      value: null,
      writtenWith: null,
      stale: 0n,
      missing: 0n,
      refused: 0,
      closing: unissued,
    };
    cells.set(resource, found);
    return found;
  };

  const checkToken = ({ mark }: Cell, token: Token | undefined): ScratchOutcome => {
    if (token === undefined) return "missing_fencing_token";
    if (token < mark) return "stale_fencing_token";
    return token > mark || token === noToken ? "token_never_issued" : "written";
  };

  /** Checks the token and counts rejections. */
  const admit = (resource: string, token: Token | undefined): ScratchOutcome => {
    const cell = getCell(resource);
    const outcome = checkToken(cell, token);
    if (outcome === "written") return outcome;
    cell.refused += 1;
    if (outcome === "missing_fencing_token") cell.missing += 1n;
    if (outcome === "stale_fencing_token") cell.stale += 1n;
    changed(resource);
    return outcome;
  };

  const makeBoundary = (resource: string): Boundary => {
    const cell = getCell(resource);
    const raise = (token: Token, holder: HolderId | undefined): Advance => {
      if (token < cell.mark || (token === cell.mark && holder !== cell.holder))
        return { outcome: "refused", mark: cell.mark };
      if (token > cell.mark) changed(resource);
      cell.mark = token;
      cell.holder = holder;
      return { outcome: "ok" };
    };
    return {
      advance: async (token, holder) =>
        cell.closing === undefined ? raise(token, holder) : { outcome: "closed", closing: cell.closing },
      marks: async () => ({
        outcome: "ok",
        granted: cell.mark,
        refused: { stale: cell.stale, missing: cell.missing },
        closing: cell.closing,
      }),
      reopen: async (token, holder, closing) => {
        if (closing !== cell.closing)
          return { outcome: "unknown", message: "the boundary is open, or has another closing ID" };
        cell.closing = undefined;
        return token <= cell.mark ? { outcome: "ok" } : raise(token, holder);
      },
      verify: async () => {
        const refuses = checkToken(cell, undefined) !== "written" && checkToken(cell, noToken) !== "written";
        return refuses
          ? { outcome: "proven" }
          : { outcome: "open", message: "the boundary accepted an invalid token" };
      },
    };
  };

  return {
    read(resource) {
      const { value, writtenWith, refused } = getCell(resource);
      return { value, token: writtenWith, refused };
    },

    write(resource, token, value) {
      const outcome = admit(resource, token);
      if (outcome === "written") Object.assign(getCell(resource), { value, writtenWith: token ?? null });
      return outcome;
    },

    enter(resource, token) {
      const outcome = admit(resource, token);
      if (outcome === "written") return;
      const detail = { offered: token.toString(), accepted: getCell(resource).mark.toString() };
      throw new DatabaseError("refused", outcome, sqlstates[outcome], detail);
    },

    boundary: makeBoundary,

    inPlaceOf: (databases) => ({
      async driver(resource, options) {
        const reached = await databases.driver(resource, options);
        if (reached.kind === "reached" || reached.reason !== "SecretMissing") return reached;
        const boundary = makeBoundary(`${resource.namespace}/${resource.name}`);
        return { kind: "reached", boundary, through: "scratch" };
      },
      async watch(listener, signal) {
        listeners.add(listener);
        await databases.watch?.(listener, signal);
        listeners.delete(listener);
      },
      end: () => databases.end?.(),
    }),
  };
};
