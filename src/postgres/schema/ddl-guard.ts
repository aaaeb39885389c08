import { sqlFile } from "../sql-file.ts";

const ddlGuardNames = ["fenceline_ddl", "fenceline_drop", "fenceline_rewrite"] as const;

export const createDdlGuard = sqlFile("schema/ddlguard");

/** Compared with the installed function, so any edit makes existing databases report a missing DDL guard. */
export const ddlGuardBody = createDdlGuard.split("$fn$")[1] ?? "";

export const dropDdlGuard = ddlGuardNames.map((name) => `drop event trigger if exists ${name}`).join(";");
