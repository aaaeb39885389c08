/**
 * Compares the cost of a new effect in a ledger with millions of rows and in an empty one, on the same server.
 *
 *     node test/bench/ledger/main.ts [--rows 10000000] [--seconds 2] [--turns 9]
 */
import { parseArgs } from "node:util";
import { makeLab } from "../../harness/postgres-servers/lab.ts";
import { startServer } from "../../harness/postgres-servers/server.ts";
import { fencedDatabase } from "../../support/postgres/world.ts";
import { quantile, table } from "../support.ts";
import { effectsPerSecond } from "./pgbench.ts";

const { values } = parseArgs({
  options: {
    rows: { type: "string", default: "10000000" },
    seconds: { type: "string", default: "2" },
    turns: { type: "string", default: "9" },
  },
});
const resource = "shop/orders";

await using lab = await makeLab();
await using server = await startServer(lab, { settings: { max_wal_size: "8GB", shared_buffers: "1GB" } });
const open = async () => {
  const db = await fencedDatabase(server);
  await db.admin.query("select fenceline.add_resource($1, 'OnGrant')", [resource]);
  await db.advance(resource, 42);
  return db;
};
await using empty = await open();
await using full = await open();
const record = { digest: "0".repeat(64), sends: [{ key: "0".repeat(36), token: "42", end: "succeeded" }] };
await full.admin.query("reset role");
await full.admin.query(
  `insert into fenceline.effect (resource, name, id, state, record, lease_ms, answer_until)
    select $1, 'old', i::text, 'succeeded', $2, 15000, now() from generate_series(1, $3::int) i`,
  [resource, JSON.stringify(record), Number(values.rows)],
);
await full.admin.query("vacuum analyze fenceline.effect");

const pairs: [number, number][] = [];
for (let turn = 0; turn < Number(values.turns); turn += 1) {
  const load = { resource, clients: 1, seconds: values.seconds };
  pairs.push([
    await effectsPerSecond(lab, server, full.name, load),
    await effectsPerSecond(lab, server, empty.name, load),
  ]);
}
const median = (of: (pair: [number, number]) => number) => quantile(pairs.map(of), 0.5);
table(
  ["effects kept", "a new one takes", "new ones", "in an empty ledger"],
  [
    [
      values.rows,
      `${median(([kept, none]) => none / kept).toFixed(2)}x`,
      `${median(([kept]) => kept).toFixed(0)}/s`,
      `${median(([, none]) => none).toFixed(0)}/s`,
    ],
  ],
);
