import { readFile } from "node:fs/promises";
import { describe, expect, test } from "vitest";
import { searchSeeds } from "./mutants/search.ts";
import { mutants } from "./mutants/mutants.ts";
import { page, pageFile, rowsOf } from "./mutants/page.ts";

const text = await readFile(pageFile, "utf8");
const kills = rowsOf(text);

test("docs/development/mutants.md lists every mutant and no other", () => {
  expect(text).toBe(page(kills));
});

describe("the seed recorded in docs/development/mutants.md kills", () => {
  const killed = mutants.filter(({ name }) => kills.has(name));
  test.concurrent.for(killed)("$name", { timeout: 120_000 }, async (mutant, { expect }) => {
    const recorded = kills.get(mutant.name);
    const seed = recorded?.seed ?? 1;
    expect(await searchSeeds(mutant, seed, seed)).toEqual(recorded);
  });
});
