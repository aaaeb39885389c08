/** Does the guard of a resource refuse what it must, and is there a way around it? */
import { noToken } from "../../core/token.ts";
import type { Database } from "../../postgres/database.ts";
import { DatabaseError } from "../../postgres/errors.ts";
import { type Bypass, findBypasses } from "../../postgres/statements/bypasses.ts";
import { probe, type Probed, type TableName } from "../../postgres/statements/guard.ts";
import { mark, setting } from "../../postgres/statements/mark.ts";
import { sql } from "../../postgres/sql.ts";
import type { Wanted } from "./install.ts";
import type { Verification } from "../port.ts";

/** The probe waits in line behind an advance, but not for long. */
const lockMs = 1_000;

/** What helps a table that is not proved to refuse what it must. */
export const repairOf = (
  { relation, missing, stale, current }: Probed,
  resource: string,
  bypasses: readonly Bypass[],
): string =>
  // What runs with a write, as the table's own triggers and policies, asks for a right that the probe has not.
  [missing, stale, current].includes("42501") && !bypasses.some(({ kind }) => kind === "probe")
    ? "-- grant fenceline_prober what the table's triggers and policies ask for, or make their functions security definer"
    : sql`select fenceline.guard(${relation}, ${resource})`;

/** How a guard is set, and the ways around it. */
interface GuardState {
  mode: string;
  advance: string;
  granted: string;
  issuer: string | null;
  bypasses: readonly Bypass[];
}

export interface Examination extends GuardState {
  /** What each guarded table answered: SQLSTATEs. Empty where the schema is not as it was installed. */
  probed: readonly (Probed & { proven: boolean })[];
}

/** Asks no function of the guard. Undefined where the resource is not known. */
const look = async (
  database: Pick<Database, "run">,
  resource: string,
  tables: readonly TableName[],
  signal?: AbortSignal,
): Promise<GuardState | undefined> => {
  const [set] = await database.run(setting(resource), { signal });
  return set && { ...set, bypasses: await findBypasses(database, resource, tables) };
};

/**
 * Before the first grant no lower token exists, so the guard reports the probe's stale token as missing. The first grant
 * can also arrive between reading `granted` and probing, so the ordinary rejection is always valid.
 */
const proves = (probed: Probed, granted: string, closed: boolean): boolean => {
  const stale = [closed ? "FNC07" : "FNC01", ...(granted === noToken.toString() ? ["FNC02"] : [])];
  return (
    probed.missing === "FNC02" &&
    stale.includes(probed.stale) &&
    probed.current === (closed ? "FNC07" : "00000")
  );
};

interface Tried {
  closed: boolean;
  probed: Examination["probed"];
}

/** Tries every guarded table in a transaction that is rolled back. */
const tryTables = async (
  database: Pick<Database, "run">,
  resource: string,
  granted: string,
  signal?: AbortSignal,
): Promise<Tried> => {
  const [row] = await database.run(mark(resource), { signal });
  const closed = (row?.closing ?? null) !== null;
  const answers = await database.run(probe(resource), { lockMs, signal });
  return { closed, probed: answers.map((one) => ({ ...one, proven: proves(one, granted, closed) })) };
};

const opener = (resource: string, issuer: string | null): Bypass => ({
  kind: "closed",
  door: `${resource} is closed: the database was restarted, restored or replaced, and every token is refused until it is opened`,
  state: "warning",
  closeWith:
    issuer === null
      ? sql`update fenceline.mark set home = null where issuer is null and resource = ${resource}`
      : "-- the controller opens it within seconds: see that it runs and reaches this database",
});

/** Looks for bypasses, and tries the tables. Throws a DatabaseError; undefined where the resource is not known. */
export const examine = async (
  database: Pick<Database, "run">,
  resource: string,
  tables: readonly TableName[],
): Promise<Examination | undefined> => {
  const seen = await look(database, resource, tables);
  // A function that somebody changed would answer what it likes, and one without its rights nothing.
  if (seen === undefined || seen.bypasses.some(({ kind }) => kind === "function" || kind === "rights"))
    return seen && { ...seen, probed: [] };
  const { closed, probed } = await tryTables(database, resource, seen.granted);
  const bypasses = closed ? [...seen.bypasses, opener(resource, seen.issuer)] : seen.bypasses;
  return { ...seen, bypasses, probed };
};

const open = (what: string, closeWith: string, others = 0): Verification => ({
  outcome: "open",
  message: `${what}: ${closeWith.replace(/^-- /, "")}${others > 0 ? ` (and ${others} more: see fenceline guard verify)` : ""}`,
});

export const verifyGuard = async (
  database: Pick<Database, "run">,
  resource: string,
  wanted: Wanted,
  signal?: AbortSignal,
): Promise<Verification> => {
  try {
    const seen = await look(database, resource, wanted.tables, signal);
    if (seen === undefined) return open("the guard is gone", "run fenceline guard install");
    const { bypasses, mode, advance, granted } = seen;
    if (mode !== wanted.mode || advance !== wanted.advance)
      return open(
        `the guard works as ${mode}, ${advance}`,
        `select fenceline.configure('${resource}', '${wanted.mode}', '${wanted.advance}')`,
      );
    const [first, ...others] = bypasses.filter(({ state }) => state === "open");
    if (first !== undefined) return open(first.door, first.closeWith, others.length);
    // A way around is reported also where a table gives no answer, as while it is locked.
    const { closed, probed } = await tryTables(database, resource, granted, signal);
    if (closed) return { outcome: "unknown", message: "it is closed, and about to be opened" };
    const weak = probed.find(({ proven }) => !proven);
    if (weak === undefined) return { outcome: "proven" };
    return open(
      `${weak.relation} answered the probe with ${weak.missing}, ${weak.stale} and ${weak.current}`,
      repairOf(weak, resource, bypasses),
    );
  } catch (error) {
    if (!(error instanceof DatabaseError)) throw error;
    return { outcome: "unknown", message: error.message };
  }
};
