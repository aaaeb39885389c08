import { z } from "zod";
import type { Statement } from "../sql.ts";

/**
 * Lists the login roles that can read every table and sequence, as pg_dump requires, but will not be able to read the
 * guard's. Run it before the first installation, which gives the database owner access unless that is a worker.
 */
export const backupRoles: Statement<{ role: string }> = {
  text: `with dumped as (select c.oid from pg_class c join pg_namespace n on n.oid = c.relnamespace
      where c.relkind in ('r', 'p', 'S') and n.nspname !~ '^(pg_|information_schema$)')
    select quote_ident(r.rolname) as role from pg_roles r
    where r.rolcanlogin and r.rolname <> current_user and not pg_has_role(r.oid, 'pg_read_all_data', 'USAGE')
      and (select bool_and(has_table_privilege(r.oid, d.oid, 'SELECT')) from dumped d)
      and (not pg_has_role(r.oid, 'pg_database_owner', 'USAGE') or pg_has_role(r.oid, to_regrole('fenceline_worker')::oid, 'USAGE'))
    order by 1`,
  row: z.object({ role: z.string() }),
};
