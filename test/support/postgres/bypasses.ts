/** The ways in which workers, owners and administrators can write to a guarded table. */

/** The object names for one test case. `other` is a second, unguarded object. */
export interface Names {
  table: string;
  other: string;
  resource: string;
}

export interface WorkerBypass {
  name: string;
  /** Replaces the default table, which has the columns id, v and last_fencing_token, and rows 1 to 3. */
  shape?: (names: Names) => string;
  /** SQL that an administrator runs before the table is guarded. */
  before?: (names: Names) => string;
  /** SQL that an administrator runs after the table is guarded. */
  after?: (names: Names) => string;
  /** SQL that the worker runs in one transaction. */
  write: (names: Names) => string;
  /** Runs as a superuser. */
  as?: "postgres";
  /** Input data for COPY. */
  copy?: string;
  /** The statement changes no rows even when accepted. */
  idle?: true;
  /** The write runs in a separate session, which has presented no token. */
  elsewhere?: true;
}

const partitioned = ({ table }: Names) =>
  `create table ${table} (id int primary key, v text, last_fencing_token bigint) partition by range (id);
   create table ${table}_low partition of ${table} for values from (0) to (1000);
   create table ${table}_high partition of ${table} for values from (1000) to (2000) partition by range (id);
   create table ${table}_deep partition of ${table}_high for values from (1000) to (2000)`;

const inherited = ({ table }: Names) =>
  `create table ${table} (id int, v text, last_fencing_token bigint);
   create table ${table}_child (more text) inherits (${table})`;

const child = ({ table, other }: Names, rule: string) =>
  `create table ${other} (id int primary key);
   insert into ${other} values (1), (2), (3);
   alter table ${table} add foreign key (id) references ${other} ${rule};
   grant all on ${other} to worker`;

