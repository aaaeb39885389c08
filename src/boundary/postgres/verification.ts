/** Verifies that a resource's guard rejects invalid tokens and has no bypass. */
import { noToken } from "../../core/token.ts";
import type { Database } from "../../postgres/database.ts";
import { DatabaseError } from "../../postgres/errors.ts";
import { type Bypass, findBypasses } from "../../postgres/statements/bypasses.ts";
import { probe, type Probed, type GuardedTable } from "../../postgres/statements/guard.ts";
import { mark, setting } from "../../postgres/statements/mark.ts";
import type { GuardPolicyChange } from "../../postgres/statements/policy.ts";
import { sql } from "../../postgres/sql.ts";
import type { DesiredGuard } from "./install.ts";
import { findKeyColumnBypasses } from "./key-columns.ts";
import { completePolicy, declaredPolicy, inspectPolicy, policyFlags, type PolicyState } from "./policy.ts";
import { canBypassEnter, isEnterProbe, probeTransactions, selectBypasses } from "./transactions.ts";
import type { Verification } from "../port.ts";

/** Lock timeout for a probe that is queued behind an advance. */
const lockMs = 1_000;

/** The suggested fix for a table or function that failed the probe. */
export const suggestRepair = (
  { relation, missing, stale, current }: Probed,
  resource: string,
  bypasses: readonly Bypass[],
): string =>
  isEnterProbe({ relation })
    ? `-- run fenceline guard install --resource ${resource} with --transaction-role, as the release that installed the schema`
    : current === "42P10"
      ? "-- its key column is missing or has an unsupported type: run fenceline guard install with --key-column"
      : [missing, stale, current].includes("42501")
        ? (bypasses.find(({ kind, door }) => kind === "probe" && door.endsWith(` ${relation}`))?.closeWith ??
          "-- upgrade the schema with fenceline guard install, or grant fenceline_prober the privileges that a write to this table needs")
        : sql`select fenceline.guard(${relation}, ${resource})`;

/** A guard's configuration and bypasses. */
interface GuardState extends PolicyState {
  mode: string;
  advance: string;
  granted: string;
  issuer: string | null;
}

export interface Examination extends GuardState {
  /** The SQLSTATEs that each guarded table returned, after those of `enter` with fenced transactions. Empty if the installed schema was modified. */
  probed: readonly (Probed & { proven: boolean })[];
}

/** A modified function cannot be trusted, and one without its privileges would fail. */
const isDamaged = (bypasses: readonly Bypass[]): boolean =>
  bypasses.some(({ kind }) => kind === "function" || kind === "rights");

