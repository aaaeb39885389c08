/** Generates and parses docs/development/mutants.md, the only record of which seed kills each mutant. */
import { join } from "node:path";
import type { Killed } from "./search.ts";
import { type Mutant, mutants } from "./mutants.ts";

export const pageFile = join(import.meta.dirname, "../../../docs/development/mutants.md");

const row = (mutant: Mutant, { seed, invariant, message }: Killed): string =>
  `| \`${mutant.name}\` | ${mutant.says} | ${seed} | ${invariant} | ${message} |`;

const table = (kind: Mutant["kind"], kills: ReadonlyMap<string, Killed>): string =>
  mutants
    .flatMap((mutant) => {
      const killed = kills.get(mutant.name);
      return killed === undefined || mutant.kind !== kind ? [] : [row(mutant, killed)];
    })
    .join("\n");

const survivors = (kills: ReadonlyMap<string, Killed>): string => {
  const left = mutants.filter(({ name }) => !kills.has(name));
  if (left.length === 0) return "";
  return `
## Not found yet

Breaks nothing in the seeds that were tried. The model shows what each of these rules is for, and tests of their own hold the code to them; the simulation does not, so far.

${left.map(({ name, says }) => `- \`${name}\`: ${says}`).join("\n")}
`;
};

/** Parses the recorded kills from the page. */
export const rowsOf = (text: string): Map<string, Killed> =>
  new Map(
    [...text.matchAll(/^\| `([^`]+)` \| .+ \| (\d+) \| (\w+) \| (.+) \|$/gm)].map(
      ([, name = "", seed, invariant = "", message = ""]) => [
        name,
        { seed: Number(seed), invariant, message },
      ],
    ),
  );

export const page = (kills: ReadonlyMap<string, Killed>): string => `# What the simulation would find

<!-- Written by \`npm run mutants\`. -->

A check that cannot fail shows nothing. Each line is the shipped code with one thing wrong, put in while a module is loaded (\`test/sim/mutants\`), and a seed of the simulation that breaks an invariant because of it. Seeds are the same for everybody: \`npm test -- --level sim --filter mutants\` runs each of these again, and fails where the seed breaks nothing or another invariant. One by hand:

    FENCELINE_MUTANT=spent-twice node --import ./test/sim/mutants/patch.ts test/sim/mutants/kill.ts 1 100

Invariants are those of [the protocol](../concepts/protocol.md); \`expiry\` is a Lease taken before its time, \`order\` a history that no single owner's register allows.

## Rules

A rule of the protocol that is marked [R] left out alone, under the name that it has in [the model](model/README.md), and two about opening a boundary that the model has in one step (\`advance_opens\`, \`reopen_closing\`). The two rules of the PostgreSQL guard are shown by running PostgreSQL: they are controls of its histories.

| rule | what it says | seed | breaks | in words |
| --- | --- | --- | --- | --- |
${table("rule", kills)}

## Slips

Mistakes in ordinary code, of the kind that passes a review.

| slip | what is wrong | seed | breaks | in words |
| --- | --- | --- | --- | --- |
${table("slip", kills)}

## Liveness

Faults that violate [L1 or L2](../concepts/protocol.md#liveness), found by \`test/sim/liveness.ts\`.

| mutant | fault | seed | breaks | violation |
| --- | --- | --- | --- | --- |
${table("liveness", kills)}

## Effects outside

Rules of [the ledger](../guides/side-effects.md), left out in a simulation of their own: \`twice\` is an effect that happened twice, \`lost\` one that happened and is called undone, \`invented\` the reverse, \`stuck\` one that never ends, \`stale\` a request that left long after the resource had gone to another owner.

| rule | what it says | seed | breaks | in words |
| --- | --- | --- | --- | --- |
${table("effect", kills)}

## Tasks

Rules of [tasks](../guides/tasks.md), left out in a simulation of their own, which judges every write of a task by what its attempts really did: \`invented\` is an end on record that did not happen so, \`late\` the word of an old attempt that changed more than its own record, \`adopted\` an outcome of an attempt that does not count, \`again\` a task that had ended and went on by itself, \`tries\` a failure too many, \`two\` attempts that count at a time, \`skipped\` a step that nobody did, \`stuck\` a task that never ends. After faults stop, \`rerun\` is successful work that ran again, \`backoff\` a retry that started too early, \`endless\` a task that did not reach its limit, \`unpruned\` too many Jobs, \`blocked\` a task that an effect stopped needlessly, and \`unsafe\` one that it should have stopped.

| rule | what it says | seed | breaks | in words |
| --- | --- | --- | --- | --- |
${table("task", kills)}
${survivors(kills)}`;
