/** Translates the guard's rejection of a ledger write made on Fenceline's own connections. */
import { guardErrorCodes } from "../api/http/problem-codes.ts";
import { DatabaseError } from "../postgres/errors.ts";

export interface LedgerRejection {
  code: (typeof guardErrorCodes)[keyof typeof guardErrorCodes];
  /** One-line message for the user. */
  detail: string;
  /** The high-water mark that the token was compared with, in decimal. */
  token: string | undefined;
}

const isGuardSqlstate = (sqlstate: string): sqlstate is keyof typeof guardErrorCodes =>
  sqlstate in guardErrorCodes;

const advice: Record<LedgerRejection["code"], string> = {
  stale_fencing_token: "a higher token was granted: stop, and do not retry with this token",
  missing_fencing_token: "send the token that you were granted",
  unknown_resource:
    "the resource is not registered in the ledger's database: see fenceline docs guides/gateway",
  token_never_issued:
    "this token was never granted: read the token from the current grant, and send its key, if any, in Fenceline-Key",
  issuer_mismatch: "another cluster issues the tokens of this resource",
  boundary_closed:
    "the ledger's database was restarted or restored: retry after the controller reopens the boundary",
  token_already_used: "this token was already used in Once mode: acquire the resource again",
};

/** Undefined if the error did not come from the guard. */
export const toLedgerRejection = (error: unknown): LedgerRejection | undefined => {
  if (!(error instanceof DatabaseError) || error.sqlstate === undefined || !isGuardSqlstate(error.sqlstate))
    return undefined;
  const code = guardErrorCodes[error.sqlstate];
  const { offered, accepted } = error.detail;
  const tokens = typeof offered === "string" ? `token ${offered}, high-water mark ${String(accepted)}: ` : "";
  return {
    code,
    detail: `nothing was sent. ${tokens}${advice[code]}`,
    token: typeof accepted === "string" ? accepted : undefined,
  };
};

/** Whether the database role lacks a privilege. */
export const isPermissionDenied = (error: unknown): boolean =>
  error instanceof DatabaseError && error.sqlstate === "42501";
