/**
 * The roles of the server that `--postgres` starts.
 *
 * | Role | Used by | Owns |
 * | --- | --- | --- |
 * | `developer` | workers | what it creates, until a table is guarded |
 * | `fenceline_dev_owner` | `developer`, for the duration of a migration statement | guarded tables |
 * | `fenceline_dev_web` | the web tier, which writes without a token | nothing |
 * | `postgres` | the controller | the guard, and the schemas of guarded tables |
 */
import { createHash } from "node:crypto";
import { z } from "zod";
import type { DatabaseLogin } from "../api/config/database-login.ts";
import type { RunningDriver } from "../boundary/definition.ts";
import type { Boundary } from "../boundary/port.ts";
import type { Database } from "../postgres/database.ts";
import { DatabaseError } from "../postgres/errors.ts";
import { tableLock, withLocks } from "../postgres/locks.ts";
import { migrate } from "../postgres/schema.ts";
import { sql } from "../postgres/sql.ts";
import type { Clock } from "../runtime/clock.ts";
import { type DevDatabase, toLogin, withLogin } from "./database.ts";
import type { Postgres } from "./postgres.ts";

/** The role's comment. It marks a kept server as set up, so that later changes by its user persist. */
const setupMarker = "Fenceline development worker, version 1";

const writePrivileges = "select, insert, update, delete, truncate, references";

const createRole = `do $do$ begin
  if to_regrole('developer') is null then create role developer login createdb createrole; end if;
  -- Before PostgreSQL 16, CREATEROLE lets a role join any other.
  if current_setting('server_version_num')::integer < 160000 then alter role developer nocreaterole; end if;
end $do$`;

/** Version 0.1.0 handed out the superuser or its privileges, so it can own the objects in a kept database. */
const transferToDeveloper = `do $do$ declare statement text; begin
  for statement in select format('alter %s %s owner to developer', replace(i.type, 'composite type', 'type'), i.identity)
    from (
      select tableoid, oid, relowner from pg_class where relkind in ('r', 'p', 'v', 'm', 'f', 'S')
      union all select tableoid, oid, proowner from pg_proc
      union all select tableoid, oid, typowner from pg_type where typtype in ('c', 'd', 'e', 'r')
      union all select tableoid, oid, nspowner from pg_namespace where nspname !~ '^(fenceline$|pg_)'
      union all select tableoid, oid, datdba from pg_database where datname = current_database()
    ) o (class, id, owner) cross join pg_identify_object(o.class, o.id, 0) i
    -- Lower OIDs are built in. Extension members, row types and owned sequences follow another object.
    where o.id >= 16384 and o.owner = 'postgres'::regrole and coalesce(i.schema, '') !~ '^(fenceline$|pg_)'
      and not exists (select from pg_depend d where (d.classid, d.objid, d.objsubid) = (o.class, o.id, 0)
        and (d.deptype in ('e', 'i') or d.deptype = 'a' and i.type = 'sequence'))
  loop execute statement; end loop;
  if to_regnamespace('public') is not null then alter schema public owner to developer; end if;
end $do$`;

const restrictRole = `revoke postgres, fenceline_owner, fenceline_admin from developer;
  grant fenceline_worker, fenceline_reader to developer;
  alter database postgres owner to postgres;
  grant all on database postgres to developer;
  alter default privileges grant ${writePrivileges} on tables to developer;
  alter default privileges grant all on sequences to developer;
  alter default privileges grant all on schemas to developer`;

/** CREATE INDEX CONCURRENTLY commits its loan, so two sessions can revoke it. Before PostgreSQL 16, the second fails. */
const endLoan = `if exists (select from pg_auth_members where (roleid, member) = ('fenceline_dev_owner'::regrole, 'developer'::regrole)) then
    begin revoke fenceline_dev_owner from developer; exception when internal_error then null; end;
  end if`;

/**
 * PostgreSQL has no privilege for ALTER TABLE or CREATE INDEX, so event triggers lend the owner's role to each such
 * statement. The DDL guard still rejects those that would weaken the guard. A loan blocks other loans until its
 * transaction ends, so it is limited to statements that name a guarded relation or a parent of one.
 */
