/** Installs, upgrades, repairs and removes the `fenceline` schema. */
import { createHash } from "node:crypto";
import { z } from "zod";
import { messageOf } from "../core/message.ts";
import type { Database, Session } from "./database.ts";
import { DatabaseError, databaseError } from "./errors.ts";
import { type BlockingLock, defaultLockTimeoutMs, tableLock, withLocks } from "./locks.ts";
import { type Migration, migrations } from "./migrations.ts";
import { createDdlGuard, dropDdlGuard, requestDdlGuard, skipDdlGuard } from "./schema/ddl-guard.ts";
import { changedFunction, changedFunctions, restoreFunctionSql, versionComment } from "./schema/functions.ts";
import { administratorNeeded, roleNames } from "./schema/roles.ts";
import { tablePrivileges, transactionPrivileges } from "./schema/table-privileges.ts";
import { advisoryGateClass } from "./schema/fragments.ts";
import { sql } from "./sql.ts";
import { sqlFile } from "./sql-file.ts";
import { foreignObjects } from "./statements/foreign-objects.ts";

/** This release cannot use the installed schema. The one-line message gives the address, cause and fix. */
export class SchemaError extends DatabaseError {
  constructor(message: string) {
    super("rejected", message);
    this.name = "SchemaError";
  }
}

/** Guard roles or privileges are missing, and the current database role cannot create them. */
export class AdministratorNeeded extends SchemaError {
  /** Statements that an administrator must run once. */
  readonly statements: readonly string[];

  constructor(where: string, statements: readonly string[]) {
    super(
      `${where}: this database role lacks privileges to install the guard: an administrator has to run the setup SQL once, then install again`,
    );
    this.name = "AdministratorNeeded";
    this.statements = statements;
  }
}

const createRoles = sqlFile("schema/roles");
const ownSchema = sqlFile("schema/ownership");
const createCounters = sqlFile("schema/counters");
const trial = sqlFile("schema/trial");
const allowBackup = sqlFile("schema/backup");
const release = sqlFile("schema/release");
/** SQLSTATE raised when the guard returns unexpected results in the self-test. */
const selfTestFailed = "FNC11";

const checksumOf = ({ statements }: Pick<Migration, "statements">): string =>
  createHash("sha256").update(statements.join("\n;\n")).digest("hex");

const createMigrationTable = `
set local role fenceline_owner;
create table if not exists fenceline.migration (
  version integer primary key,
  name text not null,
  checksum text not null,
  breaking boolean not null,
  applied timestamptz not null default now()
)`;

/** Records a migration in the owner-only migration table and in the schema comment, which every role can read. */
const recordMigration = ({ version, name, breaking, ...migration }: Migration): string =>
  sql`insert into fenceline.migration (version, name, checksum, breaking)
    values (${version}, ${name}, ${checksumOf(migration)}, ${breaking ? "true" : "false"});
  comment on schema fenceline is ${versionComment(version)}`;

/** The statements of an installation. Each version has the SQL condition that is true once it is applied. */
export const installationSteps = (known: readonly Migration[] = migrations) => ({
  prepare: [createRoles, ownSchema],
  createMigrationTable,
  versions: known.map((migration) => ({
    applied: migration.applied,
    statements: [...migration.statements, recordMigration(migration)],
  })),
  finish: [trial, "reset role", createDdlGuard(known.length), allowBackup],
});

/** The statements of a fresh installation, in order, for review. */
export const installation = (): string[] => {
  const { prepare, versions, finish } = installationSteps();
  return [...prepare, createMigrationTable, ...versions.flatMap(({ statements }) => statements), ...finish];
};

/** Returns the pending migrations. @throws SchemaError if the installed schema is incompatible. */
const findPendingMigrations = async (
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
        `${where}: the schema fenceline is at version ${version}, which this release does not support: upgrade Fenceline`,
      );
    if (own !== undefined && row["checksum"] !== checksumOf(own))
      throw new SchemaError(
        `${where}: version ${version} of the schema fenceline has an unexpected checksum: use the Fenceline build that installed it`,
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

/** Runs the self-test, which leaves nothing behind. @throws SchemaError if the guard does not work on this server. */
const runSelfTest = async (session: Session, where: string): Promise<void> => {
  try {
    await session(trial);
  } catch (error) {
    const { kind, sqlstate, detail } = databaseError(error, where, true);
    if (kind !== "rejected") throw error;
    // The self-test uses its own table, so the server's message cannot expose user data.
    const seen =
      sqlstate === selfTestFailed
        ? `SQLSTATE ${String(detail["seen"])} in the self-test`
        : `SQLSTATE ${sqlstate} in the self-test: ${messageOf(error)}`;
    throw new SchemaError(`${where}: the guard does not work on this server (${seen}): nothing was changed`);
  }
};

/** Recreating lost tables empty would silently make stale tokens valid again. */
const assertTablesExist = async (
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
      `${where}: the guard has lost tables (${found["lost"]}): restore them, or run fenceline guard remove --all and reinstall, which makes stale tokens valid again`,
    );
};

