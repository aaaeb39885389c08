/** Loads SQL files relative to this module. The build inlines their contents: see rolldown.config.ts. */
import { readFileSync } from "node:fs";

/**
 * Returns `NAME.sql` without its header comment, which ends at the first empty line. The rest of a released migration
 * must never change, because databases store its checksum.
 */
export const sqlFile = (name: string): string =>
  readFileSync(new URL(`${name}.sql`, import.meta.url), "utf8")
    .replace(/^(?:--[^\n]*\n)+\n/, "")
    .replace(/\n$/, "");
