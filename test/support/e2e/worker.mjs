// A worker in a pod. Reads its token once and keeps using it until it has written STEPS rows. SIGINT makes it finish
// early and exit 0.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Pool } from "pg";

const { withFence } = await import("/app/dist/client/fence.js");
const { DATABASE, RESOURCE, TABLE, STEPS, PAUSE_MS, POD, ON_TERM, ON_REFUSAL, FENCELINE_AGENT_URL } =
  process.env;
const [, name] = RESOURCE.split("/");
const pool = new Pool({
  connectionString: DATABASE,
  max: 1,
  // A test that allows no failed write disables the timeouts, which can expire on a busy machine.
  ...(!process.env.NO_TIMEOUTS && { connectionTimeoutMillis: 2000, query_timeout: 4000 }),
});
pool.on("error", () => {});

/** A pod without an injected agent has no token. */
const token = FENCELINE_AGENT_URL && readFileSync(`/var/run/fenceline/${name}/token`, "utf8");

let state = "";
let stopped = false;
process.on("SIGTERM", () => {
  // With ON_TERM=late, continue until a write is rejected and the agent reports the loss.
  if (ON_TERM !== "late") process.exit(143);
  stopped = true;
});

/** Logs each state change from the agent, skipping the state that is repeated after a reconnect. */
const listen = async () => {
  for (;;) {
    try {
      const { body } = await fetch(`${FENCELINE_AGENT_URL}/v1/holdings/${name}/events`);
      for await (const part of body.pipeThrough(new TextDecoderStream()))
        for (const [, data] of part.matchAll(/^data: (.*)$/gm)) {
          const told = JSON.parse(data).state;
          if (told !== state) console.log(`state ${told}`);
          state = told;
        }
    } catch {
      // The agent is restarting.
    }
    await sleep(200);
  }
};
if (token) void listen();

const insert = (client, step) =>
  client.query(`insert into ${TABLE} (token, pod, step) values ($1, $2, $3)`, [token ?? null, POD, step]);

const write = async (step) => {
  try {
    if (token) await withFence(pool, { resource: RESOURCE, token }, (client) => insert(client, step));
    else await insert(pool, step);
    return "ok";
  } catch (error) {
    return error.code ?? error.message;
  }
};

let steps = STEPS === "" ? Infinity : Number(STEPS);
process.on("SIGINT", () => (steps = 0));
for (let step = 1, done = 0; done < steps; step += 1) {
  const code = await write(step);
  console.log(`write ${token} ${step} ${code}`);
  if (code === "ok") {
    done += 1;
    // The follow-up step writes to an unguarded table, and runs only after the guarded write succeeds.
    await pool.query("insert into followed (pod, step) values ($1, $2)", [POD, step]).catch(() => {});
  } else if (code === "stale_fencing_token" && (ON_REFUSAL === "stop" || (stopped && state === "lost")))
    process.exit(5);
  if (process.env.PARK && code === "ok") {
    // Waits between two writes, so that a test can freeze the pod with no statement in flight.
    const resumed = once(process, "SIGUSR2");
    console.log("parked");
    await resumed;
  }
  await sleep(Number(PAUSE_MS));
}
process.exit(0);
