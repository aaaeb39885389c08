/**
 * Declares every command and its options. Implementations are loaded on demand, so that `exec` in a worker does not
 * load the Kubernetes client.
 */
import { type Command, Option } from "commander";
import { type CliDeps, devDefaults, type DevFlags } from "./deps.ts";
import { CliError } from "./errors.ts";
import { type DevFault, devFaults } from "../api/dev-faults.ts";
import type { ClusterFlags } from "./cluster.ts";
import type { DoctorFlags } from "./commands/doctor.ts";
import type { EffectFlags, ProbeFlags } from "./commands/effects.ts";
import type { ExecFlags } from "./commands/exec.ts";
import type { GetFlags } from "./commands/get.ts";
import type { HistoryFlags } from "./commands/history.ts";
import type { GuardFlags } from "./commands/guard.ts";
import type { ReleaseFlags } from "./commands/release.ts";
import type { DecisionFlags, TaskFlags } from "./commands/tasks.ts";

/** The result of a command. */
export interface Ended {
  code: number;
  /** Whether failures use the exit codes of `exec` (120 to 124). */
  ofExec: boolean;
}

export const addCommands = (program: Command, deps: CliDeps, ended: Ended): void => {
  addServers(program, deps);
  addDev(program, deps);
  addExec(program, deps, ended);
  addResources(program, deps, ended);
  addGuard(program, deps, ended);
  addEffects(program, deps);
  addTasks(program, deps);
  addTexts(program, deps);
};

/** Long-running processes. */
const addServers = (program: Command, deps: CliDeps): void => {
  program
    .command("controller")
    .description("run coordinator and controller")
    .requiredOption("--config <file>", "configuration, see docs/reference/configuration.md")
    .action(({ config }: { config: string }) => deps.controller({ config }));

  program
    .command("gateway")
    .description("run the gateway to services that cannot compare tokens")
    .requiredOption("--config <file>", "configuration, see docs/guides/gateway.md")
    .action(({ config }: { config: string }) => deps.gateway({ config }));

  program
    .command("agent")
    .description(
      "hold the rights of a pod, as its sidecar: configured by its environment, see docs/reference/agent-api.md",
    )
    .argument("[gate]", "wait until the agent holds them, as an init container that can fail")
    .action(() => {
      throw new CliError("usage", "agent takes no options: it is configured by its environment");
    });
};

/** The local development server and its subcommands. */
const addDev = (program: Command, deps: CliDeps): void => {
  const dev = program
    .command("dev")
    .description("Fenceline on this machine, in memory: to try it and to develop against, not for production")
    .option("-f, --file <file...>", "manifests to apply: files, directories, or - for standard input")
    .option("-R, --recursive", "also read the subdirectories of -f")
    .option("--keep <folder>", "keep the state there, and go on with it")
    .addOption(new Option("--port <port>", "of the coordinator").default(devDefaults.port, "a free one"))
    .option("--lease <seconds>", "of resources that are made on first use", devDefaults.lease)
    .option("--database-url-file <file>", "guard tables in this PostgreSQL, by a login that owns them")
    .option("--profiles <file>", "custom gateway profiles")
    .option("--postgres", "bring a PostgreSQL along")
    .option("-o, --output <form>", "json: a line when it is ready, and one for each event")
    .allowExcessArguments()
    .action((flags: DevFlags, self: Command) => {
      const [word] = self.args;
      const { namespace } = self.optsWithGlobals<DevFlags>();
      if (word === undefined) return deps.dev({ ...flags, ...(namespace !== undefined && { namespace }) });
      throw new CliError(
        "usage",
        `there is no fenceline dev ${word}: see fenceline dev --help; manifests are named by -f`,
      );
    });
  for (const [fault, { help }] of Object.entries(devFaults))
    dev
      .command(fault)
      .configureHelp({ showGlobalOptions: false })
      .allowExcessArguments(false)
      .argument("<holder>", "its name, or ns/name of what it holds")
      .description(help)
      .action(async (holder: string) =>
        (await import("./commands/dev.ts")).inject(fault as DevFault, holder, deps),
      );
  dev
    .command("write")
    .configureHelp({ showGlobalOptions: false })
    .description("under exec: write to the scratch boundary, which refuses a stale token")
    .argument("<text>")
    .action(async (text: string) => (await import("./commands/dev.ts")).write(text, deps));
  dev
    .command("read")
    .configureHelp({ showGlobalOptions: false })
    .description("print what stands there")
    .argument("<ns/name>")
    .action(async (text: string) => (await import("./commands/dev.ts")).read(text, deps));
};

