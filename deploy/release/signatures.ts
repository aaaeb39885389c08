/** Signs the image and the chart with cosign. Signing again only adds another valid signature. */
import { readFileSync } from "node:fs";
import path from "node:path";
import { z } from "zod";
import { chartFile } from "./chart.ts";
import { sha256 } from "./checksums.ts";
import { ReleaseError, readExactly, run } from "./commands.ts";
import { requireProvenance } from "./github.ts";
import type { Registry } from "./options.ts";
import { chartRepository, imageName, tlsFlag } from "./published.ts";
import type { Source } from "./source.ts";

const chartManifest = z.object({ layers: z.array(z.object({ digest: z.string() })) });

/** @throws ReleaseError unless the workflow built the image from this commit. */
export const signImage = (registry: Registry, source: Source, digest: string): void => {
  const image = `${imageName(registry)}@${digest}`;
  // Any account that can push can forge the label by which an existing image is recognized.
  requireProvenance(`oci://${image}`, source, "if this workflow did not build it, run npm run set-version");
  run("cosign", ["sign", "--yes", "--recursive", image]);
};

/** @throws ReleaseError unless the registry's chart is the archive in `directory`, which was compared with the commit. */
export const signChart = (registry: Registry, { version }: Source, directory: string): void => {
  const name = `${chartRepository(registry)}/fenceline`;
  const manifest = readExactly("skopeo", [
    "inspect",
    tlsFlag(registry),
    "--raw",
    `docker://${name}:${version}`,
  ]);
  const layers = chartManifest.parse(JSON.parse(manifest)).layers.map(({ digest }) => digest);
  if (layers.join() !== `sha256:${sha256(readFileSync(path.join(directory, chartFile(version))))}`)
    throw new ReleaseError(`${name}:${version} changed during this release: run the release again`);
  run("cosign", ["sign", "--yes", `${name}@sha256:${sha256(manifest)}`]);
};
