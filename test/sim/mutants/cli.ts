/**
 * Looks for the first seed that kills each mutant, and writes docs/development/mutants.md:
 *
 *     npm run mutants -- [--seeds 2000] [NAME]…
 *
 * With names only those are looked for anew. Exit code 1: somebody survived.
 */
import { readFile, writeFile } from "node:fs/promises";
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { searchSeeds, type Killed } from "./search.ts";
import { type Mutant, mutants } from "./mutants.ts";
import { page, pageFile, rowsOf } from "./page.ts";

const { values, positionals } = parseArgs({
  options: { seeds: { type: "string", default: "2000" } },
  allowPositionals: true,
});
const strange = positionals.find((name) => !mutants.some((mutant) => mutant.name === name));
if (strange !== undefined) throw new Error(`there is no mutant ${strange}`);

const known = rowsOf(await readFile(pageFile, "utf8").catch(() => ""));
const kills = new Map<string, Killed>(known);
const left = mutants.filter(({ name }) => positionals.length === 0 || positionals.includes(name));
const survivors: string[] = [];

const look = async (mutant: Mutant) => {
  const killed = await searchSeeds(mutant, 1, Number(values.seeds));
  if (killed === undefined) {
    survivors.push(mutant.name);
    kills.delete(mutant.name);
  } else kills.set(mutant.name, killed);
  console.log(
    killed === undefined
      ? `${mutant.name} survived ${values.seeds} seeds`
      : `${mutant.name}: seed ${killed.seed}, ${killed.invariant}: ${killed.message}`,
  );
};
const worker = async () => {
  for (let mutant = left.shift(); mutant !== undefined; mutant = left.shift()) await look(mutant);
};
await Promise.all(Array.from({ length: availableParallelism() }, worker));
await writeFile(pageFile, page(kills));
process.exitCode = survivors.length > 0 ? 1 : 0;
