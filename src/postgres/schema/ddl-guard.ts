import { sqlFile } from "../sql-file.ts";
import { digestOf } from "./functions.ts";
import { inlineQueries } from "./inline.ts";

const ddlGuardNames = ["fenceline_ddl", "fenceline_drop", "fenceline_rewrite"] as const;

const template = sqlFile("schema/ddlguard");

export const createDdlGuard = (version: number): string => inlineQueries(template, version);

/** The function bodies that earlier releases installed. They protect only the triggers of schema versions 1 to 4. */
const releasedDigests = [
  "1cc658d5ae987d7349d88a34aecb644cb0da257c68993f22f54ef85de187bb32",
  "bf0c6714e5f41be0a1b944905b616983943501754a9e32b42a22907467e6736f",
];

/** The SHA-256 digests of the DDL guards that protect a schema version. */
export const ddlGuardDigests = (version: number): string[] => [
  digestOf(createDdlGuard(version).split("$fn$")[1] ?? ""),
  ...(version < 5 ? releasedDigests : []),
];

export const dropDdlGuard = ddlGuardNames.map((name) => `drop event trigger if exists ${name}`).join(";");
