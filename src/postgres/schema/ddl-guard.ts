import { fill } from "../sql.ts";
import { sqlFile } from "../sql-file.ts";
import { detachedTriggers, guardedRoot, isMigrator, triggerChanges } from "./catalog-queries.ts";
import { digestOf } from "./functions.ts";

const ddlGuardNames = ["fenceline_ddl", "fenceline_drop", "fenceline_rewrite"] as const;

const template = sqlFile("schema/ddlguard");

export const createDdlGuard = (version: number): string =>
  fill(
    template,
    {},
    {
      is_migrator: isMigrator("session_user"),
      root_of_changed: guardedRoot("changed.relid"),
      root_of_locked: guardedRoot("l.relation"),
      root_of_child: guardedRoot("i.inhrelid"),
      root_of_parent: guardedRoot("i.inhparent"),
      trigger_changes: triggerChanges(version, {
        root: "root_id",
        resource: "root_resource",
        subtree: "changed.relid",
        barrier: " offset 0",
      }),
      detached_triggers: detachedTriggers("root_resource"),
    },
  );

/** Makes {@link createDdlGuard} add the DDL guard to an existing schema, or fail. Runs after ownership.sql. */
export const requestDdlGuard = "set local fenceline.ddl_guard = 'requested'";

/** Keeps {@link createDdlGuard} from adding the DDL guard to a database that lacks it. */
export const skipDdlGuard = "set local fenceline.skip_ddl_guard = on";

/**
 * The function bodies that earlier releases installed, each with the last schema version whose triggers it protects.
 * Version 0.2.0 installs the current body. After any change, it reports the DDL guard as outdated and belongs here.
 */
const released = [
  { digest: "1cc658d5ae987d7349d88a34aecb644cb0da257c68993f22f54ef85de187bb32", lastVersion: 4 },
  { digest: "bf0c6714e5f41be0a1b944905b616983943501754a9e32b42a22907467e6736f", lastVersion: 4 },
  { digest: "567583cdc6411365be0f040acd907fb8fea814780a4b4a20e83088764b2c0bce", lastVersion: 8 },
];

/** The SHA-256 digests of the DDL guards that protect a schema version. */
export const ddlGuardDigests = (version: number): string[] => [
  digestOf(createDdlGuard(version).split("$fn$")[1] ?? ""),
  ...released.filter(({ lastVersion }) => version <= lastVersion).map(({ digest }) => digest),
];

export const dropDdlGuard = ddlGuardNames.map((name) => `drop event trigger if exists ${name}`).join(";");