export const workerBypasses: readonly WorkerBypass[] = [
  { name: "INSERT", write: ({ table }) => `insert into ${table} values (9, 'x')` },
  {
    name: "INSERT … SELECT with no rows",
    write: ({ table }) => `insert into ${table} select 9 where false`,
    idle: true,
  },
  { name: "UPDATE", write: ({ table }) => `update ${table} set v = 'x'` },
  {
    name: "UPDATE with no rows",
    write: ({ table }) => `update ${table} set v = 'x' where id = 99`,
    idle: true,
  },
  { name: "DELETE", write: ({ table }) => `delete from ${table}` },
  {
    name: "INSERT … ON CONFLICT DO UPDATE",
    write: ({ table }) => `insert into ${table} values (1, 'x') on conflict (id) do update set v = 'x'`,
  },
  {
    name: "INSERT … ON CONFLICT DO NOTHING",
    write: ({ table }) => `insert into ${table} values (1, 'x') on conflict do nothing`,
    idle: true,
  },
  {
    name: "MERGE",
    write: ({ table }) =>
      `merge into ${table} t using (values (1), (9)) s (id) on t.id = s.id
       when matched then update set v = 'x' when not matched then insert values (s.id, 'x')`,
  },
  { name: "COPY FROM", write: ({ table }) => `copy ${table} (id, v) from stdin`, copy: "9\tx\n" },
  {
    name: "COPY FROM with no rows",
    write: ({ table }) => `copy ${table} (id, v) from stdin`,
    copy: "",
    idle: true,
  },
  { name: "TRUNCATE", write: ({ table }) => `truncate ${table}` },
  {
    name: "TRUNCATE … CASCADE of another table",
    before: (names) => child(names, ""),
    write: ({ other }) => `truncate ${other} cascade`,
  },
  {
    name: "prepared statement",
    write: ({ table }) => `prepare p as update ${table} set v = 'x'; execute p; deallocate p`,
  },
  {
    name: "writable CTE",
    write: ({ table }) => `with w as (update ${table} set v = 'x' returning 1) select count(*) from w`,
  },
  {
    name: "cursor, WHERE CURRENT OF",
    write: ({ table }) =>
      `declare c cursor for select id from ${table} for update; fetch c; update ${table} set v = 'x' where current of c`,
  },
  { name: "EXPLAIN ANALYZE", write: ({ table }) => `explain analyze update ${table} set v = 'x'` },
  {
    name: "COPY TO from UPDATE … RETURNING",
    write: ({ table }) => `copy (update ${table} set v = 'x' returning id) to stdout`,
  },
  {
    name: "CREATE TABLE AS of a writable CTE",
    write: ({ table }) =>
      `create temp table taken as with w as (update ${table} set v = 'x' returning id) select id from w`,
  },
  {
    name: "loop over UPDATE … RETURNING that exits at the first row",
    write: ({ table }) =>
      `do $$ declare r record; begin for r in update ${table} set v = 'x' returning id loop exit; end loop; end $$`,
  },
  {
    name: "set-returning function with LIMIT 1",
    after: ({ table, other }) =>
      `create function ${other}() returns setof int language sql as 'update ${table} set v = ''x'' returning id'`,
    write: ({ other }) => `select ${other}() limit 1`,
  },
  {
    name: "function in the default of another table's column",
    after: ({ table, other }) =>
      `create function ${other}_f() returns int language plpgsql security definer as
         $$ begin update ${table} set v = 'x'; return 1; end $$;
       create table ${other} (id int, n int default ${other}_f()); grant all on ${other} to worker`,
    write: ({ other }) => `insert into ${other} (id) values (1)`,
  },
  { name: "DO block", write: ({ table }) => `do $$ begin update ${table} set v = 'x'; end $$` },
  {
    name: "function, SECURITY DEFINER",
    after: ({ table, other }) =>
      `create function ${other}() returns void language sql security definer as 'update ${table} set v = ''x'''`,
    write: ({ other }) => `select ${other}()`,
  },
  {
    name: "updatable view",
    after: ({ table, other }) =>
      `create view ${other} as select id, v from ${table}; grant all on ${other} to worker`,
    write: ({ other }) => `update ${other} set v = 'x'`,
  },
  {
    name: "view with an INSTEAD OF trigger",
    after: ({ table, other }) =>
      `create view ${other} as select count(*) as n from ${table}; grant all on ${other} to worker;
       create function ${other}_f() returns trigger language plpgsql security definer as
         $$ begin update ${table} set v = 'x'; return new; end $$;
       create trigger t instead of update on ${other} for each row execute function ${other}_f()`,
    write: ({ other }) => `update ${other} set n = 1`,
  },
  {
    name: "rule on another table",
    after: ({ table, other }) =>
      `create table ${other} (v text); grant all on ${other} to worker;
       create rule r as on insert to ${other} do instead update ${table} set v = new.v`,
    write: ({ other }) => `insert into ${other} values ('x')`,
  },
  {
    name: "trigger on another table",
    after: ({ table, other }) =>
      `create table ${other} (v text); grant all on ${other} to worker;
       create function ${other}_f() returns trigger language plpgsql security definer as
         $$ begin update ${table} set v = 'x'; return new; end $$;
       create trigger t after insert on ${other} for each row execute function ${other}_f()`,
    write: ({ other }) => `insert into ${other} values ('x')`,
  },
  {
    name: "constraint trigger at COMMIT",
    after: ({ table, other }) =>
      `create table ${other} (v text); grant all on ${other} to worker;
       create function ${other}_f() returns trigger language plpgsql security definer as
         $$ begin update ${table} set v = 'x'; return new; end $$;
       create constraint trigger t after insert on ${other} deferrable initially deferred
         for each row execute function ${other}_f()`,
    write: ({ other }) => `insert into ${other} values ('x')`,
  },
  {
    name: "foreign key, ON DELETE CASCADE",
    before: (names) => child(names, "on delete cascade"),
    write: ({ other }) => `delete from ${other} where id = 1`,
  },
  {
    name: "foreign key, ON DELETE CASCADE without a child",
    before: (names) => `${child(names, "on delete cascade")}; insert into ${names.other} values (50)`,
    write: ({ other }) => `delete from ${other} where id = 50`,
    idle: true,
  },
  {
    name: "foreign key, ON DELETE SET NULL",
    shape: ({ table }) => `create table ${table} (id int, v text, last_fencing_token bigint)`,
    before: (names) => child(names, "on delete set null"),
    write: ({ other }) => `delete from ${other} where id = 1`,
  },
  {
    name: "foreign key, ON UPDATE CASCADE",
    before: (names) => child(names, "on update cascade"),
    write: ({ other }) => `update ${other} set id = 77 where id = 1`,
  },
  { name: "partitioned table", shape: partitioned, write: ({ table }) => `update ${table} set v = 'x'` },
  {
    name: "partition, named directly: INSERT",
    shape: partitioned,
    write: ({ table }) => `insert into ${table}_low values (9, 'x')`,
  },
  {
    name: "partition, named directly: UPDATE",
    shape: partitioned,
    write: ({ table }) => `update ${table}_low set v = 'x'`,
  },
  {
    name: "partition, named directly: DELETE",
    shape: partitioned,
    write: ({ table }) => `delete from ${table}_low`,
  },
  {
    name: "partition of a partition, named directly",
    shape: partitioned,
    write: ({ table }) => `insert into ${table}_deep values (1009, 'x')`,
  },
  {
    name: "row that moves to another partition",
    shape: partitioned,
    write: ({ table }) => `update ${table} set id = 1500 where id = 1`,
  },
  {
    name: "TRUNCATE of one partition",
    shape: partitioned,
    write: ({ table }) => `truncate ${table}_low`,
  },
  {
    name: "INSERT into a partition created after the guard",
    shape: partitioned,
    after: ({ table }) =>
      `create table ${table}_new partition of ${table} for values from (2000) to (3000); grant all on ${table}_new to worker`,
    write: ({ table }) => `insert into ${table}_new values (2001, 'x')`,
  },
  { name: "inheritance parent", shape: inherited, write: ({ table }) => `update ${table} set v = 'x'` },
  {
    name: "inheritance child, named directly",
    shape: inherited,
    write: ({ table }) => `insert into ${table}_child values (9, 'x')`,
  },
  {
    name: "PREPARE TRANSACTION",
    write: ({ table, other }) =>
      `update ${table} set v = 'x'; prepare transaction '${other}'; commit prepared '${other}'; begin`,
  },
  {
    name: "foreign table that points to the guarded table",
    after: ({ table, other }) => {
      const [server, name] = [other.replace("public.", "server_"), table.replace("public.", "")];
      return `create extension if not exists postgres_fdw;
        do $$ begin execute format('create server ${server} foreign data wrapper postgres_fdw
          options (host %L, port %L, dbname %L)', '127.0.0.1', current_setting('port'), current_database()); end $$;
        create user mapping for worker server ${server} options (user 'worker', password_required 'false');
        create foreign table ${other} (id int, v text) server ${server} options (schema_name 'public', table_name '${name}');
        grant all on ${other} to worker`;
    },
    write: ({ other }) => `update ${other} set v = 'x'`,
    elsewhere: true,
  },
  {
    name: "psql as a superuser",
    write: ({ table }) => `update ${table} set v = 'x'`,
    as: "postgres",
  },
  {
    name: "session_replication_role = replica",
    write: ({ table }) => `set local session_replication_role = replica; update ${table} set v = 'x'`,
    as: "postgres",
  },
  {
    name: "replica role, partition named directly",
    shape: partitioned,
    write: ({ table }) =>
      `set local session_replication_role = replica; insert into ${table}_low values (9, 'x')`,
    as: "postgres",
  },
];

