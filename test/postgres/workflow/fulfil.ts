/** The workflow of the tasks guide. As a program, it sends itself a signal at one point. */
import { Pool, type PoolClient } from "pg";
import { type Client, connect, exitCodeOf, runEffect, runTask } from "../../../src/client/index.ts";

export const points = [
  "start",
  "in reserve",
  "reserved",
  "sending",
  "sent",
  "charged",
  "in ship",
  "shipped",
] as const;

interface Order {
  id: string;
  provider: string;
  honouredForMs: number;
  reach?: (point: (typeof points)[number]) => void;
}

export const fulfil = (
  client: Client,
  pool: Pool,
  { id, provider, honouredForMs, reach = () => {} }: Order,
) => {
  const insert = (step: "reserve" | "ship", payment?: string) => async (transaction: PoolClient) => {
    await transaction.query("insert into orders values ($1, $2, $3)", [id, step, payment]);
    reach(`in ${step}`);
  };
  const charge = async ({ key }: { key: string }) => {
    reach("sending");
    const response = await fetch(`${provider}/${encodeURIComponent(id)}`, {
      method: "POST",
      headers: { key, connection: "close" },
    });
    const payment = await response.text();
    reach("sent");
    return payment;
  };
  return runTask(client, { resource: "shop/orders", key: id, id }, async (task) => {
    reach("start");
    await task.step(pool, "reserve", insert("reserve"));
    reach("reserved");
    const payment = await runEffect(pool, task, { name: "charge", id }, charge, { honouredForMs });
    reach("charged");
    await task.step(pool, "ship", insert("ship", payment.value));
    reach("shipped");
  });
};

if (import.meta.main) {
  const { url, point, signal, ...order } = JSON.parse(process.argv[2] ?? "");
  const reach = (reached: string) => {
    if (reached !== point) return;
    process.stdout.write("reached\n");
    process.kill(process.pid, signal);
  };
  const pool = new Pool({ connectionString: url }).on("error", () => {});
  process.exit(await fulfil(connect(), pool, { ...order, reach }).then(() => 0, exitCodeOf));
}
