import { sqlFile } from "../sql-file.ts";

const ddlGuardNames = ["fenceline_ddl", "fenceline_drop", "fenceline_rewrite"] as const;

export const createDdlGuard = sqlFile("schema/ddlguard");

/** Body of its function, which is compared with what is installed. */
export const ddlGuardBody = createDdlGuard.split("$fn$")[1] ?? "";

export const dropDdlGuard = ddlGuardNames.map((name) => `drop event trigger if exists ${name}`).join(";");
