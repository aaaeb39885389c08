/** SQL that stands in files beside this one. The build puts their texts in this module's place: see rolldown.config.ts. */
import { readFileSync } from "node:fs";

/**
 * The text of `NAME.sql`, without the comment at its head, which ends with the first empty line: a released statement is
 * sent as it always was, because databases keep its checksum.
 */
export const sqlFile = (name: string): string =>
  readFileSync(new URL(`${name}.sql`, import.meta.url), "utf8")
    .replace(/^(?:--[^\n]*\n)+\n/, "")
    .replace(/\n$/, "");
