/** Publishes the image and the chart of a commit, and writes the release's files. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { renderManifest } from "../render.ts";
import { chartFile, downloadChart, packageChart, pushChart } from "./chart.ts";
import { checksumsFile, formatChecksums } from "./checksums.ts";
import { buildClients } from "./clients.ts";
import { ReleaseError, run } from "./commands.ts";
import { pushImage, tagImage } from "./image.ts";
import type { Registry, ReleaseOptions } from "./options.ts";
import { findImage, hasChart, toDigest } from "./published.ts";
import { withScratch } from "./scratch.ts";
import { buildSite } from "./site.ts";
import { exportSource, type Source } from "./source.ts";

/** File contents by name. */
type Artifacts = Record<string, Buffer | string>;

const buildPackage = ({ version, revision }: Source, cwd: string): Artifacts => {
  run("npm", ["ci", "--ignore-scripts", "--include=dev", "--workspaces=false"], { cwd });
  run("npm", ["run", "build"], { cwd, env: { ...process.env, FENCELINE_BUILD_REVISION: revision } });
  // The package is already built, and npm warns about a prepare script when a user installs it.
  run("npm", ["pkg", "delete", "scripts.prepare"], { cwd });
  run("npm", ["pack", "--ignore-scripts", "--loglevel=warn"], { cwd });
  return {
    [`fenceline-${version}.tgz`]: readFileSync(path.join(cwd, `fenceline-${version}.tgz`)),
    [`fenceline-${version}.cdx.json`]: readFileSync(path.join(cwd, "dist/fenceline.cdx.json")),
  };
};

const publish = (registry: Registry, source: Source, scratch: string, digest?: string): Artifacts => {
  const { version } = source;
  const published = findImage(registry, source);
  const isChartPublished = hasChart(registry, source, published);
  if (published !== undefined) console.log(`keeping ${published}, whose label names this commit`);

  // The packages are built first, so that a commit that does not compile does not use up its version.
  const workspace = exportSource(source, path.join(scratch, "package"));
  const packages = {
    ...buildPackage(source, workspace),
    ...buildClients(workspace, version),
    ...buildSite(workspace, version),
  };
  const pushed = digest ?? (published === undefined ? pushImage(registry, source) : toDigest(published));
  const image = tagImage(registry, source, pushed);
  const tree = exportSource(source, path.join(scratch, "tree"));
  const packaged = packageChart(path.join(tree, "charts/fenceline"), version, image);
  if (!isChartPublished) pushChart(registry, packaged);
  const chart = path.join(scratch, chartFile(version));
  downloadChart(registry, version, packaged, chart);
  return {
    ...packages,
    [chartFile(version)]: readFileSync(chart),
    "install.yaml": `# Fenceline ${version}: kubectl apply --server-side -f install.yaml\n${renderManifest("helm", chart)}`,
    "image.txt": `${image}\n`,
  };
};

/** The directory of the release's files. */
export const outputDirectory = ({ output }: ReleaseOptions, { checkout, version }: Source): string =>
  path.resolve(output || path.join(checkout, "release", version));

/**
 * Keeps what an earlier run of this commit has published.
 * @param digest A pushed image to release. By default, the version's image is kept or a new one is built.
 * @throws ReleaseError if a build or push fails, or the registry has something else under the version.
 */
export const publishRelease = (options: ReleaseOptions, source: Source, digest?: string): void => {
  const directory = outputDirectory(options, source);
  const has = (name: string) => existsSync(path.join(directory, name));
  const taken = ["install.yaml", "image.txt", checksumsFile].find(has);
  if (taken !== undefined && !has(`fenceline-${source.version}.tgz`))
    throw new ReleaseError(
      `cannot write to ${directory}, whose ${taken} is not from this release: give another --output`,
    );
  const artifacts = withScratch((scratch) => publish(options, source, scratch, digest));
  const checksums = formatChecksums(artifacts);
  mkdirSync(directory, { recursive: true });
  for (const [name, content] of Object.entries({ ...artifacts, [checksumsFile]: checksums }))
    writeFileSync(path.join(directory, name), content);
  console.log(`\n${checksums}\nreleased to ${directory}`);
};
