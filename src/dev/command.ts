/** Flag handling and output of `fenceline dev`. */
import { rmdirSync } from "node:fs";
import path from "node:path";
import { readProfiles } from "../server/config.ts";
import type { FencedResource } from "../api/crds/fenced-resource.ts";
import { paths } from "../api/http/leases.ts";
import { guaranteeMeaning } from "../api/names.ts";
import { type CliDeps, devDefaults, type DevFlags } from "../cli/deps.ts";
import { CliError } from "../cli/errors.ts";
import { columns, type Paint, paintFor, printable } from "../cli/output/text.ts";
import { messageOf } from "../core/message.ts";
import { keyOf } from "../kube/leases.ts";
import { shellWord } from "../core/shell.ts";
import { devDirectory, findDev } from "../holder/dev-discovery.ts";
import type { ProcessLike } from "../runtime/lifecycle.ts";
import { formatMicroTime } from "../runtime/microtime.ts";
import { type DirectoryLock, lockDirectory } from "./claim.ts";
import { resolveDatabase } from "./database.ts";
import { readManifests } from "./manifests.ts";
import { type Postgres, startPostgres } from "./postgres.ts";
import { listBinDirectories } from "./programs.ts";
import { prepareDatabase } from "./roles.ts";
import { type Dev, type DevEvent, runServer } from "./server.ts";

export interface DevDeps extends Pick<CliDeps, "env" | "stdout" | "stderr" | "clock" | "random"> {
  process: ProcessLike & { readonly pid: number; cwd(): string };
}

const parseInteger = (flag: string, text: string, min: number, max: number): number => {
  const value = Number(text);
  if (Number.isInteger(value) && value >= min && value <= max && text.trim() !== "") return value;
  throw new CliError("usage", `${flag} ${text}: expected an integer from ${min} to ${max}`);
};

const checkTransactionsFlag = ({ postgres, databaseUrlFile, keyColumn }: DevFlags): void => {
  if (postgres !== true && databaseUrlFile === undefined)
    throw new CliError("usage", "--transactions requires a database: add --postgres or --database-url-file");
  if (keyColumn !== undefined)
    throw new CliError(
      "usage",
      "--transactions guards no table, and its keys need no column: remove --key-column",
    );
};

const loadManifests = (flags: DevFlags, writeText: (text: string) => void) =>
  (flags.file ?? []).flatMap((file) => {
    const { taken, skipped: left } = readManifests(file, flags);
    if (left.length > 0) writeText(`${file}: skipped kinds that need a cluster: ${left.join(", ")}\n`);
    return taken;
  });

interface BannerParts {
  folder: string;
  keep: string | undefined;
  postgres: Postgres | undefined;
  /** Undeclared resources get fenced transactions. */
  transactions: boolean;
  /** The resource of the example commands, if a manifest declares one. */
  declared: FencedResource | undefined;
  paint: Paint;
  command: string;
  /** The connection files are outside the default directory. */
  elsewhere: boolean;
  /** KUBECONFIG is set, so commands would use that cluster. */
  namesCluster: boolean;
}

/** Declared tables have the application's own columns, so the banner only names them. */
const suggestTables = (urlFile: string, declared: FencedResource | undefined): string[] => {
  const psql = `psql "$(cat ${shellWord(urlFile)})"`;
  if (declared === undefined)
    return [`${psql} -c ${shellWord('create table "orders" (id int primary key, packed_by text)')}`];
  const names = (declared.spec.boundary.postgresql?.tables ?? []).map(
    ({ name, keyColumn }) => name + (keyColumn === undefined ? "" : ` (key column ${keyColumn})`),
  );
  return names.length === 0
    ? []
    : [`${psql} -f YOUR-SCHEMA.sql   # if missing: ${printable(names.join(", "))}`];
};

