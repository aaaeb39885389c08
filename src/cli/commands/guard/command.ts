import { type Command, Option } from "commander";
import { databaseOptions } from "../../args/option-groups.ts";
import type { CommandDefinition } from "../../definition.ts";
import type { AuditFlags } from "./audit.ts";
import type { GuardFlags } from "../../args/guard.ts";

const guardOptions = (command: Command, description: string): Command =>
  databaseOptions(command.description(description))
    .option("--table <[schema.]table...>", "tables to guard; may be repeated")
    .option("--key-column <column...>", "column with each row's key, for all tables or once per table")
    .option("--resource <ns/name>", "resource whose fencing token the tables require")
    .option(
      "--mode <mode>",
      "Hold: any number of transactions per token; Once: one committed transaction per token (default: unchanged, at first Hold)",
    )
    .option(
      "--advance <when>",
      "when the high-water mark advances: OnGrant or OnFirstWrite (default: unchanged, at first OnGrant)",
    )
    .option(
      "--lock-timeout <seconds>",
      "how long install and remove --table retry a blocked lock (default: 10)",
    );

const policyOptions = (command: Command): Command =>
  command
    .option(
      "--transaction-role <role...>",
      "fence the transactions of these existing roles, with or without guarded tables; replaces the list",
    )
    .option("--no-transaction-role", "remove all transaction roles (default: unchanged, at first this)")
    .option("--connection-tokens", "also accept the token in a connection's startup options")
    .option("--no-connection-tokens", "accept only fenceline.enter (default: unchanged, at first this)")
    .option(
      "--role <name...>",
      "require tokens only from these database roles and their members; replaces the list",
    )
    .addOption(
      new Option(
        "--all-roles",
        "require tokens from every role (default: unchanged, at first this)",
      ).conflicts("role"),
    )
    .option(
      "--enforcement <mode>",
      "Enforce: reject invalid writes; Audit: accept and record them (default: unchanged, at first Enforce)",
    );

export const guardCommand: CommandDefinition = {
  name: "guard",
  description: "manage the PostgreSQL guard, which rejects writes without a valid fencing token",
  declare(command, { deps, result }) {
    guardOptions(
      policyOptions(command.command("plan")),
      "print the installation SQL without running it",
    ).action(async (flags: GuardFlags) => {
      (await import("./guard.ts")).plan(flags, deps);
    });
    guardOptions(
      policyOptions(command.command("install")),
      "install, upgrade or repair the guard; without --resource, the schema and all existing guards",
    )
      .option(
        "--ddl-guard",
        "add the DDL guard to an existing schema; fails if this role cannot create event triggers",
      )
      .action(async (flags: GuardFlags) => (await import("./guard.ts")).install(flags, deps));
    guardOptions(
      command.command("verify"),
      "test that stale writes are rejected and list bypasses; exits 1 if a bypass is open",
    )
      .option("-o, --output <form>", "json")
      .action(async (flags: GuardFlags) => {
        result.code = await (await import("./verify.ts")).verify(flags, deps);
      });
    databaseOptions(command.command("audit"))
      .description(
        "list the writes that enforcement would have rejected, and whether grants presented their tokens",
      )
      .option("--resource <ns/name>", "resource in audit mode")
      .option("--reset", "delete the records after reading them")
      .option("-o, --output <format>", "json")
      .action(async (flags: AuditFlags) => (await import("./audit.ts")).audit(flags, deps));
    guardOptions(command.command("remove"), "remove the guard from tables or from the whole database")
      .option(
        "--all",
        "drop the schema with all high-water marks, sequences, checkpoints and the ledger; stale tokens are accepted again",
      )
      .action(async (flags: GuardFlags) => (await import("./guard.ts")).remove(flags, deps));
  },
};