const defineLoan = `create or replace function fenceline_dev.lend_owner() returns event_trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp set client_min_messages = error as $fn$
declare caller text; query text; begin
  get diagnostics caller = pg_context;
  -- The call stack quotes a statement that PL/pgSQL runs, but not one in an SQL function.
  caller := substring(caller from '\\n(.*)');
  query := concat_ws(' ', current_query(), caller);
  if session_user <> 'developer' or tg_tag = 'CREATE TABLE' and query !~* 'partition\\s+of'
    -- It fails after any write in its transaction.
    or tg_tag = 'DROP INDEX' and query ~* 'index\\s+concurrently' then return;
  elsif tg_event = 'ddl_command_end' then ${endLoan};
  elsif exists (
    -- A newly guarded table, with its indexes and sequences, can change owner while the statement waits for its lock.
    with recursive triggered (id) as (select tgrelid from pg_trigger where tgname = 'fenceline_statement'),
    guarded (id) as (select oid from pg_class where relowner = 'fenceline_dev_owner'::regrole
      union select id from triggered union select indexrelid from pg_index join triggered on indrelid = id
      union select objid from pg_depend join triggered on refobjid = id
        where classid = 'pg_class'::regclass and refclassid = classid
      union select inhparent from pg_inherits join guarded on inhrelid = id)
    select from guarded join pg_class on oid = id where caller !~ '^SQL statement'
      -- PostgreSQL truncates long names.
      or query ~* concat('(?<!\\w)', regexp_replace(relname, '\\W', '\\\\W+', 'g'), case when octet_length(relname) < 60 then '(?!\\w)' end)
  ) then grant fenceline_dev_owner to developer;
  end if;
end $fn$`;

/** Sets up the loans. A kept database gets this release's function. */
const allowMigrations = `do $do$ declare statement text; begin
  if to_regrole('fenceline_dev_owner') is null then create role fenceline_dev_owner role postgres; end if;
  if to_regnamespace('fenceline_dev') is not null then ${defineLoan}; return; end if;
  -- For fenceline guard verify. The probe changes no row.
  grant execute on function fenceline.probe to developer;
  -- The sequence of a new serial column belongs to the table's owner.
  alter default privileges for role fenceline_dev_owner grant all on sequences to developer;
  create schema fenceline_dev;
  -- A referential action, and each trigger that it fires, runs as the table's owner.
  alter default privileges for role developer, postgres grant ${writePrivileges} on tables to fenceline_dev_owner;
  alter default privileges for role developer, postgres grant all on sequences to fenceline_dev_owner;
  alter default privileges for role developer, postgres grant usage on schemas to fenceline_dev_owner;
  for statement in select format('grant all on %s to fenceline_dev_owner', oid::regclass) from pg_class
      where relowner = 'developer'::regrole and relkind in ('r', 'p', 'v', 'm', 'f', 'S') and relpersistence <> 't'
    union all select format('grant usage on schema %I to fenceline_dev_owner', nspname) from pg_namespace
      where nspowner = 'developer'::regrole
  loop execute statement; end loop;
  ${defineLoan};
end $do$`;

const createLoanTriggers = `do $do$ begin
  if exists (select from pg_event_trigger where evtname = 'fenceline_dev_start') then return; end if;
  ${["start", "end"]
    .map(
      (event) => `create event trigger fenceline_dev_${event} on ddl_command_${event}
    when tag in ('ALTER TABLE', 'CREATE TABLE', 'CREATE INDEX', 'ALTER INDEX', 'DROP INDEX', 'ALTER SEQUENCE', 'COMMENT')
    execute function fenceline_dev.lend_owner();`,
    )
    .join("\n")}
end $do$`;

const webRole = "fenceline_dev_web";

/**
 * `fenceline_migrator` exempts the role from every guard, whichever roles a manifest lists. It is no worker, and has no
 * access to the schema fenceline, so it is not a bypass.
 */
const createWebRole = `do $do$ declare statement text; begin
  if to_regrole('${webRole}') is not null then return; end if;
  create role ${webRole} login in role fenceline_migrator;
  ${["select, insert, update, delete on tables", "all on sequences", "usage on schemas"]
    .map(
      (privileges) =>
        `alter default privileges for role developer, postgres, fenceline_dev_owner grant ${privileges} to ${webRole};`,
    )
    .join("\n")}
  for statement in select format('grant usage on schema %I to ${webRole};
      grant select, insert, update, delete on all tables in schema %1$I to ${webRole};
      grant all on all sequences in schema %1$I to ${webRole}', nspname)
    from pg_namespace where nspname !~ '^(pg_|(information_schema|fenceline|fenceline_dev)$)'
  loop execute statement; end loop;
end $do$`;

const guardedTables =
  "select c.* from fenceline.guarded g cross join fenceline.members(g.relid) m join pg_class c on c.oid = m.relid";
const needsTransfer = "c.relowner in ('developer'::regrole, 'postgres'::regrole)";

