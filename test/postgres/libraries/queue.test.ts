/**
 * A real job queue (Graphile Worker) with a worker that pauses past its lock timeout. The same job runs without fencing
 * and with the recipe from docs/guides/sql-recipes.md.
 */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { Logger, type Runner, type RunnerOptions, run } from "graphile-worker";
import { Pool, type PoolClient } from "pg";
import { afterAll, afterEach, beforeAll, beforeEach, expect, inject, test } from "vitest";
import { runEffect } from "../../../src/client/effect.ts";
import { type Fence, type FenceOptions, readCheckpoint, withFence } from "../../../src/client/fence.ts";
import { withHolding } from "../../../src/client/holding.ts";
import { StaleToken } from "../../../src/client/refusal.ts";
import { startDev, type TestServer } from "../../../src/dev/testing.ts";
import { type PostgresServer, startServer } from "../../harness/postgres-servers/server.ts";
import { type FencedDatabase, fencedDatabase } from "../../support/postgres/world.ts";

const lines = Array.from({ length: 1200 }, (_, index) => index);

let server: PostgresServer;
let db: FencedDatabase;
let dev: TestServer;

beforeAll(async () => {
  server = await startServer(inject("postgres"));
  dev = await startDev();
});
beforeEach(async () => {
  db = await fencedDatabase(server);
  await db.admin.query(`create schema shop; create table shop.orders (line int);
    create table shop.progress (file text primary key, line int not null);
    grant create on database ${db.name} to worker;
    grant usage on schema shop to worker; grant all on all tables in schema shop to worker`);
});
afterEach(() => db[Symbol.asyncDispose]());
afterAll(async () => {
  await dev.close();
  await server[Symbol.asyncDispose]();
});

/** A standard runner, except that it checks for expired locks frequently. */
const quickRun = (options: RunnerOptions): Promise<Runner> =>
  run({
    ...options,
    noHandleSignals: true,
    logger: new Logger(() => () => {}),
    preset: { worker: { pollInterval: 50, minResetLockedInterval: 50, maxResetLockedInterval: 100 } },
  });

const insert = (client: PoolClient, batch: readonly number[]) =>
  client.query("insert into shop.orders select unnest($1::int[])", [batch]);

/** Starts a worker whose job calls `pause` when 1,000 of the lines are stored. */
type Start = (pool: Pool, pause: () => Promise<void>) => Promise<Runner>;

const startWorker = async (start: Start) => {
  const pool = new Pool({ host: "127.0.0.1", port: server.port, user: "worker", database: db.name });
  pool.on("error", () => {});
  const reached = Promise.withResolvers<void>();
  const woken = Promise.withResolvers<void>();
  const runner = await start(pool, () => {
    reached.resolve();
    return woken.promise;
  });
  const ended = once(runner.events, "job:complete");
  return {
    runner,
    paused: reached.promise,
    /** Resumes the worker and returns its job's error, after the queue has recorded the result. */
    async finish(): Promise<unknown> {
      woken.resolve();
      const [{ error }] = await ended;
      await runner.stop();
      await pool.end();
      return error;
    },
  };
};

/**
 * Pauses the first worker until the queue reassigns its job. The first worker then resumes and finishes while the
 * second is midway through the job.
 */
const pausedPastItsLock = async (start: Start, meanwhile: () => Promise<void>) => {
  const first = await startWorker(start);
  await first.runner.addJob("import", { file: "orders.csv" });
  await first.paused;
  await meanwhile();
  // A lock lasts four hours.
  await db.admin.query("update graphile_worker._private_jobs set locked_at = locked_at - interval '5 hours'");
  const second = await startWorker(start);
  await second.paused;
  const error = await first.finish();
  const { rowCount: jobsLeft } = await db.admin.query("select from graphile_worker._private_jobs");
  await second.finish();
  const { rows } = await db.admin.query(
    "select count(*)::int as stored, count(distinct line)::int as lines from shop.orders",
  );
  return { error, jobsLeft, ...rows[0] };
};

test("without fencing, a paused worker duplicates rows and completes its successor's job", async () => {
  const start: Start = (pool, pause) =>
    quickRun({
      pgPool: pool,
      taskList: {
        // Even committing rows and progress in one transaction is not enough.
        import: async () => {
          const { rows } = await pool.query("select line from shop.progress");
          let line: number = rows[0]?.line ?? 0;
          while (line < lines.length) {
            if (line === 1000) await pause();
            const batch = lines.slice(line, line + 500);
            line += batch.length;
            const client = await pool.connect();
            await client.query("begin");
            await insert(client, batch);
            await client.query(
              "insert into shop.progress values ('orders.csv', $1) on conflict (file) do update set line = $1",
              [line],
            );
            await client.query("commit");
            client.release();
          }
        },
      },
    });
  expect(await pausedPastItsLock(start, async () => {})).toEqual({
    error: null,
    jobsLeft: 0,
    stored: 1400,
    lines: 1200,
  });
});

test("the queue recipe rejects a paused worker's rows and email, and its successor keeps the job", async () => {
  const guide = readFileSync(new URL("../../../docs/guides/sql-recipes.md", import.meta.url), "utf8");
  const [, recipe = ""] = /```js\n\/\/ queue consumer\n([^`]+)```/.exec(guide) ?? [];
  const AsyncFunction = Object.getPrototypeOf(async () => {}).constructor;
  await db.admin.query(
    "alter table shop.orders owner to owner; select fenceline.guard('shop.orders', 'shop/orders')",
  );
  /** The outcome of each worker's final email. */
  const mails: unknown[] = [];
  const start: Start = (pool, pause) => {
    const known = {
      run: quickRun,
      pool,
      withHolding,
      client: dev.connect(),
      linesOf: async () => lines,
      readCheckpoint,
      // Pause between transactions, because the next grant would terminate a session paused inside one.
      withFence: async (
        pool: Pool,
        fence: Fence,
        work: (client: PoolClient) => Promise<unknown>,
        options: FenceOptions,
      ) => {
        if (options.checkpoint === lines.length) {
          await pause();
          // Pass only the token, like a worker that is unaware it lost the lease.
          const { resource, token } = fence;
          const mail = runEffect(pool, { resource, token }, { name: "mail", id: "1" }, async () => "sent");
          mails.push(
            await mail.then(
              ({ value }) => value,
              (error: unknown) => error,
            ),
          );
        }
        return withFence(pool, fence, work, options);
      },
      insert,
    };
    return new AsyncFunction(...Object.keys(known), `${recipe}\nreturn runner;`)(...Object.values(known));
  };
  const takenAway = async () => {
    await dev.pause("shop/orders");
    await dev.expire("shop/orders");
  };
  expect(await pausedPastItsLock(start, takenAway)).toEqual({
    error: expect.objectContaining({ name: "HoldLost", cause: expect.any(StaleToken) }),
    jobsLeft: 1,
    stored: 1200,
    lines: 1200,
  });
  expect(mails).toEqual([expect.any(StaleToken), "sent"]);
});
