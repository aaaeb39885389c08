/**
 * What the guard in PostgreSQL says no with, as classes. Decided by SQLSTATE alone: some drivers file the class FNC
 * under lost connections.
 *
 * | SQLSTATE | code | what to do |
 * | --- | --- | --- |
 * | FNC01 | stale_fencing_token | stop: a higher token was granted. Never tried again |
 * | FNC02 | missing_fencing_token | enter first, in the same transaction |
 * | FNC03 | unknown_resource | nothing is guarded under this name |
 * | FNC04 | token_never_issued | the token is above every one that was granted |
 * | FNC06 | issuer_mismatch | another cluster issues here |
 * | FNC07 | boundary_closed | wait until the controller opens it again |
 * | FNC08 | token_already_used | mode Once: it had its effect, maybe by a commit whose answer was lost |
 */
import { guardRefusals } from "../api/problem-codes.ts";

/** Why the guard refused, as a word. */
export type RefusalCode = (typeof guardRefusals)[keyof typeof guardRefusals];

/** The guard refused; the transaction was rolled back. */
export class FenceRefusal extends Error {
  override readonly name: string = "FenceRefusal";
  readonly code: RefusalCode;
  /** `namespace/name`, where the guard knows it. */
  readonly resource: string | undefined;
  /** The token that was offered, decimal. */
  readonly offered: string | undefined;
  /** The mark that it was compared with, decimal. */
  readonly accepted: string | undefined;

  constructor(code: RefusalCode, detail: Detail, hint: string, cause: unknown) {
    const { resource, offered, accepted } = detail;
    const tokens = offered === undefined ? "" : `: token ${offered}, the mark stands at ${accepted ?? "?"}`;
    super(`${resource ?? "the database"} refused (${code})${tokens}. ${hint}`.trim(), { cause });
    this.code = code;
    this.resource = resource;
    this.offered = offered;
    this.accepted = accepted;
  }
}

/** A higher token was granted: the work of this one is over, for good. */
export class StaleToken extends FenceRefusal {
  override readonly name = "StaleToken";
}

interface Detail {
  resource?: string;
  offered?: string;
  accepted?: string;
}

/** A text field of something that was thrown. */
export const fieldOf = (thrown: unknown, name: string): string | undefined => {
  if (typeof thrown !== "object" || thrown === null || !(name in thrown)) return undefined;
  const value: unknown = Reflect.get(thrown, name);
  return typeof value === "string" ? value : undefined;
};

/**
 * The error that a library wrapped into its own: Drizzle as `cause`, Prisma as `meta.driverAdapterError`. The first with
 * a SQLSTATE, else the last.
 */
export const innermost = (thrown: unknown): unknown => {
  if (ownSqlstate(thrown) !== undefined || typeof thrown !== "object" || thrown === null) return thrown;
  const adapter: unknown = Reflect.get(Object(Reflect.get(thrown, "meta")), "driverAdapterError");
  const inner: unknown = adapter ?? Reflect.get(thrown, "cause");
  return inner === undefined ? thrown : innermost(inner);
};

/** Of pg by `code`, which the errors of a network have too; of Prisma by `originalCode`. */
const ownSqlstate = (thrown: unknown): string | undefined =>
  fieldOf(thrown, "originalCode") ??
  (fieldOf(thrown, "severity") === undefined ? undefined : fieldOf(thrown, "code"));

/** What the server said, if it was the server. */
export const sqlstateOf = (thrown: unknown): string | undefined => ownSqlstate(innermost(thrown));

const isOurs = (sqlstate: string | undefined): sqlstate is keyof typeof guardRefusals =>
  sqlstate !== undefined && sqlstate in guardRefusals;

const detailOf = (thrown: unknown): Detail => {
  try {
    const found: unknown = JSON.parse(fieldOf(thrown, "detail") ?? "{}");
    const text = (name: string) => fieldOf(found, name);
    const [resource, offered, accepted] = [text("resource"), text("offered"), text("accepted")];
    return {
      ...(resource === undefined ? {} : { resource }),
      ...(offered === undefined ? {} : { offered }),
      ...(accepted === undefined ? {} : { accepted }),
    };
  } catch {
    return {};
  }
};

/** What the guard said, of an error that `pg` or a library on top of it threw; undefined where it was somebody else's. */
export const fenceRefusal = (thrown: unknown): FenceRefusal | undefined => {
  if (thrown instanceof FenceRefusal) return thrown;
  const error = innermost(thrown);
  const sqlstate = fieldOf(error, "code");
  if (!isOurs(sqlstate)) return undefined;
  const args = [guardRefusals[sqlstate], detailOf(error), fieldOf(error, "hint") ?? "", thrown] as const;
  return sqlstate === "FNC01" ? new StaleToken(...args) : new FenceRefusal(...args);
};

/** What to do where the server has no function that this program calls; undefined for any other error. */
export const olderSchema = (thrown: unknown): Error | undefined => {
  const said = fieldOf(innermost(thrown), "message") ?? "";
  if (!/^(42883|3F000)$/.test(sqlstateOf(thrown) ?? "") || !/\bfenceline\b/.test(said)) return undefined;
  return new Error(
    "the schema fenceline is missing in this database, or older: run fenceline guard install",
    {
      cause: thrown,
    },
  );
};
