/** The static checks. Each counts as one test. */
import { runCommand } from "./command.ts";
import { databaseLibraries, site } from "./levels.ts";
import { installPackages } from "./packages.ts";
import type { Result } from "./report.ts";

export interface Check {
  name: string;
  command: string[];
  /** Part of `npm run check`. */
  isFast?: true;
  /** Resolves the imports of the tests and the site, so their packages must be installed. */
  readsImports?: true;
}

export const checks: readonly Check[] = [
  { name: "format", command: ["biome", "format", "."], isFast: true },
  { name: "lint", command: ["oxlint"], isFast: true, readsImports: true },
  { name: "types", command: ["tsc"], isFast: true, readsImports: true },
  { name: "dead-code", command: ["knip"], readsImports: true },
  { name: "test-only-code", command: ["knip", "--production"], readsImports: true },
  { name: "generated", command: ["node", "src/manifests/generate.ts", "--check"] },
  { name: "site-types", command: ["tsc", "--project", site], readsImports: true },
  { name: "site", command: ["node", "site/main.ts", "build"] },
];

export const runCheck = async (check: Check, env: NodeJS.ProcessEnv): Promise<Result> => {
  const failure = { name: check.name, seconds: 0, passed: 0, failed: 1, skipped: 0 };
  for (const directory of check.readsImports ? [databaseLibraries, site] : [])
    if (!(await installPackages(directory, env)))
      return { ...failure, note: `cannot install the packages of ${directory}` };
  const start = performance.now();
  const { code, text } = await runCommand(check.command, "returned", env);
  const seconds = (performance.now() - start) / 1000;
  if (code === 0) return { ...failure, seconds, passed: 1, failed: 0 };
  console.log(text.trimEnd());
  return { ...failure, seconds };
};
