/** The command line of `npm test`. */
import { parseArgs } from "node:util";
import { isLongRun } from "../../support/long-run.ts";
import { checks } from "./checks.ts";
import { levels, selectFiles } from "./levels.ts";
import { hashSourceTree } from "./resume.ts";

const namesOf = (steps: readonly { name: string }[]) => steps.map(({ name }) => name);
const fastSteps = namesOf([...checks, ...levels].filter(({ isFast }) => isFast));
const portableLevels = levels.filter(({ needs }) => needs === undefined);
export const integrationLevels = namesOf(levels.filter(({ needs }) => needs !== undefined));

export const help = `npm test -- [--level NAME]… [--fast] [--integration] [--filter TEXT]… [--long] [--resume] [--watch]

Runs the checks and the levels that need only Node and npm: ${namesOf(portableLevels).join(", ")}.

  --level NAME   run only this level or check; may be repeated
                 levels: ${namesOf(levels).join(", ")}
                 checks: ${namesOf(checks).join(", ")}, or "checks" for all
  --fast         run only ${fastSteps.join(", ")} (npm run check)
  --integration  run ${integrationLevels.join(", ")} instead (npm run test:integration)
                 as root on Debian, these levels install the packages that they lack
  --filter TEXT  only test files whose path contains TEXT; may be repeated; without --level, no checks
                 an argument without a flag, such as a file's path, is also a filter
  --long         the long run: every level, with more seeds, races and time (npm run test:long)
  --resume       skip the checks and levels that already passed for this source tree and these options
  --watch        rerun the tests of the fast levels when a file changes (npm run test:watch)`;

const conflicts = [
  ["fast", "level"],
  ["fast", "integration"],
  ["watch", "integration"],
  ["resume", "filter"],
  ["watch", "level"],
  ["watch", "resume"],
] as const;

interface Selection {
  level?: string[];
  filter?: string[];
  fast?: boolean;
  integration?: boolean;
  long?: boolean;
}

const selectSteps = ({ level, filter, fast, integration, long }: Selection): string[] => {
  if (level) return level.flatMap((name) => (name === "checks" ? namesOf(checks) : name));
  if (integration) return integrationLevels;
  const steps = [...(filter ? [] : checks), ...(long ? levels : portableLevels)];
  return namesOf(steps.filter(({ isFast }) => isFast || !fast));
};

/** @throws Error if the filter selects no file. The message names the options that would select one. */
const assertMatches = (text: string, steps: readonly string[], long = false): void => {
  const find = (long: boolean) =>
    namesOf(levels.filter((level) => selectFiles(level, { filter: [text], long }).length > 0));
  if (find(long).some((name) => steps.includes(name))) return;
  const [flags] = [
    ...find(long).map((name) => `--level ${name}`),
    ...find(true).map((name) => `--long --level ${name}`),
  ];
  throw new Error(
    `--filter ${text}: no test file of this run matches; ${flags ? `use ${flags}` : "check the path"}`,
  );
};

/**
 * Returns the options, and the names of the checks and levels that they select as `steps`.
 * @throws Error with a one-line message if the command line is invalid.
 */
export const parseOptions = () => {
  const { values: flags, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      level: { type: "string", multiple: true },
      fast: { type: "boolean" },
      filter: { type: "string", multiple: true },
      long: { type: "boolean" },
      resume: { type: "boolean" },
      watch: { type: "boolean" },
      integration: { type: "boolean" },
      help: { type: "boolean" },
    },
  });
  const filter = [...(flags.filter ?? []), ...positionals];
  const values = { ...flags, ...(isLongRun && { long: true }), ...(filter.length > 0 && { filter }) };
  const known = ["checks", ...namesOf(checks), ...namesOf(levels)];
  const unknown = values.level?.find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new Error(`--level ${unknown}: unknown level; use one of ${known.join(", ")}`);
  for (const [one, other] of conflicts)
    if (values[one] && values[other]) throw new Error(`--${one} cannot be combined with --${other}`);
  if (values.resume && hashSourceTree() === undefined)
    throw new Error("--resume: cannot list the source files; run it in a git checkout");
  const steps = selectSteps(values);
  for (const text of filter) assertMatches(text, steps, values.long);
  return { ...values, steps };
};

export type RunOptions = ReturnType<typeof parseOptions>;
