import { type Command, Option } from "commander";
import { defaultDelayMs, type DevFault, devFaults } from "../../../api/http/dev-faults.ts";
import type { CommandDefinition } from "../../definition.ts";
import { devDefaults, type DevFlags } from "../../deps.ts";
import { CliError } from "../../errors.ts";
import type { KeyFlags } from "../../args/key.ts";
import type { FaultFlags } from "./dev.ts";

export const devCommand: CommandDefinition = {
  name: "dev",
  description: "run a local in-memory Fenceline for evaluation and development, not for production",
  declare(command, { deps }) {
    command
      .option("-f, --file <file...>", "manifests to apply: files, directories, or - for standard input")
      .option("-R, --recursive", "also read the subdirectories of -f")
      .option(
        "--key-column <name>",
        "key column of undeclared resources that are used with keys (default: id)",
      )
      .option("--keep <folder>", "persist state in this directory and resume from it")
      .addOption(new Option("--port <port>", "coordinator port").default(devDefaults.port, "any free port"))
      .option("--lease <seconds>", "lease duration for resources created on first use", devDefaults.lease)
      .option(
        "--database-url-file <file>",
        "file with the URL of a PostgreSQL database to guard; the role must own the tables",
      )
      .option("--profiles <file>", "custom gateway profiles")
      .option("--postgres", "also start a local PostgreSQL server")
      .option("--transactions", "give undeclared resources fenced transactions instead of a guarded table")
      .option("-o, --output <form>", "json: print one line when ready and one per event")
      .allowExcessArguments()
      .action((flags: DevFlags, self: Command) => {
        const [word] = self.args;
        const { namespace } = self.optsWithGlobals<DevFlags>();
        if (word === undefined) return deps.dev({ ...flags, ...(namespace !== undefined && { namespace }) });
        throw new CliError(
          "usage",
          `unknown command: fenceline dev ${word}: see fenceline dev --help; use -f to apply manifests`,
        );
      });
    for (const [fault, { help }] of Object.entries(devFaults)) {
      const subcommand = command
        .command(fault)
        .configureHelp({ showGlobalOptions: false })
        .allowExcessArguments(false)
        .argument("<holder>", "holder name, or ns/name of the resource it holds")
        .description(help)
        .option("--key <key>", "affect only the holder of this key")
        .action(async (holder: string, flags: FaultFlags) =>
          (await import("./dev.ts")).inject(fault as DevFault, holder, flags, deps),
        );
      if (fault === "delay")
        subcommand.option("--ms <milliseconds>", "delay of each request", String(defaultDelayMs));
    }
    command
      .command("write")
      .configureHelp({ showGlobalOptions: false })
      .description("write to the scratch boundary, which rejects stale tokens; run under fenceline exec")
      .argument("<text>")
      .action(async (text: string) => (await import("./dev.ts")).write(text, deps));
    command
      .command("read")
      .configureHelp({ showGlobalOptions: false })
      .description("print a resource's value in the scratch boundary")
      .argument("<ns/name>")
      .option("--key <key>", "print the value of this key")
      .action(async (text: string, flags: KeyFlags) => (await import("./dev.ts")).read(text, flags, deps));
  },
};