export interface OwnerBypass {
  name: string;
  who: "owner" | "administrator";
  shape?: (names: Names) => string;
  /** Run as the owner of the table, or as a superuser. */
  open: (names: Names) => string;
  /** The kinds that `findBypasses` reports. Empty if the bypass leaves no trace, so only the DDL guard can stop it. */
  reportedKinds: readonly string[];
  /** Whether the DDL guard rejects the command. */
  blockedByDdlGuard?: true;
  /** The DDL guard adds the missing triggers, so the write is rejected. */
  guardedByDdlGuard?: true;
}

export const ownerBypasses: readonly OwnerBypass[] = [
  {
    name: "ALTER TABLE … DISABLE TRIGGER",
    who: "owner",
    open: ({ table }) => `alter table ${table} disable trigger fenceline_statement`,
    reportedKinds: ["trigger"],
    blockedByDdlGuard: true,
  },
  {
    name: "ALTER TABLE … ENABLE TRIGGER, no longer ALWAYS",
    who: "owner",
    open: ({ table }) => `alter table ${table} enable trigger user`,
    reportedKinds: ["trigger"],
    blockedByDdlGuard: true,
  },
  {
    name: "DISABLE TRIGGER, a write, ENABLE ALWAYS TRIGGER",
    who: "owner",
    open: ({ table }) =>
      `alter table ${table} disable trigger fenceline_statement; update ${table} set v = 'x';
       alter table ${table} enable always trigger fenceline_statement`,
    reportedKinds: [],
    blockedByDdlGuard: true,
  },
  {
    name: "DROP TRIGGER",
    who: "owner",
    open: ({ table }) => `drop trigger fenceline_statement on ${table}`,
    reportedKinds: ["trigger"],
    blockedByDdlGuard: true,
  },
  {
    name: "CREATE OR REPLACE TRIGGER of the same name",
    who: "owner",
    open: ({ table }) =>
      `create function nod() returns trigger language plpgsql as 'begin return null; end';
       create or replace trigger fenceline_statement after insert or update or delete or truncate on ${table}
         for each statement execute function nod()`,
    reportedKinds: ["trigger"],
    blockedByDdlGuard: true,
  },
  {
    name: "CREATE RULE … DO INSTEAD",
    who: "owner",
    open: ({ table }) => `create rule r as on update to ${table} do instead nothing`,
    reportedKinds: ["rule"],
    blockedByDdlGuard: true,
  },
  {
    name: "ALTER TABLE … TYPE … USING",
    who: "owner",
    open: ({ table }) => `alter table ${table} alter v type varchar(40) using 'x'`,
    reportedKinds: [],
    blockedByDdlGuard: true,
  },
  {
    name: "DROP TABLE, CREATE TABLE",
    who: "owner",
    open: ({ table }) => `drop table ${table}; create table ${table} (id int)`,
    reportedKinds: ["swapped"],
    blockedByDdlGuard: true,
  },
  {
    name: "another table takes the name",
    who: "owner",
    open: ({ table }) =>
      `create table ${table}_b (like ${table} including all);
       alter table ${table} rename to ${table.replace("public.", "")}_a;
       alter table ${table}_b rename to ${table.replace("public.", "")}`,
    reportedKinds: ["swapped"],
    blockedByDdlGuard: true,
  },
  {
    name: "TRUNCATE of a new partition",
    who: "owner",
    shape: partitioned,
    open: ({ table }) =>
      `create table ${table}_new partition of ${table} for values from (2000) to (3000); truncate ${table}_new`,
    guardedByDdlGuard: true,
    reportedKinds: ["trigger"],
  },
  {
    name: "ATTACH PARTITION of a populated table, then TRUNCATE of it",
    who: "owner",
    shape: partitioned,
    open: ({ table }) =>
      `create table ${table}_new (like ${table}); insert into ${table}_new values (2001, 'x');
       alter table ${table} attach partition ${table}_new for values from (2000) to (3000); truncate ${table}_new`,
    guardedByDdlGuard: true,
    reportedKinds: ["trigger"],
  },
  {
    name: "ATTACH PARTITION to another table, then a write through the new parent",
    who: "owner",
    open: ({ table, other }) =>
      `create table ${other} (like ${table}) partition by range (id);
       alter table ${other} attach partition ${table} for values from (0) to (1000); update ${other} set v = 'x'`,
    reportedKinds: ["whole"],
    blockedByDdlGuard: true,
  },
  {
    name: "INHERIT another table, then a write through the new parent",
    who: "owner",
    open: ({ table, other }) =>
      `create table ${other} (id int, v text); alter table ${table} inherit ${other}; update ${other} set v = 'x'`,
    reportedKinds: ["whole"],
    blockedByDdlGuard: true,
  },
  {
    name: "a child that inherits another table too, then a write through the new parent",
    who: "owner",
    shape: inherited,
    open: ({ table, other }) =>
      `create table ${other} (id int, v text); alter table ${table}_child inherit ${other}; update ${other} set v = 'x'`,
    reportedKinds: ["whole"],
    blockedByDdlGuard: true,
  },
  {
    name: "DETACH PARTITION, and a write to it",
    who: "owner",
    shape: partitioned,
    open: ({ table }) => `alter table ${table} detach partition ${table}_low; delete from ${table}_low`,
    reportedKinds: [],
    blockedByDdlGuard: true,
  },
  {
    name: "new inheritance child",
    who: "owner",
    shape: inherited,
    open: ({ table }) =>
      `create table ${table}_new () inherits (${table}); insert into ${table}_new values (9, 'x')`,
    guardedByDdlGuard: true,
    reportedKinds: ["trigger"],
  },
  {
    name: "a worker that owns the table",
    who: "administrator",
    open: ({ table }) => `alter table ${table} owner to worker`,
    reportedKinds: ["owner"],
  },
  {
    name: "TRIGGER privilege for a worker",
    who: "owner",
    open: ({ table }) => `grant trigger on ${table} to worker`,
    reportedKinds: ["owner"],
  },
  {
    name: "a worker that is a member of the owner",
    who: "administrator",
    open: () => "grant owner to worker",
    reportedKinds: ["owner"],
  },
  {
    name: "a worker that is a superuser",
    who: "administrator",
    open: () => "alter role worker superuser",
    reportedKinds: ["role"],
  },
  {
    name: "a worker that can grant itself roles",
    who: "administrator",
    open: () => "alter role worker createrole",
    reportedKinds: ["role"],
  },
  {
    name: "a worker with fenceline_migrator",
    who: "administrator",
    open: () => "grant fenceline_migrator to worker",
    reportedKinds: ["role"],
  },
  {
    name: "all table privileges for PUBLIC",
    who: "owner",
    open: ({ table }) => `grant all on ${table} to public`,
    reportedKinds: ["owner"],
  },
  {
    name: "a worker that may advance",
    who: "administrator",
    open: () => "grant fenceline_issuer to worker",
    reportedKinds: ["role"],
  },
  {
    name: "a worker that may execute advance",
    who: "administrator",
    open: () => "grant execute on function fenceline.advance(text, bigint, text, text) to public",
    reportedKinds: ["function", "role"],
  },
  {
    name: "a worker with pg_write_all_data",
    who: "administrator",
    open: () => "grant pg_write_all_data to worker",
    reportedKinds: ["role"],
  },
  {
    name: "a worker that may change high-water marks",
    who: "administrator",
    open: () => "grant update on fenceline.mark to worker",
    reportedKinds: ["role"],
  },
  {
    name: "a worker that may change checkpoints",
    who: "administrator",
    open: () => "grant update on fenceline.checkpoint to worker",
    reportedKinds: ["role"],
  },
  {
    name: "a worker that may read the secret used in claims",
    who: "administrator",
    open: () => "grant select on fenceline.mark to worker",
    reportedKinds: ["role"],
  },
  {
    name: "replacing the guard's trigger function",
    who: "administrator",
    open: () =>
      "create or replace function fenceline.judge() returns trigger language plpgsql as 'begin return null; end'",
    reportedKinds: ["function"],
  },
];
