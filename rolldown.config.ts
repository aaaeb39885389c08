/**
 * Bundles the CLI and the library with their dependencies, so the package installs nothing else. The library is also
 * built as CommonJS, for loaders that cannot require an ES module.
 */
import { readdirSync, readFileSync } from "node:fs";
import path from "node:path";
import { pathToFileURL } from "node:url";
import { defineConfig, type Plugin, type RolldownOptions } from "rolldown";
import { describeCheckout, revisionFile } from "./src/runtime/revision.ts";

interface Manifest {
  name: string;
  version: string;
  license?: string;
  author?: string | { name: string };
}
const read = (file: string): unknown => JSON.parse(readFileSync(file, "utf8"));

const { exports } = read("package.json") as { exports: Record<string, string | { default: string }> };

/** Library entry points: `client/holding` is built from `src/client/holding.ts` into `dist/client/holding.js`. */
const library = Object.values(exports).flatMap((target) =>
  typeof target === "string" ? [] : target.default.slice("./dist/".length, -".js".length),
);

/** The package that a module belongs to. */
const packageDirectory = (module: string): string | undefined =>
  /^.*[\\/]node_modules[\\/](?:@[^\\/]+[\\/])?[^\\/]+/.exec(module)?.[0];

/** A package's license and notice files or, if it has none, the license section of its README. */
const readLicenseText = (directory: string): string | undefined => {
  const readAll = (pattern: RegExp) =>
    readdirSync(directory)
      .filter((file) => pattern.test(file))
      .map((file) => readFileSync(path.join(directory, file), "utf8"))
      .join("\n");
  return readAll(/^(licen[cs]e|copying|notice)/i) || readAll(/^readme/i).split(/^#+ licen[cs]e\b.*/im)[1];
};

const describePackage = (directory: string) => {
  const { name, version, license, author } = read(path.join(directory, "package.json")) as Manifest;
  // Some packages of the AWS SDK omit the license file that all of them share.
  const shared = name.startsWith("@aws-sdk/") ? readLicenseText(path.join(directory, "../core")) : undefined;
  // This package declares MIT but ships no text, so it gets the standard terms under its author's name.
  const standard =
    name === "@bomb.sh/tab" && license === "MIT"
      ? readLicenseText(path.join(directory, "../../commander"))?.replace(/^[^]*(?=Permission is hereby)/, "")
      : undefined;
  const text = (readLicenseText(directory) ?? shared ?? standard)?.trim();
  if (!license || !text) throw new Error(`cannot bundle ${name}: no license or license text in ${directory}`);
  return { name, version, license, text, author: typeof author === "object" ? author.name : author };
};

/** Lists the bundled packages and their licenses, as a CycloneDX SBOM and as a notices file. */
const billOfMaterials: Plugin = {
  name: "bill-of-materials",
  generateBundle(_options, bundle) {
    const modules = Object.values(bundle).flatMap((chunk) => (chunk.type === "chunk" ? chunk.moduleIds : []));
    const directories = new Set(modules.flatMap((module) => packageDirectory(module) ?? []));
    const packages = [...directories].toSorted().map(describePackage);
    const components = packages.map(({ name, version, license, text }) => {
      const purl = `pkg:npm/${name.replace("@", "%40")}@${version}`;
      const licenses = [{ license: { name: license, text: { content: text } } }];
      return { type: "library", "bom-ref": purl, name, version, purl, licenses };
    });
    const sbom = { bomFormat: "CycloneDX", specVersion: "1.6", version: 1, components };
    this.emitFile({ type: "asset", fileName: "fenceline.cdx.json", source: JSON.stringify(sbom, null, 1) });
    const notices = packages.map(
      ({ name, version, license, author, text }) =>
        `${name} ${version} (${license})\n${author ? `Author: ${author}\n` : ""}\n${text}\n`,
    );
    const source = ["Fenceline bundles the following packages.\n", ...notices].join(`\n${"=".repeat(80)}\n`);
    this.emitFile({ type: "asset", fileName: "THIRD-PARTY-NOTICES.txt", source });
  },
};

/** Records the source revision. An image build has no git history, and passes its build argument instead. */
const sourceRevision: Plugin = {
  name: "source-revision",
  generateBundle() {
    const revision = process.env["FENCELINE_BUILD_REVISION"] || describeCheckout(pathToFileURL("./"));
    this.emitFile({ type: "asset", fileName: revisionFile, source: `${revision}\n` });
  },
};

/** Makes Node and TypeScript treat the output directory as CommonJS. */
const commonJsScope: Plugin = {
  name: "commonjs-scope",
  generateBundle() {
    this.emitFile({ type: "asset", fileName: "package.json", source: '{ "type": "commonjs" }\n' });
  },
};

/** Embeds the files under `folder`, replacing the expression with which `module` reads them in a checkout. */
const embedFiles = (module: string, directory: string, extension: string): Plugin => ({
  name: `texts-of-${directory}`,
  transform(code, id) {
    if (id !== path.resolve(module)) return undefined;
    const files = readdirSync(directory, { recursive: true, encoding: "utf8" }).filter((file) =>
      file.endsWith(extension),
    );
    const found = Object.fromEntries(
      files.map((file) => [
        file.replaceAll(path.sep, "/").slice(0, -extension.length),
        readFileSync(path.join(directory, file), "utf8"),
      ]),
    );
    const reading = /readFileSync\(new URL\(`.*\$\{name\}\.\w+`, import\.meta\.url\), "utf8"\)/;
    if (!reading.test(code)) throw new Error(`${id}: cannot find the readFileSync call to replace`);
    return `const texts = ${JSON.stringify(found)};\n${code.replace(reading, "texts[name]")}`;
  },
});

const bundle = (entries: string[], ...plugins: Plugin[]): RolldownOptions => ({
  input: Object.fromEntries(entries.map((name) => [name, `src/${name}.ts`])),
  platform: "node",
  transform: { target: "node22" },
  // Most of client-node is generated classes that Fenceline does not use.
  treeshake: { moduleSideEffects: [{ test: /[\\/]@kubernetes[\\/]client-node[\\/]/, sideEffects: false }] },
  plugins: [embedFiles("src/postgres/sql-file.ts", "src/postgres", ".sql"), ...plugins],
});

const chunkFileNames = "shared/[name]-[hash].js";
const versionCheck = (entry: string) => `${"../".repeat(entry.split("/").length)}bin/node-version.cjs`;

const esm: RolldownOptions = {
  ...bundle(["main", ...library], billOfMaterials, sourceRevision),
  output: {
    dir: "dist",
    cleanDir: true,
    chunkFileNames,
    intro: ({ name }) => (library.includes(name) ? `import "${versionCheck(name)}";` : ""),
  },
};

const commonJs: RolldownOptions = {
  ...bundle(library, commonJsScope),
  output: {
    dir: "dist/cjs",
    format: "cjs",
    strict: true,
    // Jest supports import() only behind a Node flag.
    dynamicImportInCjs: false,
    chunkFileNames,
    intro: ({ name }) => (library.includes(name) ? `require("../${versionCheck(name)}");` : ""),
  },
};

export default defineConfig(process.env["ESM_ONLY"] ? [esm] : [esm, commonJs]);
