// Inserts rows through node-postgres until an insert fails. Every insert opens a new connection.
import { setTimeout } from "node:timers/promises";
import { Pool } from "pg";

const pool = new Pool({ connectionString: process.env.DATABASE_URL, maxUses: 1 });
for (;;) {
  await pool.query("insert into entries (writer) values ($1)", [process.env.WRITER]);
  await setTimeout(200);
}
