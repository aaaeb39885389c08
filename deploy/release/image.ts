/** Builds the image for every architecture, pushes it by digest, and gives it the version's tag. */
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import path from "node:path";
import { ReleaseError, read, run } from "./commands.ts";
import type { Registry } from "./options.ts";
import { architectures, findImage, imageName, toDigest } from "./published.ts";
import { withScratch } from "./scratch.ts";
import { exportSource, type Source } from "./source.ts";

const copyImage = ({ isPlainHttp }: Registry, from: string, to: string): void => {
  const tls = ["src", "dest"].map((side) => `--${side}-tls-verify=${!isPlainHttp}`);
  run("skopeo", ["copy", from, to, "--all", "--preserve-digests", ...tls]);
};

/** Pushes a new build without a tag. Returns the digest that buildah computed, which the registry cannot influence. */
export const pushImage = (registry: Registry, source: Source): string =>
  withScratch((scratch) => {
    const context = exportSource(source, path.join(scratch, "context"));
    // buildah appends to an existing list, which may be left from an interrupted release.
    const list = `localhost/fenceline-release:${randomUUID()}`;
    read("buildah", ["manifest", "create", list]);
    try {
      const flags = ["--pull", `--manifest=${list}`, `--build-arg=REVISION=${source.revision}`];
      for (const architecture of architectures)
        run("buildah", ["build", `--platform=linux/${architecture}`, ...flags, context]);
      const digestFile = path.join(scratch, "digest");
      // A push without a tag needs the digest, which is known only after the layers are compressed.
      const layout = `oci:${path.join(scratch, "layout")}`;
      run("buildah", ["manifest", "push", "--all", `--digestfile=${digestFile}`, list, layout]);
      const digest = readFileSync(digestFile, "utf8").trim();
      copyImage(registry, layout, `docker://${imageName(registry)}@${digest}`);
      return digest;
    } finally {
      read("buildah", ["manifest", "rm", list]);
    }
  });

/**
 * Tags a pushed image with the version, unless the tag exists. Returns the image as `NAME:TAG@DIGEST`.
 * @throws ReleaseError if the tag names another image.
 */
export const tagImage = (registry: Registry, source: Source, digest: string): string => {
  const name = imageName(registry);
  const tagged = `${name}:${source.version}`;
  if (findImage(registry, source) === undefined)
    copyImage(registry, `docker://${name}@${digest}`, `docker://${tagged}`);
  const image = findImage(registry, source);
  if (image === undefined || toDigest(image) !== digest)
    throw new ReleaseError(
      `${tagged} changed during this release and is not ${digest}: run the release again`,
    );
  return image;
};