/** Calls no function of a damaged guard. Returns undefined for an unknown resource. */
const readGuardState = async (
  database: Pick<Database, "run">,
  resource: string,
  tables: readonly GuardedTable[],
  signal?: AbortSignal,
): Promise<GuardState | undefined> => {
  const [set] = await database.run(setting(resource), { signal });
  if (set === undefined) return undefined;
  const bypasses = await findBypasses(database, resource, tables);
  if (isDamaged(bypasses)) return { ...set, bypasses };
  bypasses.push(...(await findKeyColumnBypasses(database, resource, tables)));
  const state = await inspectPolicy(database, resource);
  return { ...set, ...state, bypasses: [...bypasses, ...state.bypasses] };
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

const isClosed = async (database: Pick<Database, "run">, resource: string, signal?: AbortSignal) =>
  ((await database.run(mark(resource), { signal }))[0]?.closing ?? null) !== null;

/** Probes every guarded table in a transaction that is rolled back. */
const probeTables = async (
  database: Pick<Database, "run">,
  resource: string,
  granted: string,
  signal?: AbortSignal,
): Promise<{ closed: boolean; probed: Examination["probed"] }> => {
  const closed = await isClosed(database, resource, signal);
  const responses = await database.run(probe(resource), { lockMs, signal });
  return { closed, probed: responses.map((one) => ({ ...one, proven: proves(one, granted, closed) })) };
};

const hasTransactionRoles = (policy: GuardPolicyChange | undefined): boolean =>
  (policy?.transactionRoles ?? []).length > 0;

const closedWarning = (resource: string, issuer: string | null): Bypass => ({
  kind: "closed",
  door: `${resource} is closed: the database was restarted, restored or replaced, and every token is rejected until it is reopened`,
  state: "warning",
  closeWith:
    issuer === null
      ? sql`update fenceline.mark set home = null where issuer is null and resource = ${resource}`
      : "-- the controller reopens it within seconds: check that the controller is running and can reach this database",
});

/**
 * Finds bypasses, and probes the tables and fenced transactions. Returns undefined for an unknown resource.
 * @throws DatabaseError
 */
export const examine = async (
  database: Pick<Database, "run">,
  resource: string,
  tables: readonly GuardedTable[],
): Promise<Examination | undefined> => {
  const seen = await readGuardState(database, resource, tables);
  if (seen === undefined || isDamaged(seen.bypasses)) return seen && { ...seen, probed: [] };
  const { closed, probed } = await probeTables(database, resource, seen.granted);
  const bypasses = closed ? [...seen.bypasses, closedWarning(resource, seen.issuer)] : seen.bypasses;
  if (!hasTransactionRoles(seen.policy)) return { ...seen, bypasses, probed };
  const hasTables = tables.length + probed.length > 0;
  const { scope, ...state } = seen;
  return {
    ...state,
    ...(hasTables && scope !== undefined && { scope }),
    // A new resource is closed until its controller opens it, which the warning about the issuer covers.
    bypasses: selectBypasses(seen.issuer === null ? seen.bypasses : bypasses, hasTables),
    probed: [...(await probeTransactions(database, resource, { lockMs })), ...probed],
  };
};

const open = (what: string, closeWith: string, others = 0): Extract<Verification, { outcome: "open" }> => ({
  outcome: "open",
  cause: what,
  message: `${what}: ${closeWith.replace(/^-- /, "")}${others > 0 ? ` (and ${others} more: see fenceline guard verify)` : ""}`,
});

const reopening: Verification = {
  outcome: "unknown",
  message: "the boundary is closed and about to be reopened",
};

/** Compares the settings with the spec, and reports the first open bypass. */
const findFault = (resource: string, wanted: DesiredGuard, seen: GuardState): Verification | undefined => {
  const { bypasses, mode, advance, policy } = seen;
  if (mode !== wanted.mode || advance !== wanted.advance)
    return open(
      `the guard is configured as ${mode}, ${advance}`,
      `select fenceline.configure('${resource}', '${wanted.mode}', '${wanted.advance}')`,
    );
  const flags =
    policy === undefined ? [] : policyFlags(completePolicy(declaredPolicy(wanted), policy), policy);
  if (flags.length > 0)
    return open(
      "the guard's settings differ from the spec",
      `correct the spec, or run fenceline guard install --resource ${resource} ${flags.join(" ")}`,
    );
  const [first, ...others] = bypasses.filter(({ state }) => state === "open");
  if (first !== undefined) {
    const afterwards = first.consequence === undefined ? "" : ` (afterwards, ${first.consequence})`;
    return {
      ...open(first.door, first.closeWith + afterwards, others.length),
      ...(first.kind === "audit" && { intended: true }),
    };
  }
  return undefined;
};

const evaluateProbe = (
  resource: string,
  probed: Examination["probed"],
  bypasses: readonly Bypass[],
): Verification => {
  const weak = probed.find(({ proven }) => !proven);
  if (weak === undefined) return { outcome: "proven" };
  return open(
    `${weak.relation} failed the probe with SQLSTATEs ${weak.missing}, ${weak.stale} and ${weak.current}`,
    suggestRepair(weak, resource, bypasses),
  );
};

const evaluateTables = async (
  database: Pick<Database, "run">,
  resource: string,
  wanted: DesiredGuard,
  seen: GuardState,
  signal?: AbortSignal,
): Promise<Verification> => {
  const fault = findFault(resource, wanted, seen);
  if (fault !== undefined) return fault;
  // Probe last, so that bypasses are reported even while a table is locked.
  const { closed, probed } = await probeTables(database, resource, seen.granted, signal);
  return closed ? reopening : evaluateProbe(resource, probed, seen.bypasses);
};

/** `Transactional` depends only on `enter`, so it survives a fault of the tables and a difference in their settings. */
const evaluateTransactions = async (
  database: Pick<Database, "run">,
  resource: string,
  wanted: DesiredGuard,
  all: GuardState,
  signal?: AbortSignal,
): Promise<Verification> => {
  const hasTables = wanted.tables.length > 0;
  const seen = { ...all, bypasses: selectBypasses(all.bypasses, hasTables) };
  const probed = [seen, wanted].some(({ advance }) => canBypassEnter(advance, seen.bypasses))
    ? []
    : await probeTransactions(database, resource, { lockMs, signal });
  const fault = findFault(resource, wanted, seen);
  if (probed.length === 0)
    return fault ?? open("fenced transactions are not installed", "run fenceline guard install");
  if (await isClosed(database, resource, signal)) return reopening;
  const entered = evaluateProbe(resource, probed, seen.bypasses);
  if (entered.outcome !== "proven") return fault ?? entered;
  const result = hasTables
    ? await evaluateTables(database, resource, wanted, seen, signal)
    : (fault ?? entered);
  return result.outcome === "unknown" ? result : { ...result, guarantee: "Transactional" };
};

export const verifyGuard = async (
  database: Pick<Database, "run">,
  resource: string,
  wanted: DesiredGuard,
  signal?: AbortSignal,
): Promise<Verification> => {
  try {
    const seen = await readGuardState(database, resource, wanted.tables, signal);
    if (seen === undefined) return open("the guard is not installed", "run fenceline guard install");
    const evaluate = [wanted, seen.policy].some(hasTransactionRoles) ? evaluateTransactions : evaluateTables;
    const result = await evaluate(database, resource, wanted, seen, signal);
    const hasTables = wanted.tables.length > 0 || !hasTransactionRoles(wanted);
    return { ...result, ...(hasTables && seen.scope !== undefined && { scope: seen.scope }) };
  } catch (error) {
    if (!(error instanceof DatabaseError)) throw error;
    return { outcome: "unknown", message: error.message };
  }
};
