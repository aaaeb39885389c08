import { sqlFile } from "../sql-file.ts";

const grantRights = sqlFile("schema/v1/rights");

/**
 * Rights on schema and tables, which a dump may leave out, as version 1 gives them. Where a superuser owns the schema, the
 * owner of the functions needs them too.
 */
export const tableRights = [
  ...grantRights
    .slice(grantRights.indexOf("$do$;") + 5)
    .split(";")
    .map((statement) => statement.trim())
    .filter((statement) => !statement.includes("on function")),
  "grant usage, create on schema fenceline to fenceline_owner",
  "grant select, insert, update, delete on fenceline.guarded to fenceline_owner",
].join("; ");
