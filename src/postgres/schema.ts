/** Brings the schema `fenceline` to the version of this program, looks at it, takes it away. */
import { createHash } from "node:crypto";
import { z } from "zod";
import { messageOf } from "../core/message.ts";
import type { Database, Session } from "./database.ts";
import { DatabaseError, databaseError } from "./errors.ts";
import { type Migration, migrations } from "./migrations.ts";
import { createDdlGuard, dropDdlGuard } from "./schema/ddl-guard.ts";
import { changedFunction, changedFunctions, restored, versionComment } from "./schema/functions.ts";
import { administratorNeeded, roleNames } from "./schema/roles.ts";
import { tableRights } from "./schema/table-privileges.ts";
import { gateClass } from "./schema/fragments.ts";
import { sql } from "./sql.ts";
import { sqlFile } from "./sql-file.ts";

/** The schema is not one that this program can work with. One line: what, where, what to do. */
export class SchemaError extends DatabaseError {
  constructor(message: string) {
    super("refused", message);
    this.name = "SchemaError";
  }
}

/** Roles of the guard are missing, or a right, and this login may not make up for it. */
export class AdministratorNeeded extends SchemaError {
  /** What an administrator has to run, once. */
  readonly statements: readonly string[];

  constructor(where: string, statements: readonly string[]) {
    super(
      `${where}: this login may not make all that the guard needs: an administrator has to run this once, then install again`,
    );
    this.name = "AdministratorNeeded";
    this.statements = statements;
  }
}

const createRoles = sqlFile("schema/roles");
const ownSchema = sqlFile("schema/ownership");
const trial = sqlFile("schema/trial");
const release = sqlFile("schema/release");
/** SQLSTATE of the trial where the guard answered, and not as it must. */
const trialFailed = "FNC11";

const checksumOf = ({ statements }: Pick<Migration, "statements">): string =>
  createHash("sha256").update(statements.join("\n;\n")).digest("hex");

const createBook = `
set local role fenceline_owner;
create table if not exists fenceline.migration (
  version integer primary key,
  name text not null,
  checksum text not null,
  breaking boolean not null,
  applied timestamptz not null default now()
)`;

/** In the book, which its owner reads, and in a comment, which everybody does. */
const note = ({ version, name, breaking, ...migration }: Migration): string =>
  sql`insert into fenceline.migration (version, name, checksum, breaking)
    values (${version}, ${name}, ${checksumOf(migration)}, ${breaking ? "true" : "false"});
  comment on schema fenceline is ${versionComment(version)}`;

/** The statements of an installation from nothing, in order, for people to read. */
export const installation = (known: readonly Migration[] = migrations): string[] => [
  createRoles,
  ownSchema,
  createBook,
  ...known.flatMap((migration) => [...migration.statements, note(migration)]),
  trial,
  "reset role",
  createDdlGuard,
];

/** Versions to apply. Throws {@link SchemaError} where the schema is another program's. */
const missing = async (
  session: Session,
  where: string,
  known: readonly Migration[],
): Promise<Migration[]> => {
  const rows = await session("select version, checksum, breaking from fenceline.migration order by version");
  const applied = new Map(rows.map((row) => [Number(row["version"]), row]));
  for (const [version, row] of applied) {
    const own = known.find((migration) => migration.version === version);
    if (own === undefined && row["breaking"] === true)
      throw new SchemaError(
        `${where}: the schema fenceline is at version ${version}, which this program does not know: use a newer one`,
      );
    if (own !== undefined && row["checksum"] !== checksumOf(own))
      throw new SchemaError(
        `${where}: version ${version} of the schema fenceline is not the one of this program: install with the program that made it`,
      );
  }
  return known.filter(({ version }) => !applied.has(version));
};

const makeRoles = async (session: Session, where: string): Promise<void> => {
  try {
    await session(createRoles);
  } catch (error) {
    const { sqlstate, detail } = databaseError(error, where, true);
    if (sqlstate !== administratorNeeded) throw error;
    throw new AdministratorNeeded(where, z.array(z.string()).parse(detail["statements"]));
  }
};

/** New marks are numbered after those that were carried here row by row. */
const countOn = `select setval(pg_get_serial_sequence('fenceline.mark', 'id'), max(id)) from fenceline.mark
  having max(id) > coalesce(pg_sequence_last_value(pg_get_serial_sequence('fenceline.mark', 'id')::regclass), 0)`;

/** Says so, and leaves nothing, where the guard does not work on this server. */
const tryOut = async (session: Session, where: string): Promise<void> => {
  try {
    await session(trial);
  } catch (error) {
    const { kind, sqlstate, detail } = databaseError(error, where, true);
    if (kind !== "refused") throw error;
    // The table of the trial is our own: what the server says of it shows nothing of others.
    const seen =
      sqlstate === trialFailed
        ? `SQLSTATE ${String(detail["seen"])} in a trial`
        : `SQLSTATE ${sqlstate} in a trial: ${messageOf(error)}`;
    throw new SchemaError(`${where}: the guard does not work on this server (${seen}): nothing was changed`);
  }
};

