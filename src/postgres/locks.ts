/**
 * Takes several blocking locks beside live traffic.
 *
 * Writers queue behind a lock request, and may lock the same objects in another order. So every wait is short, and one
 * that follows another lock ends well before `deadlock_timeout` could abort a writer. After a timeout all locks are
 * released, and the next round starts with the contended one.
 *
 * A concurrent index build holds its table and waits for older transactions to end. Once it waits for this one, a lock
 * request could only make PostgreSQL abort the build and leave an invalid index, so the transaction fails instead.
 */
import { z } from "zod";
import { backoffMs } from "../core/backoff.ts";
import type { Session } from "./database.ts";
import { DatabaseError, databaseError } from "./errors.ts";
import { advisoryGateClass } from "./schema/fragments.ts";
import { fill, sql } from "./sql.ts";
import { sqlFile } from "./sql-file.ts";

export interface BlockingLock {
  /** A repeatable statement that takes the lock. */
  text: string;
  /** The locked object, for messages. */
  object: string;
  /** A condition on `pg_locks l` that selects conflicting locks. */
  conflicts: string;
}

export const defaultLockTimeoutMs = 10_000;
const shortWaitMs = 100;
/** Autovacuum yields only to a request that has waited for `deadlock_timeout`, 1 s by default. */
const maxWaitMs = 1_500;
const pauseMs = 200;

/** `table` is in SQL syntax. */
export const tableLock = (table: string, mode: "share row exclusive" | "access exclusive"): BlockingLock => ({
  text: `lock table ${table} in ${mode} mode`,
  object: `table ${table}`,
  conflicts: sql`l.relation in (with recursive tree as (select to_regclass(${table})::oid as relid
      union select i.inhrelid from tree t join pg_inherits i on i.inhparent = t.relid) select relid from tree)
    and (${mode} = 'access exclusive' or l.mode not in ('AccessShareLock', 'RowShareLock'))`,
});

/** A query for the index builds that hold a lock in `conflicts` and wait for the current transaction to end. */
const waitingBuilds = (conflicts: string): string => `with locks as materialized (select * from pg_locks)
  select l.pid from locks own
    join locks w on (w.virtualxid = own.virtualxid or w.transactionid = own.transactionid) and not w.granted
    join locks l on l.pid = w.pid and l.granted and l.mode = 'ShareUpdateExclusiveLock'
  where own.pid = pg_backend_pid() and (${conflicts})`;

/** A statement that locks tables in the same way from a script. `locks` is a query for table OIDs and lock modes. */
export const lockTablesScript = (locks: string): string =>
  fill(
    sqlFile("statements/lock-tables"),
    {},
    {
      locks,
      waiting_builds: waitingBuilds("l.relation in (select m.relid from fenceline.members(busy) m)"),
    },
  );

/** Describes any lock on the guard's own objects. */
export const guardLock = {
  object: "the guard's settings",
  conflicts: `l.locktype = 'advisory' and l.classid = ${advisoryGateClass}
    or l.relation in (select c.oid from pg_class c where c.relnamespace = to_regnamespace('fenceline'))`,
};

const describeBlockers = async (session: Session, conflicts: string): Promise<string> => {
  const rows =
    await session(`select case when b.pid is null then 'a prepared transaction' else format('session %s (%s)', b.pid,
      concat_ws(', ', 'role ' || a.usename, 'application ' || nullif(a.application_name, ''), a.state,
        'open for ' || round(extract(epoch from clock_timestamp() - a.xact_start)) || ' s')) end as blocker
    from (select distinct l.pid from pg_locks l join pg_database d on d.oid = l.database and d.datname = current_database()
      where l.granted and l.pid is distinct from pg_backend_pid() and (${conflicts})) b
    left join pg_stat_activity a on a.pid = b.pid
    order by b.pid is not null, a.xact_start, age(a.backend_xid) desc nulls last limit 3`);
  return (
    rows.map((row) => z.string().parse(row["blocker"])).join(", ") || "a transaction that has since ended"
  );
};

/**
 * Runs `change` in the session's open transaction, and rolls it back and repeats it whenever a lock is not available.
 * @throws DatabaseError that names the oldest blocking sessions, after waiting for about `timeoutMs`, or an index build.
 */
export const withLocks = async <T>(
  session: Session,
  { where, timeoutMs }: { where: string; timeoutMs: number },
  change: (take: (lock: BlockingLock) => Promise<void>) => Promise<T>,
): Promise<T> => {
  let contended: BlockingLock[] = [];
  let leftMs = timeoutMs;
  await session("savepoint unlocked");
  for (let round = 1; ; round += 1) {
    const current: { lock?: BlockingLock; waitMs: number } = {
      waitMs: Math.ceil(Math.min(backoffMs(round, { baseMs: 2 * shortWaitMs, maxMs: maxWaitMs }), leftMs)),
    };
    const take = async (lock: BlockingLock): Promise<void> => {
      const [builder] = await session(waitingBuilds(lock.conflicts));
      if (builder !== undefined)
        throw new DatabaseError(
          "rejected",
          `${where}: cannot lock ${lock.object}: session ${String(builder["pid"])} is running a statement such as CREATE INDEX CONCURRENTLY: no table was changed; retry after it ends`,
        );
      current.lock = lock;
      await session(`${lock.text}; set local lock_timeout = ${shortWaitMs}`);
      current.waitMs = shortWaitMs;
      delete current.lock;
    };
    try {
      await session(`set local lock_timeout = ${current.waitMs}`);
      for (const lock of contended) await take(lock);
      return await change(take);
    } catch (error) {
      if (!["55P03", "40P01"].includes(databaseError(error, where, true).sqlstate ?? "")) throw error;
    }
    await session("rollback to savepoint unlocked");
    const { lock, waitMs } = current;
    leftMs -= waitMs + pauseMs;
    if (leftMs <= 0) {
      const { object, conflicts } = lock ?? guardLock;
      throw new DatabaseError(
        "rejected",
        `${where}: cannot lock ${object} within ${timeoutMs / 1000} s: blocked by ${await describeBlockers(session, conflicts)}: no table was changed; retry after that transaction ends (SQLSTATE 55P03)`,
        "55P03",
      );
    }
    if (lock !== undefined) contended = [lock, ...contended.filter(({ text }) => text !== lock.text)];
    await session(`select pg_sleep(${pauseMs / 1000})`);
  }
};
