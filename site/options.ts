/** The arguments of `npm run docs:build`. */
import { existsSync, readdirSync } from "node:fs";
import path from "node:path";
import { parseArgs } from "node:util";

/**
 * @param cwd The directory that a relative `--out` starts from.
 * @throws Error if an argument is invalid, or if the build would delete files.
 */
export const parseOptions = (args: string[], cwd: string): { outDir: string; base: string } => {
  const { out, base = "/" } = parseArgs({
    args,
    options: { out: { type: "string" }, base: { type: "string" } },
  }).values;
  if (!/^\/([\w.~-]+\/)*$/.test(base))
    throw new Error(
      `invalid --base ${base}: use a path that starts and ends with a slash, such as /fenceline/`,
    );
  if (out === undefined) return { outDir: path.join(import.meta.dirname, "dist"), base };
  const outDir = path.resolve(cwd, out);
  if (existsSync(outDir) && readdirSync(outDir).length > 0)
    throw new Error(
      `cannot build into ${outDir}, whose files would be deleted: use an empty or new directory`,
    );
  return { outDir, base };
};