const addExec = (program: Command, deps: CliDeps, ended: Ended): void => {
  const execCommand = program
    .command("exec")
    .description("run a command under a token: renewed while it runs, stopped when the right is lost")
    .usage("--resource <ns/name> | --task <ns/name> [options] -- <command> [args...]")
    .argument("[command...]", "after --")
    .option("--resource <ns/name>", "what must have one writer at a time")
    .option("--task <ns/name>", "as an attempt at a FencedTask, which names the resource")
    .option("--skip-succeeded", "with --task: exit 0 if the task has already succeeded")
    .option("--wait <seconds>", "give up after this long (default: wait for as long as it takes)")
    .option("--no-wait", "do not wait while another one holds it")
    .option("--grace <seconds>", "between SIGTERM and SIGKILL when the right is lost", "10")
    .option(
      "--gateway [url]",
      "set FENCELINE_GATEWAY_URL to a base URL for provider SDKs; url is needed with --server",
    )
    .option("--label <text>", "what people see as the holder's name (default: that of this machine)")
    .action(async (words: string[], _: unknown, self: Command) => {
      const { exec } = await import("./commands/exec.ts");
      ended.code = await exec(self.optsWithGlobals<ExecFlags>(), afterDashes(words, deps.argv), deps);
    })
    .hook("preAction", () => {
      ended.ofExec = true;
    });
  coordinatorOptions(execCommand);
};

/** Commands that inspect and manage FencedResources. */
const addResources = (program: Command, deps: CliDeps, ended: Ended): void => {
  program
    .command("get")
    .description("list resources: who holds them, with which token")
    .argument("[ns/name]", "one of them")
    .option("-A, --all-namespaces", "in every namespace")
    .option("-o, --output <form>", "wide, json or yaml")
    .action(async (text: string | undefined, _: unknown, self: Command) => {
      const { get } = await import("./commands/get.ts");
      await get(text, self.optsWithGlobals<GetFlags>(), deps);
    });

  program
    .command("describe")
    .description("everything about one resource, and what to do about it")
    .argument("<ns/name>")
    .action(async (text: string, _: unknown, self: Command) => {
      const { describe } = await import("./commands/describe.ts");
      await describe(text, self.optsWithGlobals<GetFlags>(), deps);
    });

  program
    .command("why")
    .description("who has a resource, who waits, and what has to happen before the next one is granted it")
    .argument("<ns/name>")
    .action(async (text: string, _: unknown, self: Command) => {
      const { why } = await import("./commands/why.ts");
      await why(text, self.optsWithGlobals<ClusterFlags>(), deps);
    });

  databaseOptions(
    program.command("history"),
    "the installation's, for more than the last 20: holds postgres://user:password@host:5432/database",
  )
    .description("who held a resource, from when until when, and why it moved")
    .argument("<ns/name>")
    .option("-o, --output <form>", "json or yaml")
    .action(async (text: string, _: unknown, self: Command) => {
      const { history } = await import("./commands/history.ts");
      await history(text, self.optsWithGlobals<HistoryFlags>(), deps);
    });

  program
    .command("watch")
    .description("print each change of hands as it happens")
    .argument("[ns/name]", "one of them")
    .option("-A, --all-namespaces", "in every namespace")
    .option("-o, --output <form>", "wide or json, a line each")
    .action(async (text: string | undefined, _: unknown, self: Command) => {
      const { watch } = await import("./commands/watch.ts");
      ended.code = await watch(text, self.optsWithGlobals<GetFlags>(), deps);
    });

  databaseOptions(
    program.command("doctor"),
    "also whether workers may write to the tables that are guarded there: holds postgres://user:password@host:5432/database",
  )
    .description(
      "check cluster, installation and resources, and say what to do; exit code 1 if there is an error",
    )
    .option("--pre", "before an installation: only what it needs")
    .option("--as <ns/account>", "also whether this service account may hold resources")
    .option("--wait <seconds>", "ask again until no error is left, for at most this long")
    .option("-o, --output <form>", "json")
    .action(async (_: unknown, self: Command) => {
      const { doctor } = await import("./commands/doctor.ts");
      ended.code = await doctor(self.optsWithGlobals<DoctorFlags>(), deps);
    });

  program
    .command("support-bundle")
    .description("print what a bug report needs, without secrets, to be read before it is sent")
    .action(async (_: unknown, self: Command) => {
      const { supportBundle } = await import("./commands/support-bundle.ts");
      await supportBundle(self.optsWithGlobals<ClusterFlags>(), deps);
    });

  coordinatorOptions(
    program
      .command("release")
      .description("take a resource away from its holder; the next grant has a higher token")
      .argument("<ns/name>")
      .option("--force", "needed: the holder's work may still run")
      .option("--reason <text>", "why, for the record"),
  ).action(async (text: string, _: unknown, self: Command) => {
    const { release } = await import("./commands/release.ts");
    await release(text, self.optsWithGlobals<ReleaseFlags>(), deps);
  });
};

