/** `npm run bench [-- NAME… [OPTION…]]` runs all or the named benchmarks. `--help` describes them and their options. */
import { spawnSync } from "node:child_process";
import { globSync, readFileSync } from "node:fs";
import path from "node:path";

const benches = globSync("*/main.ts", { cwd: import.meta.dirname })
  .map((file) => path.dirname(file))
  .toSorted();
const wanted = process.argv.slice(2);
const firstOption = wanted.findIndex((word) => word.startsWith("-"));
const options = firstOption < 0 ? [] : wanted.splice(firstOption);
const unknown = wanted.filter((name) => !benches.includes(name));
if (unknown.length > 0) {
  console.error(`bench: unknown benchmark ${unknown.join(", ")}; available: ${benches.join(", ")}`);
  process.exit(2);
}
for (const name of wanted.length > 0 ? wanted : benches) {
  console.log(`\n== ${name}`);
  const file = path.join(import.meta.dirname, name, "main.ts");
  if (options.includes("--help"))
    console.log(
      readFileSync(file, "utf8")
        .split("*/")[0]
        ?.replaceAll(/^(\/\*| )\* ?/gm, "")
        .trim(),
    );
  else if (spawnSync(process.execPath, [file, ...options], { stdio: "inherit" }).status !== 0)
    process.exitCode = 1;
}
