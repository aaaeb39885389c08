/**
 * `npm run build`: the command and the library, with all that they import inside. Who installs the package installs no
 * other, and a library loads nothing that only the controller has use for.
 */
import { readdirSync, readFileSync } from "node:fs";
import path from "node:path";
import { defineConfig, type Plugin } from "rolldown";

interface Manifest {
  name: string;
  version: string;
  license?: string;
}
const read = (file: string): unknown => JSON.parse(readFileSync(file, "utf8"));

/** What others import: `./client` is `dist/client/holding.js`, made from `src/client/holding.ts`. */
const { exports } = read("package.json") as { exports: Record<string, { default: string }> };
const library = Object.values(exports).map(({ default: file }) =>
  file.slice("./dist/".length, -".js".length),
);

/** The package that a module belongs to. */
const packageFolder = (module: string): string | undefined =>
  /^.*[\\/]node_modules[\\/](?:@[^\\/]+[\\/])?[^\\/]+/.exec(module)?.[0];

const component = (folder: string) => {
  const { name, version, license = "unknown" } = read(path.join(folder, "package.json")) as Manifest;
  const texts = readdirSync(folder)
    .filter((file) => /^(licen[cs]e|copying|notice)/i.test(file))
    .map((file) => readFileSync(path.join(folder, file), "utf8"));
  const text = texts.length === 0 ? {} : { text: { content: texts.join("\n") } };
  const purl = `pkg:npm/${name.replace("@", "%40")}@${version}`;
  return {
    type: "library",
    "bom-ref": purl,
    name,
    version,
    purl,
    licenses: [{ license: { name: license, ...text } }],
  };
};

/** Names the packages inside, with their licences, in the form that scanners of vulnerabilities read: CycloneDX. */
const billOfMaterials: Plugin = {
  name: "bill-of-materials",
  generateBundle(_options, bundle) {
    const modules = Object.values(bundle).flatMap((chunk) => (chunk.type === "chunk" ? chunk.moduleIds : []));
    const folders = new Set(modules.flatMap((module) => packageFolder(module) ?? []));
    const components = [...folders].toSorted().map(component);
    const source = JSON.stringify(
      { bomFormat: "CycloneDX", specVersion: "1.6", version: 1, components },
      null,
      1,
    );
    this.emitFile({ type: "asset", fileName: "fenceline.cdx.json", source });
  },
};

/**
 * Puts the files below `folder` into the program, in the place of the one expression by which `module` reads them from disk
 * in a checkout.
 */
const texts = (module: string, folder: string, extension: string): Plugin => ({
  name: `texts-of-${folder}`,
  transform(code, id) {
    if (id !== path.resolve(module)) return undefined;
    const files = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((file) =>
      file.endsWith(extension),
    );
    const found = Object.fromEntries(
      files.map((file) => [
        file.replaceAll(path.sep, "/").slice(0, -extension.length),
        readFileSync(path.join(folder, file), "utf8"),
      ]),
    );
    const reading = /readFileSync\(new URL\(`.*\$\{name\}\.\w+`, import\.meta\.url\), "utf8"\)/;
    if (!reading.test(code)) throw new Error(`${id}: the build does not find where it reads`);
    return `const texts = ${JSON.stringify(found)};\n${code.replace(reading, "texts[name]")}`;
  },
});

export default defineConfig({
  input: Object.fromEntries(["main", ...library].map((name) => [name, `src/${name}.ts`])),
  platform: "node",
  // Most of it is one class for each kind of Kubernetes, which nobody asks for.
  treeshake: { moduleSideEffects: [{ test: /[\\/]@kubernetes[\\/]client-node[\\/]/, sideEffects: false }] },
  plugins: [
    texts("src/postgres/sql-file.ts", "src/postgres", ".sql"),
    texts("src/cli/commands/runbook.ts", "docs/runbook", ".md"),
    billOfMaterials,
  ],
  output: {
    dir: "dist",
    cleanDir: true,
    chunkFileNames: "shared/[name]-[hash].js",
    banner: ({ name }) =>
      library.includes(name) ? `import "${"../".repeat(name.split("/").length)}bin/node-version.js";` : "",
  },
});