/** Locks the tables that a migration may alter, and takes over those that the DDL guard's owner has. */
const prepareUpgrade = async (
  session: Session,
  take: (lock: BlockingLock) => Promise<void>,
): Promise<void> => {
  await session("reset role");
  const tables = await session(`select c.oid::regclass::text as name from pg_class c
    where c.relnamespace = 'fenceline'::regnamespace and c.relname in ('guarded', 'key_mark', 'mark', 'policy') order by 1`);
  for (const { name } of z.array(z.object({ name: z.string() })).parse(tables)) {
    await take(tableLock(name, "access exclusive"));
    await session(`alter table ${name} owner to fenceline_owner`);
  }
  await session("set local role fenceline_owner");
};

/** The role that owns the schema because it installed the DDL guard, unless the caller has its privileges. */
const ddlGuardOwner = `select r.rolname from pg_namespace n join pg_roles r on r.oid = n.nspowner
  where n.nspname = 'fenceline' and not pg_has_role(r.oid, 'USAGE') and (r.rolsuper
    or exists (select from pg_proc p where p.pronamespace = n.oid and p.proname = 'doorkeeper' and p.proowner = r.oid))`;

/** Names the role that owns the schema, and the roles that may change it. */
const describeInstaller = async (session: Session) => {
  const [owner] = await session(`select r.rolname, r.rolsuper
    from pg_namespace n join pg_roles r on r.oid = n.nspowner where n.nspname = 'fenceline'`);
  return owner?.["rolsuper"] === true
    ? { installer: "a superuser", allowed: "a superuser" }
    : { installer: `the role ${String(owner?.["rolname"])}`, allowed: "that role" };
};

/** Migrates and repairs tables and functions, then runs the self-test. Returns the applied versions. */
const applyMigrations = async (
  session: Session,
  where: string,
  known: readonly Migration[],
  take: (lock: BlockingLock) => Promise<void>,
): Promise<number[]> => {
  const due = await findPendingMigrations(session, where, known);
  const made = known.filter((migration) => !due.includes(migration));
  await assertTablesExist(session, where, made);
  const broken = z.array(changedFunction).parse(await session(changedFunctions(known)));
  const [schema] = await session(
    "select nspowner = 'fenceline_owner'::regrole as ours from pg_namespace where nspname = 'fenceline'",
  );
  if (schema?.["ours"] !== true) {
    // The installed version still works. `findBypasses` reports the available upgrade.
    if (broken.length === 0 && !due.some(({ breaking }) => breaking)) return [];
    const { installer, allowed } = await describeInstaller(session);
    throw new SchemaError(
      `${where}: ${installer} installed the guard, so this role cannot change it: run fenceline guard install as ${allowed}`,
    );
  }
  if (due.length > 0) await prepareUpgrade(session, take);
  // Restore the installed version's definitions first, because the next migration builds on them.
  // A redefined function can call one that was created after it and is still missing.
  if (broken.length > 0) await session("set local check_function_bodies = off");
  for (const change of broken) await session(restoreFunctionSql(known, change));
  const applied: number[] = [];
  for (const migration of due) {
    const [found] = await session(`select ${migration.applied} as there`);
    // After a schema-only restore the tables exist, but the migration table is empty.
    if (found?.["there"] !== true) {
      for (const statement of migration.statements) await session(statement);
      applied.push(migration.version);
    }
    await session(recordMigration(migration));
  }
  await session(`${tablePrivileges}; ${createCounters}`);
  await runSelfTest(session, where);
  return applied;
};

/**
 * Installs, upgrades or repairs the guard atomically. Concurrent calls are serialized, and a failed self-test rolls
 * everything back. Requires a superuser, or a role with CREATE on the database that has the guard's roles or can create
 * them. Returns the applied versions. A role other than a superuser adds the DDL guard to an existing schema only with
 * `ddlGuard: true`. With `"skip"`, or while the database has a transaction role, a superuser does not add it either.
 */
export const migrate = (
  database: Database,
  known: readonly Migration[] = migrations,
  timeoutMs = defaultLockTimeoutMs,
  { ddlGuard = false }: { ddlGuard?: boolean | "skip" } = {},
): Promise<number[]> =>
  database.session(
    async (session) => {
      await session("begin isolation level read committed; set local jit = off");
      await session(`set local lock_timeout = '30s'; select pg_advisory_xact_lock(${advisoryGateClass}, 0)`);
      await makeRoles(session, database.where);
      const applied = await withLocks(session, { where: database.where, timeoutMs }, async (take) => {
        await session(ownSchema);
        await session(createMigrationTable);
        const versions = await applyMigrations(session, database.where, known, take);
        await session("reset role");
        if (ddlGuard) await session(ddlGuard === "skip" ? skipDdlGuard : requestDdlGuard);
        await session(createDdlGuard(known.length));
        await session(allowBackup);
        await session(transactionPrivileges);
        return versions;
      });
      await session("commit");
      return applied;
    },
    { withinMs: timeoutMs + 60_000 },
  );

