import { readFileSync } from "node:fs";
import path from "node:path";
import { expect, inject, test } from "vitest";
import { sqlInventory } from "../released/sql.ts";
import { startServer } from "../harness/postgres-servers/server.ts";
import { fencedDatabase } from "../support/postgres/world.ts";

const released = readFileSync(path.join(import.meta.dirname, "../released/sql.txt"), "utf8")
  .trim()
  .split("\n");

test("keeps every function and privilege of the released schemas", async () => {
  await using server = await startServer(inject("postgres"));
  await using database = await fencedDatabase(server);
  const today = await sqlInventory(database.admin);
  expect(released.length).toBeGreaterThan(30);
  expect(released.filter((line) => !today.includes(line))).toEqual([]);
});
