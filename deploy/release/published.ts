/** Reads what a registry already has of a version. The registry is the only record of an interrupted release. */
import { z } from "zod";
import { ReleaseError, read } from "./commands.ts";
import type { Registry } from "./options.ts";
import type { Source } from "./source.ts";

export const architectures = ["amd64", "arm64"];

/** In Chart.yaml, and so in the chart's OCI manifest: the image that the chart installs. */
export const imageAnnotation = "fenceline.dev/image";

export const imageName = ({ prefix }: Registry): string => `${prefix}/fenceline`;
export const chartRepository = ({ prefix }: Registry): string => `${prefix}/charts`;
export const tlsFlag = ({ isPlainHttp }: Registry): string => `--tls-verify=${!isPlainHttp}`;

/** The digest of an image that is given as `NAME:TAG@DIGEST`. */
export const toDigest = (image: string): string => image.slice(image.indexOf("@") + 1);

const metadata = z.record(z.string(), z.string()).nullish();
const inspectedImage = z.object({ Digest: z.string(), Architecture: z.string(), Labels: metadata });
const chartManifest = z.object({ annotations: metadata });

/** The OCI errors MANIFEST_UNKNOWN and NAME_UNKNOWN, and Harbor's NOT_FOUND, as skopeo prints them. */
const absence = /\b(?:(?:manifest|name) unknown|unknown: (?:artifact|repository) \S+ not found)\b/;

/** Returns undefined only if the registry reports the name or tag as unknown. Another error must not lead to a push. */
const inspect = (registry: Registry, reference: string, ...flags: string[]): unknown => {
  try {
    return JSON.parse(read("skopeo", ["inspect", tlsFlag(registry), ...flags, `docker://${reference}`]));
  } catch (error) {
    if (!(error instanceof ReleaseError)) throw error;
    if (absence.test(error.message)) return undefined;
    const cause = /msg="(.+)"/.exec(error.message)?.[1]?.replaceAll("\\", "") ?? error.message;
    throw new ReleaseError(
      `cannot check whether ${reference} exists (${cause}): check the registry's name, skopeo login and --plain-http`,
    );
  }
};

const versionIsTaken = (reference: string, cause: string) =>
  new ReleaseError(
    `${reference} already exists, but ${cause}: a version is never replaced, so run npm run set-version`,
  );

/**
 * Returns the version's image as `NAME:TAG@DIGEST`, or undefined if it is not published.
 * @throws ReleaseError if the registry has another build under this version, or cannot be read.
 */
export const findImage = (registry: Registry, { version, revision }: Source): string | undefined => {
  const tagged = `${imageName(registry)}:${version}`;
  let pinned: string | undefined;
  for (const architecture of architectures) {
    const platform = ["--override-os=linux", `--override-arch=${architecture}`];
    const found = inspect(registry, tagged, "--no-tags", ...platform);
    if (found === undefined && pinned === undefined) return undefined;
    const image = inspectedImage.optional().parse(found);
    if (image?.Architecture !== architecture) throw versionIsTaken(tagged, `it lacks ${architecture}`);
    const built = image.Labels?.["org.opencontainers.image.revision"] ?? "unknown";
    if (built !== revision)
      throw versionIsTaken(tagged, `it was built from commit ${built}, not ${revision}`);
    pinned = `${tagged}@${image.Digest}`;
  }
  return pinned;
};

/**
 * Whether the version's chart is published.
 * @throws ReleaseError if that chart installs another image than `image`, or the registry cannot be read.
 */
export const hasChart = (registry: Registry, { version }: Source, image: string | undefined): boolean => {
  const tagged = `${chartRepository(registry)}/fenceline:${version}`;
  const found = inspect(registry, tagged, "--raw");
  if (found === undefined) return false;
  const installs = chartManifest.parse(found).annotations?.[imageAnnotation] ?? "no pinned image";
  if (installs !== image) throw versionIsTaken(tagged, `it installs ${installs}, which is not this build`);
  return true;
};
