/**
 * Writers use current and stale tokens while the high-water mark advances. Invariant: after an advance returns, the
 * number of rows with a lower token never grows.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Client } from "pg";
import { migrations } from "../../../src/postgres/migrations.ts";
import { guardFunctions } from "../../../src/postgres/schema/functions.ts";
import { type FencedDatabase, type Guarded, issuerName, stateOf } from "./world.ts";

export const isolationLevels = ["read committed", "repeatable read", "serializable"] as const;
export type Isolation = (typeof isolationLevels)[number];

export interface StressResult {
  advances: number;
  commits: number;
  /** Rejection counts by SQLSTATE. */
  refusals: Record<string, number>;
  /** Advances after which a row with a lower token still appeared. */
  violations: number;
}

export interface StressOptions {
  isolation: Isolation;
  /** Duration of the run. With `untilViolated`, the first violation ends it early. */
  forMs: number;
  untilViolated?: boolean;
  writers?: number;
  /** Raise the high-water mark with a manual UPDATE instead of `fenceline.advance`. */
  byHand?: boolean;
}

const pauseMs = 8;

export const stress = async (
  db: FencedDatabase,
  { table, resource }: Guarded,
  { isolation, forMs, untilViolated = false, writers = 8, byHand = false }: StressOptions,
): Promise<StressResult> => {
  const result: StressResult = { advances: 0, commits: 0, refusals: {}, violations: 0 };
  const run = { token: 10, over: false };
  await db.advance(resource, run.token);

  const write = async (client: Client): Promise<string> => {
    const offered = run.token - Math.floor(Math.random() * 3);
    await client.query(`begin isolation level ${isolation}`);
    try {
      // Half of the transactions take their snapshot before the lock.
      if (Math.random() < 0.5) {
        await client.query(`select from ${table}_log limit 1`);
        await sleep(Math.random() * pauseMs);
      }
      await client.query("select fenceline.enter($1, $2)", [resource, offered]);
      await client.query(`insert into ${table}_log values ($1)`, [offered]);
      await sleep(Math.random() * pauseMs);
      await client.query("commit");
      result.commits += 1;
      return "00000";
    } catch (error) {
      await client.query("rollback");
      return stateOf(Promise.reject(error));
    }
  };

  const writer = async (): Promise<void> => {
    const client = await db.as("worker");
    while (!run.over) {
      const state = await write(client);
      if (state !== "00000") result.refusals[state] = (result.refusals[state] ?? 0) + 1;
    }
  };

  const issuer = async (): Promise<void> => {
    const client = await db.as("postgres");
    const below = async () =>
      Number(
        (await client.query(`select count(*) as n from ${table}_log where token < $1`, [run.token])).rows[0]
          .n,
      );
    const end = performance.now() + forMs;
    while (!run.over) {
      const next = run.token + 1;
      if (byHand)
        await client.query("update fenceline.mark set granted = $2, attempt = 'x' where resource = $1", [
          resource,
          next,
        ]);
      else
        await client.query("select fenceline.advance($1, $2, 'pod:x/1', $3)", [resource, next, issuerName]);
      run.token = next;
      result.advances += 1;
      const then = await below();
      await sleep(2 * pauseMs + Math.random() * pauseMs);
      if ((await below()) !== then) result.violations += 1;
      run.over = performance.now() > end || (untilViolated && result.violations > 0);
    }
  };

  try {
    await Promise.all([issuer(), ...Array.from({ length: writers }, writer)]);
  } finally {
    run.over = true;
  }
  return result;
};

/** Creates a guarded table and a guarded log table. */
export const createStressTables = async (db: FencedDatabase): Promise<Guarded> => {
  const guarded = await db.guarded(9);
  await db.admin.query(`create table ${guarded.table}_log (token bigint);
    grant select, insert on ${guarded.table}_log to worker;
    select fenceline.guard('${guarded.table}_log', '${guarded.resource}')`);
  return guarded;
};

/** Patches guard functions to remove a safety rule. Throws if a pattern does not match. */
export const without = async (
  db: FencedDatabase,
  changes: Readonly<Record<string, readonly (readonly [RegExp, string])[]>>,
): Promise<void> => {
  const sources = new Map(guardFunctions(migrations).map(({ name, source }) => [name, source]));
  for (const [name, replacements] of Object.entries(changes)) {
    let source = sources.get(name) ?? "";
    for (const [text, instead] of replacements) {
      if (!text.test(source)) throw new Error(`${name} has no ${String(text)}`);
      source = source.replaceAll(new RegExp(text, "g"), instead);
    }
    await db.admin.query(source);
  }
};