/** Made anew they would be empty, and nobody would hear that old tokens are forgotten. */
const refuseLostTables = async (
  session: Session,
  where: string,
  made: readonly Migration[],
): Promise<void> => {
  const names = made
    .flatMap(({ statements }) => [...statements.join("\n").matchAll(/^create table fenceline\.(\w+)/gm)])
    .map(([, name]) => name);
  const [found] = await session(sql`select string_agg(name, ', ') as lost
    from jsonb_array_elements_text(${JSON.stringify(names)}) name
    where not exists (select from pg_class c where c.relnamespace = 'fenceline'::regnamespace and c.relname = name)`);
  if (typeof found?.["lost"] === "string")
    throw new SchemaError(
      `${where}: the guard has lost tables (${found["lost"]}): restore them, or run fenceline guard remove --all, after which old tokens are believed again, and install again`,
    );
};

/**
 * Brings tables and functions to what this program knows, repairs them, and tries the guard. Returns what was
 * applied.
 */
const bring = async (session: Session, where: string, known: readonly Migration[]): Promise<number[]> => {
  const due = await missing(session, where, known);
  const made = known.filter((migration) => !due.includes(migration));
  await refuseLostTables(session, where, made);
  const broken = z.array(changedFunction).parse(await session(changedFunctions(known)));
  const [schema] = await session(
    "select nspowner = 'fenceline_owner'::regrole as ours from pg_namespace where nspname = 'fenceline'",
  );
  if (schema?.["ours"] !== true) {
    // It works as it is; `findBypasses` reports that there is a newer one.
    if (broken.length === 0 && !due.some(({ breaking }) => breaking)) return [];
    throw new SchemaError(
      `${where}: a superuser installed the guard, and only one can change it: run fenceline guard install as a superuser`,
    );
  }
  // As the version left them that is there: the next one builds on it.
  for (const change of broken) await session(restored(known, change));
  const applied: number[] = [];
  for (const migration of due) {
    const [found] = await session(`select ${migration.applied} as there`);
    // Where only the definitions were restored the tables are there, and the book is empty.
    if (found?.["there"] !== true) {
      for (const statement of migration.statements) await session(statement);
      applied.push(migration.version);
    }
    await session(note(migration));
  }
  await session(`${tableRights}; ${countOn}`);
  await tryOut(session, where);
  return applied;
};

/**
 * Installs, upgrades or repairs, all or nothing; several at once take turns. Nothing is left where the guard does not work on
 * this server. Needs a superuser, or a login that may create in the database and has the roles or may make them. Returns
 * the versions that were applied.
 */
export const migrate = (database: Database, known: readonly Migration[] = migrations): Promise<number[]> =>
  database.session(
    async (session) => {
      await session("begin isolation level read committed");
      await session(`set local lock_timeout = '30s'; select pg_advisory_xact_lock(${gateClass}, 0)`);
      await makeRoles(session, database.where);
      await session(ownSchema);
      await session(createBook);
      const applied = await bring(session, database.where, known);
      await session("reset role");
      await session(createDdlGuard);
      await session("commit");
      return applied;
    },
    { withinMs: 60_000 },
  );

/** By an owner, where the schema is a superuser's. */
const releaseTables = async (session: Session, where: string): Promise<void> => {
  try {
    await session(release);
  } catch (error) {
    if (databaseError(error, where, true).sqlstate !== "42501") throw error;
    throw new SchemaError(
      `${where}: a superuser installed the guard: run fenceline guard remove --all as one, or let one grant fenceline_admin to this login`,
    );
  }
};

/**
 * Takes away schema and triggers, and roles that no other database of the server needs. The marks are lost. False where the
 * schema is a superuser's, and this login none: then its own tables are free, and the rest stays.
 */
export const removeSchema = (database: Database): Promise<boolean> =>
  database.session(
    async (session) => {
      await session("begin");
      await session(`set local lock_timeout = '30s'; select pg_advisory_xact_lock(${gateClass}, 0)`);
      const [found] = await session(`select r.rolsuper and not pg_has_role(r.oid, 'USAGE') as kept
        from pg_namespace n join pg_roles r on r.oid = n.nspowner where n.nspname = 'fenceline'`);
      if (found?.["kept"] === true) {
        await releaseTables(session, database.where);
        await session("commit");
        return false;
      }
      await session(dropDdlGuard);
      // The functions, and with them every trigger that calls one, on whatever table.
      await session("drop schema if exists fenceline cascade");
      for (const statement of [
        // What the probe was given elsewhere in this database would keep the role.
        "if to_regrole('fenceline_prober') is not null then drop owned by fenceline_prober; end if;",
        ...roleNames.toReversed().map((role) => `drop role if exists ${role};`),
      ])
        await session(`do $do$ begin
        ${statement}
      exception when dependent_objects_still_exist or insufficient_privilege then null;
      end $do$`);
      await session("commit");
      return true;
    },
    { withinMs: 60_000 },
  );