const banner = (
  { found: dev, locksUrl, resources, services, external }: Dev,
  {
    folder: directory,
    keep,
    postgres,
    transactions,
    declared,
    paint,
    command,
    elsewhere,
    namesCluster,
  }: BannerParts,
): string => {
  const hasVolatileLedger = services.length > 0 && dev.databaseUrlFile === undefined;
  const persistence =
    keep === undefined
      ? "state is in memory and is lost on exit"
      : `state is saved in ${keep}${hasVolatileLedger ? ", except the side-effect ledger (add --postgres to save it)" : ""}`;
  const guardsTables = !transactions || resources.some(({ spec }) => spec.boundary.postgresql?.tables);
  const facts = [
    ["coordinator", dev.server],
    ["locks on demand", `FENCELINE_LOCKS_URL=${locksUrl}`],
    ...services.map((name) => {
      const [namespace = "", of = ""] = name.split("/");
      return [`gateway to ${name}`, `${dev.server}${paths.resource(namespace, of)}/proxy`];
    }),
    ...(dev.databases?.map((where) => [
      "database",
      `${where} (guards added here ${keep === undefined ? "are removed on exit" : "stay, because of --keep"})`,
    ]) ?? [["database", "none (using the in-memory scratch boundary)"]]),
    ...(dev.databaseUrlFile === undefined ? [] : [["database URL", dev.databaseUrlFile]]),
    ...(dev.webDatabaseUrlFile === undefined || !guardsTables
      ? []
      : [["web URL", `${dev.webDatabaseUrlFile} (writes guarded tables without a token; not for workers)`]]),
    ...(dev.adminDatabaseUrlFile === undefined
      ? []
      : [["admin URL", `${dev.adminDatabaseUrlFile} (to change guarded tables; not for workers)`]]),
    ...(transactions ? [["fenced transactions", guaranteeMeaning.Transactional]] : []),
    ...(postgres === undefined ? [] : [["PostgreSQL", postgres.name]]),
    ["files", directory],
  ];
  const { databaseUrlFile } = dev;
  const resource = declared === undefined ? "shop/orders" : keyOf(declared.metadata);
  const key = declared?.spec.keys === undefined ? "" : " --key 1";
  const hold = (name: string): string => {
    const worker =
      dev.databases === undefined && !external.includes(resource)
        ? `sh -c 'while sleep 1; do ${command} dev write "by ${name}"; done'`
        : "YOUR-WORKER";
    return `${command} exec --resource ${resource}${key} --label ${name} -- ${worker}`;
  };
  const commands = [
    ...(elsewhere ? [`export FENCELINE_DEV=${shellWord(directory)}`] : []),
    ...(namesCluster ? ["unset KUBECONFIG   # otherwise commands use that cluster"] : []),
    ...(databaseUrlFile === undefined || (transactions && declared === undefined)
      ? []
      : suggestTables(databaseUrlFile, declared)),
    hold("alice"),
    hold("bob"),
    `${command} dev pause alice   # bob takes over, and further writes by alice are rejected`,
    `${command} get`,
  ];
  return [
    `${paint("bold", "Fenceline for development")}: ${persistence}. Not for production.\n\n`,
    columns(facts, "  "),
    "\nIn other terminals:\n\n",
    ...commands.map((text) => `  ${paint("cyan", text)}\n`),
    "\n",
  ].join("");
};

/** Removes the directory and its `.fenceline` parent if they are empty. */
const removeEmpty = (directory: string): void => {
  try {
    rmdirSync(directory);
    if (path.basename(path.dirname(directory)) === ".fenceline") rmdirSync(path.dirname(directory));
  } catch {
    // The directory is still in use.
  }
};

/** How long to wait for another instance that is still starting. */
const startupTimeoutMs = 30_000;

/** Locks the directory. If an instance is already running, prints its address and returns undefined. */
const lockOrPrintRunning = async (
  flags: DevFlags,
  directory: string,
  { env, stdout, clock }: DevDeps,
): Promise<DirectoryLock | undefined> => {
  const claim = lockDirectory(directory);
  if (claim.ownerPid === undefined) return claim;
  let found = findDev(env);
  for (let waited = 0; found === undefined && waited < startupTimeoutMs; waited += 50) {
    await clock.sleep(50);
    found = findDev(env);
  }
  if (found === undefined)
    throw new CliError(
      "busy",
      `process ${claim.ownerPid} has locked ${directory} but is not serving: stop it, or remove the pid file there`,
    );
  const runs = `fenceline dev is already running at ${found.server} (process ${found.pid})`;
  const beside = "To start a second instance: FENCELINE_DEV=<directory> fenceline dev";
  const { output: _, port, lease, ...more } = flags;
  if (port !== devDefaults.port || lease !== devDefaults.lease || Object.keys(more).length > 0)
    throw new CliError("busy", `${runs}, without these options: stop it first. ${beside}`);
  stdout.write(flags.output === "json" ? `${JSON.stringify(found)}\n` : `${runs}. ${beside}\n`);
  return undefined;
};

