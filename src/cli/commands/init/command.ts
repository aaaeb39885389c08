import { databaseOptions } from "../../args/option-groups.ts";
import type { CommandDefinition } from "../../definition.ts";
import type { InitFlags } from "./flags.ts";

export const initCommand: CommandDefinition = {
  name: "init",
  description: "inspect a database and print the SQL and manifests that fence its writers; changes nothing",
  declare(command, { deps }) {
    databaseOptions(command)
      .option("--resource <ns/name>", "FencedResource to create (required)")
      .option(
        "--transaction-role <role...>",
        "fence the transactions of these existing roles, with or without --table",
      )
      .option("--keys", "one lock per key, without guarded tables")
      .option(
        "--table <[schema.]table...>",
        "tables to guard; may be repeated (required without --transaction-role)",
      )
      .option(
        "--key-column <column...>",
        "one lock per value of this column; once for all tables, or once per table",
      )
      .option("--output-dir <directory>", "write the files to this new directory instead of printing them")
      .option(
        "--worker-role <role>",
        "database role of the fenced workload, created if missing; one role can serve several resources (default: NS_NAME_worker)",
      )
      .option("--copy-privileges <role>", "give the worker role this role's privileges and settings")
      .option(
        "--issuer-role <role>",
        "database role of the controller, created if missing; resources of a namespace can share it (default: NS_NAME_issuer)",
      )
      .option(
        "--migration-role <role>",
        "existing database role that runs migrations; gets fenceline_migrator",
      )
      .option("--all-roles", "require a token from every role, not only the worker role")
      .option("--enforcement <mode>", "Enforce (default), or Audit to only record what would be rejected")
      .option(
        "--outage-tolerance <seconds>",
        "how long a worker that cannot renew keeps running, even beside its successor; 0 stops it at its deadline (default: 600, or 0 with --transaction-role)",
      )
      .option(
        "--database-host <host[:port]>",
        "address of the database from inside the cluster (default: as in the URL)",
      )
      .option("--service-account <name>", "existing ServiceAccount of the workload (default: create one)")
      .option("--controller-namespace <name>", "namespace of the Fenceline chart (default: fenceline-system)")
      .action(async (flags: InitFlags) => (await import("./init.ts")).init(flags, deps));
  },
};
