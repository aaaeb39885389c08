/** Lists the functions and columns accessible to each Fenceline database role. See `inventory.ts`. */
import type { Client } from "pg";
import { makeLab } from "../harness/postgres-servers/lab.ts";
import { startServer } from "../harness/postgres-servers/server.ts";
import { fencedDatabase } from "../support/postgres/world.ts";

export const sqlInventory = async (client: Client): Promise<string[]> => {
  const { rows } = await client.query<{ line: string }>(`
    with ours as (select oid, rolname from pg_roles where rolname like 'fenceline\\_%')
    select 'role ' || rolname as line from ours
    union select format('%s may call %s returns %s', r.rolname, p.oid::regprocedure, pg_get_function_result(p.oid))
      from ours r join pg_proc p on p.pronamespace = 'fenceline'::regnamespace
      where r.rolname not in ('fenceline_owner', 'fenceline_prober') and has_function_privilege(r.oid, p.oid, 'EXECUTE')
        and p.prorettype <> 'trigger'::regtype
    union select format('%s may read fenceline.%s.%s as %s', r.rolname, c.relname, a.attname, format_type(a.atttypid, a.atttypmod))
      from ours r join pg_class c on c.relnamespace = 'fenceline'::regnamespace and c.relkind in ('r', 'v')
        join pg_attribute a on a.attrelid = c.oid and a.attnum > 0 and not a.attisdropped
      where r.rolname not in ('fenceline_owner', 'fenceline_prober') and has_column_privilege(r.oid, c.oid, a.attnum, 'SELECT')
    order by 1`);
  return rows.map(({ line }) => line);
};

if (import.meta.main) {
  await using lab = await makeLab();
  await using server = await startServer(lab);
  await using database = await fencedDatabase(server);
  process.stdout.write(`${(await sqlInventory(database.admin)).join("\n")}\n`);
}
