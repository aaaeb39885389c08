/**
 * A pg-boss consumer that applies deposits under one lease per account.
 *
 *     deposits.mjs send JSON      queues deposits
 *     deposits.mjs work [FAULT]   consumes them; with FAULT, pauses or kills itself there in its third job
 */
import { writeSync } from "node:fs";
import { Pool } from "pg";
import { PgBoss } from "pg-boss";
import { connect, readCheckpoint, withFence, withHolding } from "../../src/client/index.ts";

const [command, argument] = process.argv.slice(2);
const { connectionString, resource, access } = JSON.parse(process.env.SETTINGS);
const boss = new PgBoss({
  connectionString,
  max: 2,
  schedule: false,
  supervise: argument === undefined,
  superviseIntervalSeconds: 1,
  monitorIntervalSeconds: 1,
});
boss.on("error", (error) => console.error(error.message));
await boss.start();

if (command === "send") {
  await boss.createQueue("deposits", { expireInSeconds: 60, retryLimit: 1000 });
  await boss.insert(
    "deposits",
    JSON.parse(argument).map((data) => ({ data })),
  );
  process.exit(0);
}

const client = connect(access);
const pool = new Pool({ connectionString, max: 4 }).on("error", () => {});
let reached = 0;

// The `lost` signal is ignored, so only the guard keeps this read-modify-write from overwriting later deposits.
const deposit = async ({ id, data: { amount } }, { key, token }) => {
  let interrupted = false;
  const reach = (fault) => {
    if (fault !== argument || ++reached !== 3) return;
    interrupted = true;
    writeSync(1, `${key}\n`);
    process.kill(process.pid, fault.startsWith("kill") ? "SIGKILL" : "SIGSTOP");
  };
  const fence = { resource, key, token };
  const applied = (await readCheckpoint(pool, fence)) ?? [];
  if (applied.includes(id)) return;
  const { rows } = await pool.query("select balance from accounts where id = $1", [key]);
  const write = async (transaction) => {
    await transaction.query("update accounts set balance = $2 where id = $1", [
      key,
      rows[0].balance + amount,
    ]);
    reach("pause in transaction");
    reach("kill in transaction");
  };
  reach("pause before write");
  try {
    await withFence(pool, fence, write, { checkpoint: [...applied, id] });
    if (interrupted) console.log("stored");
  } catch (error) {
    if (interrupted) console.log(error.name);
    throw error;
  }
  reach("kill after commit");
};

const options = { localConcurrency: 2, batchSize: 4, pollingIntervalSeconds: 0.5, burstWhenBatchFull: true };
await boss.work("deposits", options, (jobs) =>
  Promise.all(
    jobs.map((job) =>
      withHolding(client, resource, (holding) => deposit(job, holding), { key: String(job.data.account) }),
    ),
  ),
);
