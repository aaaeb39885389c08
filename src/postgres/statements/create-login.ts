import { createHash, createHmac, pbkdf2Sync } from "node:crypto";
import { escapeIdentifier } from "pg";

/** PostgreSQL's default. */
const iterations = 4096;

/** The SCRAM-SHA-256 verifier (RFC 5803) of an ASCII password. */
const toVerifier = (password: string, salt: Buffer): string => {
  const salted = pbkdf2Sync(password, salt, iterations, 32, "sha256");
  const key = (name: string) => createHmac("sha256", salted).update(name).digest();
  const stored = createHash("sha256").update(key("Client Key")).digest("base64");
  return `SCRAM-SHA-256$${iterations}:${salt.toString("base64")}$${stored}:${key("Server Key").toString("base64")}`;
};

/** Creates a login role. The statements contain only a hash of the password, so they can be reviewed and logged. */
export const createLogin = (
  { role, password, salt }: { role: string; password: string; salt: string },
  database: string,
): string[] => [
  `create role ${escapeIdentifier(role)} login password '${toVerifier(password, Buffer.from(salt))}'`,
  `grant connect on database ${escapeIdentifier(database)} to ${escapeIdentifier(role)}`,
];

/** Completes a GRANT statement that lacks its TO clause. */
export const grantTo = (grant: string, role: string): string => `${grant} to ${escapeIdentifier(role)}`;