/** An owner can disable the triggers of its table, or drop its schema. */
const transferGuarded = `do $do$ declare statement text; begin
  -- A failed CREATE INDEX CONCURRENTLY has committed the loan.
  ${endLoan};
  for statement in
    with guarded as (${guardedTables})
    select format('alter table %s owner to fenceline_dev_owner; grant ${writePrivileges} on %1$s to developer;
        grant usage on schema %s to fenceline_dev_owner', c.oid::regclass, c.relnamespace::regnamespace)
        || coalesce((select string_agg(format('; grant all on sequence %s to developer', s.oid::regclass), '')
          from pg_depend d join pg_class s on s.oid = d.objid and s.relkind = 'S'
          where (d.classid, d.refclassid, d.refobjid) = (s.tableoid, s.tableoid, c.oid) and d.deptype in ('a', 'i')), '')
      from guarded c where ${needsTransfer}
    union select format('alter schema %I owner to postgres; grant all on schema %1$I to developer, fenceline_dev_owner', n.nspname)
      from guarded c join pg_namespace n on n.oid = c.relnamespace where n.nspowner = 'developer'::regrole
  loop execute statement; end loop;
end $do$`;

const limits = { lockMs: 2_000, withinMs: 60_000 };

const run = (database: Database, text: string) => database.run({ text, row: z.unknown() }, limits);

const transferOwnership = (database: Database): Promise<void> =>
  database.session(
    async (session) => {
      await session("begin isolation level read committed");
      await withLocks(session, { where: database.where, timeoutMs: limits.lockMs }, async (take) => {
        const tables = `select c.oid::regclass::text as name from (${guardedTables}) c where ${needsTransfer}`;
        const found = await session(tables);
        for (const { name } of found) await take(tableLock(String(name), "access exclusive"));
        // With --transactions, they do not exist until the first table is guarded.
        if (found.length > 0) await session(createLoanTriggers);
        await session(transferGuarded);
      });
      await session("commit");
    },
    { withinMs: limits.withinMs },
  );

/** Installs the guard's schema and sets up the roles. With `transactions`, it adds no event trigger. @throws DatabaseError */
export const prepareDatabase = (
  { url }: Postgres,
  clock: Clock,
  { transactions = false } = {},
): Promise<DevDatabase> =>
  withLogin({ url }, clock, async (database, address) => {
    await migrate(database, undefined, undefined, { ddlGuard: transactions && "skip" });
    const marked = await run(
      database,
      sql`select where shobj_description(to_regrole('developer'), 'pg_authid') = ${setupMarker}`,
    );
    if (marked.length === 0) {
      await run(database, createRole);
      const names = await database.run({
        text: "select datname as name from pg_database where datallowconn and not datistemplate",
        row: z.object({ name: z.string() }),
      });
      for (const { name } of names)
        await withLogin(toLogin({ ...address, database: name }), clock, (one) =>
          run(one, transferToDeveloper),
        );
      await run(database, `${restrictRole}; ${sql`comment on role developer is ${setupMarker}`}`);
    }
    await run(database, allowMigrations);
    if (!transactions) await run(database, createLoanTriggers);
    await run(database, createWebRole);
    const setPassword = async (user: string): Promise<DatabaseLogin> => {
      // Stable across runs, and does not reveal the superuser's password.
      const password = createHash("sha256").update(`${user}:${address.password}`).digest("hex").slice(0, 32);
      await run(database, `alter role ${user} password ${sql`${password}`}`);
      return toLogin({ ...address, user, password });
    };
    return {
      where: database.where,
      login: { url },
      worker: await setPassword("developer"),
      web: await setPassword(webRole),
      embedded: true,
    };
  });

const transferBeforeVerify = (boundary: Boundary, superuser: DatabaseLogin, clock: Clock): Boundary => ({
  ...boundary,
  async verify(signal) {
    await withLogin(superuser, clock, transferOwnership).catch((error: unknown) => {
      // The verification reports the remaining owner, and the next one tries again.
      if (!(error instanceof DatabaseError)) throw error;
    });
    return boundary.verify(signal);
  },
});

/** Takes guarded tables from `developer` before each verification, which covers guards that were installed manually. */
export const withOwnershipTransfer = (
  real: RunningDriver,
  superuser: DatabaseLogin,
  clock: Clock,
): RunningDriver => ({
  ...real,
  async driver(resource, options) {
    const reached = await real.driver(resource, options);
    if (reached.kind !== "reached") return reached;
    const { boundary, servers } = reached;
    return {
      ...reached,
      boundary: transferBeforeVerify(boundary, superuser, clock),
      servers: servers && {
        ...servers,
        boundaryOn: (id) => transferBeforeVerify(servers.boundaryOn(id), superuser, clock),
      },
    };
  },
});
