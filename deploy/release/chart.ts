/** Packages and publishes the Helm chart. */
import { appendFileSync, mkdtempSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import path from "node:path";
import { sha256 } from "./checksums.ts";
import { ReleaseError, read, run } from "./commands.ts";
import type { Registry } from "./options.ts";
import { chartRepository, imageAnnotation } from "./published.ts";

/**
 * Makes the chart in `directory` install `image`, given as `NAME:TAG@DIGEST`. The digest is an annotation, because
 * `helm upgrade --reuse-values` would carry a value over to the next version.
 */
export const pinImage = (directory: string, image: string): void => {
  appendFileSync(path.join(directory, "Chart.yaml"), `annotations:\n  ${imageAnnotation}: ${image}\n`);
  const values = path.join(directory, "values.yaml");
  const repository = image.replace(/:[^:]+@.+$/, "");
  writeFileSync(values, readFileSync(values, "utf8").replace(/(?<=^ {2}repository: ).+/m, repository));
};

/** The chart's name among the release's files. Helm's own name for it is that of the npm package. */
export const chartFile = (version: string): string => `fenceline-chart-${version}.tgz`;

const httpFlags = ({ isPlainHttp }: Registry) => (isPlainHttp ? ["--plain-http"] : []);

/** Packages the chart in `directory`, pinned to `image`. Returns the archive's path. */
export const packageChart = (directory: string, version: string, image: string): string => {
  pinImage(directory, image);
  const cwd = path.dirname(directory);
  run("helm", ["package", directory], { cwd });
  return path.join(cwd, `fenceline-${version}.tgz`);
};

export const pushChart = (registry: Registry, archive: string): void =>
  run("helm", ["push", archive, `oci://${chartRepository(registry)}`, ...httpFlags(registry)]);

/** The name and hash of each file. Archives of the same files differ in their timestamps. */
const listContents = (archive: string): string => {
  const directory = mkdtempSync(`${archive}-`);
  read("tar", ["-xzf", archive], directory);
  const names = read("tar", ["-tzf", archive])
    .split("\n")
    .filter((name) => !name.endsWith("/"));
  return names
    .toSorted()
    .map((name) => `${sha256(readFileSync(path.join(directory, name)))} ${name}`)
    .join("\n");
};

/**
 * Downloads the published chart to `file`, so that both have one checksum even if an earlier run pushed it.
 * @throws ReleaseError unless it has the same files as the archive `packaged`.
 */
export const downloadChart = (registry: Registry, version: string, packaged: string, file: string): void => {
  const cwd = path.dirname(file);
  const chart = `oci://${chartRepository(registry)}/fenceline`;
  run("helm", ["pull", chart, `--version=${version}`, ...httpFlags(registry)], { cwd });
  renameSync(path.join(cwd, `fenceline-${version}.tgz`), file);
  if (listContents(file) !== listContents(packaged))
    throw new ReleaseError(
      `${chart}:${version} differs from this commit's chart: a version is never replaced, so run npm run set-version`,
    );
};
