import { fieldsOf, parseJson, stringField } from "../core/unknown.ts";

/**
 * Database failures. Messages reach conditions, events and logs, so they never contain the password or row data.
 *
 * | kind | meaning |
 * | --- | --- |
 * | unreachable | nothing was sent: certainly not applied |
 * | refused | the server returned `sqlstate` and rolled the transaction back |
 * | unknown | the connection ended or timed out before the response: possibly applied |
 */
export type DatabaseErrorKind = "unreachable" | "rejected" | "unknown";

/** A database failure with a one-line message that gives the address, cause and fix. */
export class DatabaseError extends Error {
  readonly kind: DatabaseErrorKind;
  /** Set if the server returned an error. */
  readonly sqlstate: string | undefined;
  /** The JSON detail of a guard rejection (SQLSTATE FNC..). */
  readonly detail: Readonly<Record<string, unknown>>;

  constructor(
    kind: DatabaseErrorKind,
    message: string,
    sqlstate?: string,
    detail: Readonly<Record<string, unknown>> = {},
    options?: ErrorOptions,
  ) {
    super(message, options);
    this.name = "DatabaseError";
    this.kind = kind;
    this.sqlstate = sqlstate;
    this.detail = detail;
  }
}

export const readOnlyMessage = "the server is a standby or is read-only: connect to the primary";

/** Marks the error of `requireServer`, which is reported like a closed boundary. */
export const wrongServerMarker = "fenceline expects another server than";

/** SQLSTATEs for which we can say more than the server's own message. */
const known: Record<string, string> = {
  "28P01": "password authentication failed",
  "3D000": "the database does not exist",
  "3F000": "the schema fenceline is missing: run fenceline guard install",
  "42P01": "the schema fenceline is missing or older: run fenceline guard install",
  "42883": "the schema fenceline is missing or older: run fenceline guard install",
  "42P06":
    "the schema fenceline is owned by another role: rename it or drop it first, or, if it is a restored guard, install as the role that restored it",
  "42501": "permission denied: grant the required database role (see fenceline docs operations/postgresql)",
  "42704": "a role of the guard is missing on this server: run fenceline guard install",
  "42809": "only an ordinary table without a parent, or the root of a partitioned table, can be guarded",
  "25006": readOnlyMessage,
  "57014": "the statement timed out or was canceled: check pg_stat_activity for a session that blocks it",
  "40001": "serialization failure; retry the transaction",
  "40P01": "deadlock detected; retry the transaction",
};

/** Transient classes: connection, resources, operator intervention, system. */
const transient = /^(08|53|57P0[123]|58)/;
/** Data exceptions, syntax errors and exceptions raised by an application's triggers can quote values. */
const mayQuoteData = /^(22|42601|P0)/;

const untrusted = "its certificate is not trusted: provide its CA";

const network: Record<string, string> = {
  ECONNREFUSED: "connection refused",
  ENOENT: "the socket does not exist",
  EACCES: "permission denied on the socket",
  ENOTFOUND: "host not found",
  EAI_AGAIN: "temporary DNS failure",
  EHOSTUNREACH: "no route to host",
  ENETUNREACH: "network unreachable",
  ETIMEDOUT: "connection timed out",
  ECONNRESET: "connection reset",
  EPIPE: "connection closed",
  SELF_SIGNED_CERT_IN_CHAIN: untrusted,
  DEPTH_ZERO_SELF_SIGNED_CERT: untrusted,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: untrusted,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: untrusted,
  CERT_HAS_EXPIRED: "its certificate has expired",
  ERR_TLS_CERT_ALTNAME_INVALID: "its certificate is for another host name",
};

const parseDetail = (error: unknown): Record<string, unknown> => ({
  ...fieldsOf(parseJson(stringField(error, "detail"))),
});

const maxQuotedLength = 300;

const describeServerError = (code: string, quoted: string): string => {
  // A standby returns 55000 as well.
  const [, other] = / is guarded for (\S+) already$/.exec(quoted) ?? [];
  if (code === "55000" && other !== undefined)
    return `the table is guarded for another resource, ${other}: use that resource, or run fenceline guard remove --table first`;
  return known[code] ?? (mayQuoteData.test(code) ? "the statement was rejected; see the server log" : quoted);
};

/** Classifies a driver error. `sent`: the statement may have reached the server. `password` is kept out of the result. */
export const databaseError = (error: unknown, where: string, sent: boolean, password = ""): DatabaseError => {
  if (error instanceof DatabaseError) return error;
  const code = stringField(error, "code") ?? "";
  // OpenSSL's `message` wraps its `reason` in addresses and source locations.
  const original = stringField(error, "reason") ?? stringField(error, "message") ?? "connection failed";
  const redacted = password === "" ? original : original.replaceAll(password, "***");
  const quoted = redacted.replaceAll(/\p{Cc}+/gu, " ").slice(0, maxQuotedLength);
  const options = redacted === original && !mayQuoteData.test(code) ? { cause: error } : {};
  if (code === "42704" && original.includes(wrongServerMarker)) {
    const message = `${where}: the connection leads to another server than the one that the controller reopened last`;
    return new DatabaseError("rejected", message, "FNC07", { isWrongServer: true });
  }
  if (/^[0-9A-Z]{5}$/.test(code) && stringField(error, "severity") !== undefined) {
    const fence = code.startsWith("FNC");
    const message = `${where}: ${fence ? original : describeServerError(code, quoted)} (SQLSTATE ${code})`;
    // A session can be terminated while it commits.
    const kind = !transient.test(code) ? "rejected" : sent ? "unknown" : "unreachable";
    return new DatabaseError(kind, message, code, fence ? parseDetail(error) : {}, options);
  }
  if (original.startsWith("SASL: ") && original.includes("client password"))
    return new DatabaseError("rejected", `${where}: the server requires a password, but none was provided`);
  const description =
    original === "The server does not support SSL connections"
      ? "the server does not support TLS: add sslmode=disable if the network is trusted"
      : (network[code] ?? quoted);
  const message = `${where}: ${description}${code === "" ? "" : ` (${code})`}`;
  return new DatabaseError(sent ? "unknown" : "unreachable", message, undefined, {}, options);
};
