/** The demo's worker: writes one row with its token, calls a payment provider and saves a task checkpoint. */
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "pg";
import { runEffect, StaleToken } from "../../src/client/index.ts";

const { FENCELINE_TOKEN: token = "", FENCELINE_RESOURCE: resource = "" } = process.env;
const { WORKER: name, WORK_SECONDS, PROVIDER_URL: provider = "" } = process.env;
const { FENCELINE_CHECKPOINT_URL: task = "" } = process.env;
// Ignore the stop request on lease loss, to show that safety does not depend on it.
process.on("SIGTERM", () => {});
const client = new Client({ connectionString: process.env["DATABASE_URL"] });
await client.connect();
console.log(`packing order 1 with token ${token} (pid ${process.pid})`);
await sleep(Number(WORK_SECONDS) * 1000);
try {
  await client.query(
    "update orders set packed_by = $1, token = $2 where id = 1 and (select fenceline.enter($3, $2))",
    [name, token, resource],
  );
  console.log(`wrote "packed by ${name}" with token ${token}`);
} catch (error) {
  if (!(error instanceof Error && "code" in error && "detail" in error)) throw error;
  console.log(`REJECTED by the database: ${String(error.code)} ${error.message} ${String(error.detail)}`);
  process.exitCode = 5;
  await client.query("drop trigger fenceline_statement on orders").then(
    () => console.log("removed the guard"),
    (denied: Error) => console.log(`REJECTED removing the guard: ${denied.message}`),
  );
}
try {
  const wage = { name: "wage", id: `order 1, ${name}` };
  await runEffect(client, { resource, token }, wage, async ({ key }) => {
    const { status } = await fetch(provider, { method: "POST", headers: { "idempotency-key": key } });
    return status;
  });
  console.log(`was paid by the provider`);
} catch (error) {
  if (!(error instanceof StaleToken)) throw error;
  console.log(`REJECTED by the ledger: the payment with token ${token} was not sent`);
  process.exitCode = 5;
}
const response = await fetch(task, { method: "POST", body: "order 1 is packed" });
if (response.ok) console.log("saved checkpoint: order 1 is packed");
else console.log(`REJECTED by the task: the attempt with token ${token} was superseded`);
await client.end();
