/** `npm run docs` and `npm run docs:build`. Installs the generator, and then previews or builds the site. */
import { messageOf } from "../src/core/message.ts";
import { installPackages } from "../test/harness/runner/packages.ts";
import { findBrokenLinks } from "./links.ts";
import { parseOptions } from "./options.ts";

const loadGenerator = async () => {
  if (!(await installPackages("site", process.env))) throw new Error("cannot install the packages of site");
  // Otherwise VitePress links Vue into the root package while it builds.
  process.chdir(import.meta.dirname);
  return import("vitepress");
};

const preview = async (): Promise<void> => {
  const server = await (await loadGenerator()).createServer(import.meta.dirname);
  (await server.listen()).printUrls();
};

const build = async (args: string[]): Promise<void> => {
  const { outDir, base } = parseOptions(args, process.env["INIT_CWD"] ?? process.cwd());
  await (await loadGenerator()).build(import.meta.dirname, { outDir, base });
  const broken = findBrokenLinks(outDir, base);
  if (broken.length > 0) throw new Error(`the site has broken links:\n${broken.join("\n")}`);
  console.log(`wrote the site to ${outDir}`);
};

const [command, ...args] = process.argv.slice(2);
try {
  await (command === "preview" ? preview() : build(args));
} catch (error) {
  console.error(messageOf(error));
  process.exitCode = 1;
}
