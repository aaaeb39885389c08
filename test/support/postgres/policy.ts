import type { ClientConfig } from "pg";
import type { FencedDatabase, Guarded } from "./world.ts";

/** Creates a guarded table at token 42. `policy` contains named arguments of `fenceline.configure_policy`. */
export const guardedWith = async (
  db: FencedDatabase,
  policy: string,
): Promise<Guarded & { write: string }> => {
  const { table, resource } = await db.guarded(42);
  await db.admin.query(`select fenceline.configure_policy('${resource}', ${policy});
    select fenceline.guard('${table}', '${resource}'); grant select, insert, update, delete on ${table} to public`);
  return { table, resource, write: `update ${table} set v = 'x' where id = 1` };
};

/** Settings for a connection that carries these entries. */
export const carrying = (entries: string): ClientConfig => ({ options: `-c fenceline.tokens=${entries}` });

/** Counts the sessions that are waiting for a lock. */
export const countBlocked = async (db: FencedDatabase): Promise<number | null> =>
  (await db.admin.query("select from pg_locks where not granted")).rowCount;
