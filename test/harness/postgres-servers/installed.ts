/** Locates the system's PostgreSQL installation. */
import { existsSync } from "node:fs";
import path from "node:path";

/** Where Debian puts the programs of a server, newest first. */
const homes = ["17", "16", "15"].map((version) => `/usr/lib/postgresql/${version}/bin`);

/** Returns the oldest installation that provides `program`. */
const homeOf = (program: string, debianPackage: string): string => {
  const found = homes.toReversed().find((home) => existsSync(path.join(home, program)));
  if (found !== undefined) return found;
  throw new Error(`PostgreSQL program ${program} not found: apt-get install ${debianPackage}`);
};

/** Directory of the system's server binaries. Throws if they are not installed. */
export const serverPrograms = (): string => homeOf("initdb", "postgresql-15");

/** Directory of psql and other clients. Throws if they are not installed. */
export const clientPrograms = (): string => homeOf("psql", "postgresql-client-15");
