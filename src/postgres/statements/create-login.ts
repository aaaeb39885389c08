import { createHash, createHmac, pbkdf2Sync } from "node:crypto";
import { escapeIdentifier } from "pg";
import { fill } from "../sql.ts";
import { sqlFile } from "../sql-file.ts";

/** PostgreSQL's default. */
const iterations = 4096;

/** The SCRAM-SHA-256 verifier (RFC 5803) of an ASCII password. */
const toVerifier = (password: string, salt: Buffer): string => {
  const salted = pbkdf2Sync(password, salt, iterations, 32, "sha256");
  const key = (name: string) => createHmac("sha256", salted).update(name).digest();
  const stored = createHash("sha256").update(key("Client Key")).digest("base64");
  return `SCRAM-SHA-256$${iterations}:${salt.toString("base64")}$${stored}:${key("Server Key").toString("base64")}`;
};

/** Begins the comment of each role that `fenceline init` created. The comment ends with ` in database NAME`. */
export const roleMarker = "Created by fenceline init for ";

/**
 * Creates the login roles that are missing, and fails on a role that other statements created. The statements contain
 * only a hash of each password, so they can be reviewed and logged.
 */
export const createLogins = (
  logins: readonly { role: string; password: string; salt: string }[],
  resource: string,
): string => {
  const described = logins.map(({ role, password, salt }) => ({
    role,
    verifier: toVerifier(password, Buffer.from(salt)),
    // Only a superuser can read a stored verifier, so the comment identifies the password.
    comment: `${roleMarker}${resource} (credentials ${createHash("sha256").update(salt).digest("hex").slice(0, 8)})`,
  }));
  return fill(sqlFile("statements/setup-logins"), {
    logins: JSON.stringify(described, null, 2),
    marker: roleMarker,
  });
};

export const grantConnect = (database: string, role: string): string =>
  grantTo(`grant connect on database ${escapeIdentifier(database)}`, role);

/** Completes a GRANT statement that lacks its TO clause. */
export const grantTo = (grant: string, role: string): string => `${grant} to ${escapeIdentifier(role)}`;