const addGuard = (program: Command, deps: CliDeps, ended: Ended): void => {
  const guard = program
    .command("guard")
    .description("the guard in a PostgreSQL database: it refuses writes without the right token");
  guardOptions(guard.command("plan"), "print the SQL of an installation").action(
    async (flags: GuardFlags) => {
      (await import("./commands/guard.ts")).plan(flags, deps);
    },
  );
  guardOptions(
    guard.command("install"),
    "install, upgrade or repair it; without --table the schema, and all that is guarded",
  ).action(async (flags: GuardFlags) => (await import("./commands/guard.ts")).install(flags, deps));
  guardOptions(
    guard.command("verify"),
    "see it refuse, and list the ways around it; exit code 1 if one is open",
  )
    .option("-o, --output <form>", "json")
    .action(async (flags: GuardFlags) => {
      ended.code = await (await import("./commands/guard.ts")).verify(flags, deps);
    });
  guardOptions(guard.command("remove"), "take the guard of a table away, or all of it")
    .option("--all", "the whole schema, with its marks: old tokens are believed again")
    .action(async (flags: GuardFlags) => (await import("./commands/guard.ts")).remove(flags, deps));
};

const addEffects = (program: Command, deps: CliDeps): void => {
  const effects = program
    .command("effects")
    .description("what was done outside under a token: was it charged?");
  databaseOptions(effects.command("list"))
    .description("those without a known end")
    .argument("[ns/name]", "of one resource")
    .option("--all", "those that have ended too")
    .option("-o, --output <form>", "json")
    .action(async (resource: string | undefined, _: unknown, self: Command) =>
      (await import("./commands/effects.ts")).list(resource, self.optsWithGlobals<EffectFlags>(), deps),
    );
  databaseOptions(effects.command("show"))
    .description("one effect: each time it was sent, and what the other side said")
    .argument("<ns/name>", "its resource")
    .argument("<effect>", "its name and id, as charge/4711")
    .option("-o, --output <form>", "json")
    .action(async (resource: string, effect: string, _: unknown, self: Command) =>
      (await import("./commands/effects.ts")).show(
        resource,
        effect,
        self.optsWithGlobals<EffectFlags>(),
        deps,
      ),
    );
  databaseOptions(effects.command("reconcile"))
    .description("say what became of an effect that is unknown, after looking on the other side")
    .argument("<ns/name>", "its resource")
    .argument("<effect>", "its name and id, as charge/4711")
    .option("--outcome <outcome>", "succeeded, rejected or compensated")
    .option("--reason <text>", "how you know, for the record")
    .action(async (resource: string, effect: string, _: unknown, self: Command) =>
      (await import("./commands/effects.ts")).reconcile(
        resource,
        effect,
        self.optsWithGlobals<EffectFlags>(),
        deps,
      ),
    );
  coordinatorOptions(
    effects.command("probe"),
    "the gateway, as https://host:8443 (default: that of the cluster, through its API server)",
  )
    .description("let the gateway ask the service what became of an effect that is unknown")
    .argument("<ns/name>", "its resource")
    .argument("<effect>", "its name and id, as charge/4711")
    .option("--authorization-file <file>", "holds the header Authorization for the service, as Bearer ...")
    .action(async (resource: string, effect: string, _: unknown, self: Command) =>
      (await import("./commands/effects.ts")).probe(
        resource,
        effect,
        self.optsWithGlobals<ProbeFlags>(),
        deps,
      ),
    );
};

