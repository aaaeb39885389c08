/** Identifies the server that a statement reaches. Every role can run these statements, with any schema version. */
import { z } from "zod";
import { wrongServerMarker } from "../errors.ts";
import { sql, type Statement } from "../sql.ts";

/** An expression that names one run of a server, and the database: the start time in microseconds and the OID. */
export const serverId = `((extract(epoch from pg_catalog.pg_postmaster_start_time()) * 1000000)::bigint || '-'
  || (select d.oid from pg_catalog.pg_database d where d.datname = pg_catalog.current_database()))`;

/** The servers on which a statement may run. */
export type ServerRule = { only: string } | { except: readonly string[] };

/**
 * A statement that fails unless `rule` allows the server. It raises the error by reading a setting that cannot exist,
 * because a DO block would need the privilege to use PL/pgSQL.
 */
export const requireServer = (rule: ServerRule): string => {
  const [operator, ids] = "only" in rule ? ["<> all", [rule.only]] : ["= any", rule.except];
  return `select pg_catalog.current_setting('${wrongServerMarker} ' || s.id) from (select ${serverId} as id offset 0) s
    where s.id ${operator} (array[${ids.map((id) => sql`${id}`).join()}]::text[])`;
};

const row = z.object({ value: z.string() });

/** Managed services may withhold the functions of these two statements. */
export const systemIdentifier: Statement<{ value: string }> = {
  text: "select system_identifier::text as value from pg_control_system()",
  row,
};

/** Eight hexadecimal digits. */
export const timeline: Statement<{ value: string }> = {
  text: "select substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8) as value",
  row,
};

/** `issuers` counts the login roles, other than superusers, that a controller can use. PostgreSQL 16 added a reserve. */
export const connectionLimits: Statement<{ max: number; reserved: number; issuers: number }> = {
  text: `select current_setting('max_connections')::int as max,
    current_setting('superuser_reserved_connections')::int + coalesce(current_setting('reserved_connections', true)::int, 0) as reserved,
    (select count(*)::int from pg_roles r where r.rolcanlogin and not r.rolsuper
      and pg_has_role(r.oid, to_regrole('fenceline_issuer')::oid, 'USAGE')) as issuers`,
  row: z.object({ max: z.int(), reserved: z.int(), issuers: z.int() }),
};
