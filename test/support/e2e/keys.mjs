// A worker in a pod that locks KEYS on demand. It writes one row for each key in turn, and keeps using its tokens
// after a loss. Its log has the format of worker.mjs.
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { Pool } from "pg";

const { withFence } = await import("/app/dist/client/fence.js");
const { DATABASE, RESOURCE: resource, TABLE, KEYS, PAUSE_MS, POD, FENCELINE_LOCKS_URL } = process.env;
const pool = new Pool({ connectionString: DATABASE, max: 1 });
// A successor's grant terminates an open transaction.
pool.on("error", () => {});

const response = await fetch(FENCELINE_LOCKS_URL, {
  method: "POST",
  headers: { "Fenceline-Client": "worker" },
  body: JSON.stringify({ locks: KEYS.split(",").map((key) => ({ resource, key })) }),
});
if (!response.ok) throw new Error(`the lock request failed: ${await response.text()}`);
const grant = Promise.withResolvers();
createInterface(Readable.fromWeb(response.body))
  .on("line", (line) => {
    if (line === "") return;
    const { state, locks } = JSON.parse(line);
    console.log(`state ${state}`);
    grant.resolve(locks);
  })
  .on("error", () => console.log("state lost"));

const locks = await grant.promise;
const insert = `insert into ${TABLE} (token, pod, step, key) values ($1, $2, $3, $4)`;
for (let step = 1; ; step += 1) {
  for (const { key, token } of locks) {
    const code = await withFence(pool, { resource, key, token }, (client) =>
      client.query(insert, [token, POD, step, key]),
    ).then(
      () => "ok",
      (error) => error.code ?? error.message,
    );
    console.log(`write ${token} ${step} ${code}`);
  }
  await sleep(Number(PAUSE_MS));
}