const addTasks = (program: Command, deps: CliDeps): void => {
  const tasks = program
    .command("tasks")
    .description("work that is taken over without being done twice: FencedTasks and their attempts");
  tasks
    .command("list")
    .description("where each stands")
    .option("-A, --all-namespaces", "in every namespace")
    .option("-o, --output <form>", "wide, json or yaml")
    .action(async (_: unknown, self: Command) =>
      (await import("./commands/tasks.ts")).list(self.optsWithGlobals<TaskFlags>(), deps),
    );
  tasks
    .command("show")
    .description("one task: each attempt at it, and what became of it")
    .argument("<ns/name>")
    .option("-o, --output <form>", "json or yaml")
    .action(async (text: string, _: unknown, self: Command) =>
      (await import("./commands/tasks.ts")).show(text, self.optsWithGlobals<TaskFlags>(), deps),
    );
  const decision = (verb: "retry" | "cancel" | "reconcile", description: string): Command =>
    coordinatorOptions(tasks.command(verb).description(description))
      .argument("<ns/name>")
      .option("--reason <text>", "why, for the record")
      .action(async (text: string, _: unknown, self: Command) =>
        (await import("./commands/tasks.ts"))[verb](text, self.optsWithGlobals<DecisionFlags>(), deps),
      );
  decision("retry", "begin one anew that has ended").option("--from-start", "not from its last checkpoint");
  decision("cancel", "no further attempt: it has failed");
  decision("reconcile", "say how one ended of which nobody knows").option(
    "--outcome <outcome>",
    "Succeeded or Failed",
  );
};

const addTexts = (program: Command, deps: CliDeps): void => {
  program
    .command("runbook")
    .description("print what an alert or a code of doctor means, whom it hurts, and what to do")
    .argument("[code]", "as FL010 in a condition or an event, or the name of an alert (default: list them)")
    .action(async (word: string | undefined) => {
      const { runbook } = await import("./commands/runbook.ts");
      deps.stdout.write(runbook(word, deps.stdout.columns));
    });

  program
    .command("crds")
    .description("print the custom resource definitions, for kubectl apply -f -")
    .option("--policies", "and the admission policies")
    .action(async ({ policies }: { policies?: boolean }) => {
      const { crds } = await import("./commands/crds.ts");
      deps.stdout.write(crds(policies === true));
    });

  program
    .command("version")
    .description("print the version")
    .action(() => void deps.stdout.write(`fenceline ${deps.version}\n`));
};

const databaseOptions = (
  command: Command,
  file = "holds postgres://user:password@host:5432/database (default: FENCELINE_DATABASE_URL, then as psql)",
): Command =>
  command
    .option("--database-url-file <file>", file)
    .option(
      "--ca-file <file>",
      "certificates to trust for the database, PEM (default: those of the platform)",
    );

const guardOptions = (command: Command, description: string): Command =>
  databaseOptions(command.description(description))
    .option("--table <[schema.]table...>", "tables to guard; may be repeated")
    .option("--resource <ns/name>", "the resource whose token is wanted")
    .option("--mode <mode>", "Hold: any number of writes under a token; Once: one", "Hold")
    .option("--advance <when>", "OnGrant, or OnFirstWrite", "OnGrant");

const coordinatorOptions = (
  command: Command,
  server = "the coordinator, as https://host:8443 (default: that of the cluster, through its API server)",
): Command =>
  command
    .option("--server <url>", server)
    .option("--ca-file <file>", "certificates to trust for it, PEM (default: those that this machine trusts)")
    .option(
      "--token-file <file>",
      "authenticate with a bearer token for the audience fenceline; reread when the file changes",
    )
    .option(
      "--service-account <[ns/]name>",
      "authenticate as a ServiceAccount, with a token from the cluster",
    );

/** Requires `--`, because the wrapped command's flags could otherwise be parsed as Fenceline's. */
const afterDashes = (words: readonly string[], argv: readonly string[]): readonly string[] => {
  const at = argv.indexOf("--");
  if (at !== -1) return argv.slice(at + 1);
  if (words.length === 0) return [];
  throw new CliError("usage", `write the command after --, as in: fenceline exec … -- ${words.join(" ")}`);
};
