import { readFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { inventory } from "../../released/inventory.ts";

const released = readFileSync(path.join(import.meta.dirname, "../../released/surface.txt"), "utf8")
  .trim()
  .split("\n");

/** Every manifest stays valid although this field became optional. */
const relax = (line: string): string =>
  line.replace(
    "`spec.boundary.postgresql.tables` · Required · yes",
    "`spec.boundary.postgresql.tables` · Required · no",
  );

test("keeps the released exports, commands, HTTP API, CRDs, names, metrics and Helm values", async () => {
  const today = new Set(await inventory());
  expect(released.length).toBeGreaterThan(1000);
  expect(released.filter((line) => !today.has(line) && !today.has(relax(line)))).toEqual([]);
}, 60_000);