/** Starts the server, or prints the running instance. Resolves when ready; SIGINT or SIGTERM stops it. */
export const runDev = async (flags: DevFlags, deps: DevDeps): Promise<void> => {
  const { env, stdout, clock, random, process } = deps;
  const { output, databaseUrlFile } = flags;
  const keep = flags.keep === undefined ? undefined : path.resolve(flags.keep);
  const json = output === "json";
  if (output !== undefined && !json) throw new CliError("usage", `-o ${output}: only json is supported`);
  if (databaseUrlFile !== undefined && flags.postgres === true)
    throw new CliError("usage", "use either --postgres or --database-url-file");
  if (flags.transactions) checkTransactionsFlag(flags);
  const port = parseInteger("--port", flags.port, 0, 65_535);
  const leaseSeconds = parseInteger("--lease", flags.lease, 3, 3600);
  const directory = devDirectory(env);
  if (directory === undefined)
    throw new CliError("usage", "HOME is not set: set FENCELINE_DEV to a directory for the connection files");
  const writeText = (text: string): void => void stdout.write(text);
  const line = (value: object): void => writeText(`${JSON.stringify(value)}\n`);
  const manifests = loadManifests(flags, json ? () => {} : writeText);
  const profiles = await readProfiles(flags.profiles).catch((error: unknown) => {
    throw new CliError("usage", `--profiles: ${messageOf(error)}`);
  });
  let database = databaseUrlFile === undefined ? undefined : await resolveDatabase(databaseUrlFile, deps);

  const claim = await lockOrPrintRunning(flags, directory, deps);
  if (claim === undefined) return;
  const paint = paintFor(stdout, env);
  const print = ({ type, reason, resource, note }: DevEvent): void => {
    const colour = type === "Warning" ? "yellow" : "green";
    const time = `${formatMicroTime(clock.wall()).slice(11, 19)}Z`;
    writeText(
      `${paint("dim", time)}  ${paint(colour, reason.padEnd(20))}  ${resource}: ${printable(note)}\n`,
    );
  };
  const interrupted = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => interrupted.abort());
  // Cleans up on startup failure as well as on shutdown.
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => {
    claim.end();
    removeEmpty(directory);
  });
  try {
    const [folders, from] = [listBinDirectories(env["PATH"]), [process.cwd(), import.meta.dirname]];
    const postgres =
      flags.postgres === true
        ? await startPostgres({ folders, from, keep, clock, random, signal: interrupted.signal })
        : undefined;
    if (postgres !== undefined) {
      cleanup.defer(() => postgres.stop());
      database = await prepareDatabase(postgres, clock, flags);
    }
    interrupted.signal.throwIfAborted();
    const options = {
      folder: directory,
      port,
      leaseSeconds,
      keyColumn: flags.keyColumn,
      transactions: flags.transactions,
      namespace: flags.namespace,
      keep,
      database,
      manifests,
      profiles,
      clock,
      random,
      process,
    };
    const dev = await runServer({
      ...options,
      onEvent: json ? line : print,
      onWarning: (text) => deps.stderr.write(`fenceline: warning: ${printable(text)}\n`),
    });
    const rest = cleanup.move();
    dev.onStop("database", 10_000, () => rest.disposeAsync());
    // A signal arrived before the server installed its own handlers.
    if (interrupted.signal.aborted) return await dev.stop();
    if (json) line(dev.found);
    else {
      // The examples use a declared resource, and npx if this command was started through it.
      const example = manifests
        .filter(({ kind }) => kind === "FencedResource")
        .map(({ metadata }) => keyOf(metadata))
        .find((name) => !dev.services.includes(name));
      const command = env["npm_command"] === "exec" ? "npx fenceline" : "fenceline";
      writeText(
        banner(dev, {
          folder: directory,
          keep,
          postgres,
          transactions: flags.transactions === true,
          declared: dev.resources.find(({ metadata }) => keyOf(metadata) === example),
          paint,
          command,
          elsewhere: env["FENCELINE_DEV"] !== undefined,
          namesCluster: Boolean(env["KUBECONFIG"]),
        }),
      );
    }
  } catch (error) {
    if (!interrupted.signal.aborted) throw error;
    await cleanup.disposeAsync();
    process.exit(130);
  }
};