/** Unguards the caller's own tables when another role owns the schema. */
const releaseTables = async (session: Session, where: string): Promise<void> => {
  const { installer, allowed } = await describeInstaller(session);
  try {
    await session(release);
  } catch (error) {
    if (databaseError(error, where, true).sqlstate !== "42501") throw error;
    throw new SchemaError(
      `${where}: ${installer} installed the guard: run fenceline guard remove --all as ${allowed}, or have ${allowed} grant fenceline_admin to this role`,
    );
  }
};

const assertNothingForeign = async (session: Session, where: string): Promise<void> => {
  const names = (await session(foreignObjects.text)).map((row) => foreignObjects.row.parse(row).name);
  if (names.length > 0)
    throw new SchemaError(
      `${where}: removing the schema fenceline would also delete ${names.join(", ")}: move or drop these objects first`,
    );
};

/** Roles are server-wide, and dropping one also deletes its memberships. A login role is in use outside the guard. */
const dropRoles = async (session: Session): Promise<void> => {
  const unused = await session(sql`select rolname as name from pg_roles
    where to_jsonb(rolname::text) <@ ${JSON.stringify(roleNames)}::jsonb and not rolcanlogin
      and not exists (select from pg_shdepend d where d.refobjid = to_regrole('fenceline_owner')::oid and d.deptype = 'o'
        and d.dbid <> (select oid from pg_database where datname = current_database()))`);
  for (const statement of [
    // Remaining privileges of the prober role would prevent dropping it.
    "if to_regrole('fenceline_prober') is not null then drop owned by fenceline_prober; end if;",
    ...roleNames
      .filter((role) => unused.some((row) => row["name"] === role))
      .toReversed()
      .map((role) => `drop role ${role};`),
  ])
    await session(`do $do$ begin
      ${statement}
    exception when dependent_objects_still_exist or insufficient_privilege or undefined_object then null;
    end $do$`);
};

const removalTimeoutMs = 30_000;

/** The caller's guarded tables, and then the guard's own. The removal locks any others when it reaches them. */
const tablesToLock = (includesSchema: boolean): string => sql`select c.oid::regclass::text as name
  from pg_class c, to_regnamespace('fenceline') guard
  where c.relkind in ('r', 'p') and pg_has_role(c.relowner, 'USAGE') and has_schema_privilege(c.relnamespace, 'USAGE')
    and has_table_privilege(c.oid, 'UPDATE, DELETE, TRUNCATE')
    and case when c.relnamespace = guard::oid then ${String(includesSchema)}::boolean
      else not c.relispartition and exists (select from pg_trigger t join pg_proc p on p.oid = t.tgfoid
        where t.tgrelid = c.oid and p.pronamespace = guard::oid) end
  order by c.relnamespace = guard::oid, 1`;

/**
 * Drops the schema, its triggers, and roles that no other database on the server uses. High-water marks are lost.
 * Returns false if another role owns the schema and the DDL guard: then only the caller's tables are unguarded.
 * @throws SchemaError before any change if objects that are not the guard's would be deleted.
 * @throws DatabaseError that names the blocking sessions if a table stays locked.
 */
export const removeSchema = (database: Database, { keepRoles = false } = {}): Promise<boolean> =>
  database.session(
    async (session) => {
      await session("begin isolation level read committed");
      await session(`set local lock_timeout = '30s'; select pg_advisory_xact_lock(${advisoryGateClass}, 0)`);
      const { where } = database;
      const mayDrop = (await session(ddlGuardOwner)).length === 0;
      if (mayDrop) await assertNothingForeign(session, where);
      await withLocks(session, { where, timeoutMs: removalTimeoutMs }, async (take) => {
        for (const row of await session(tablesToLock(mayDrop)))
          await take(tableLock(z.string().parse(row["name"]), "access exclusive"));
        if (!mayDrop) return releaseTables(session, where);
        // Another session can have created an object while this one waited for the locks.
        await assertNothingForeign(session, where);
        await session(dropDdlGuard);
        // Dropping the functions cascades to every trigger that calls them.
        await session("drop schema if exists fenceline cascade");
        if (!keepRoles) await dropRoles(session);
      });
      await session("commit");
      return mayDrop;
    },
    { withinMs: removalTimeoutMs + 60_000 },
  );
