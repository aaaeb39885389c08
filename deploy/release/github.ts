/** Checks provenance and publishes the release's files with the GitHub CLI. */
import { readdirSync } from "node:fs";
import path from "node:path";
import { z } from "zod";
import { checksumsFile, listDamagedFiles } from "./checksums.ts";
import { ReleaseError, read, readVariable, run } from "./commands.ts";
import { withScratch } from "./scratch.ts";
import type { Source } from "./source.ts";

const releaseView = z.object({ isDraft: z.boolean(), assets: z.array(z.unknown()) });

/** Arguments of a `gh release` command for the version's tag. */
const releaseCommand = (command: string, { version }: Source, ...args: string[]) => [
  "release",
  command,
  `v${version}`,
  `--repo=${readVariable("GITHUB_REPOSITORY")}`,
  ...args,
];

/**
 * @param subject A file, or an image as `oci://NAME@DIGEST`.
 * @throws ReleaseError with `fix`, unless the release workflow has attested `subject` for this commit.
 */
export const requireProvenance = (subject: string, { revision }: Source, fix: string): void => {
  const repository = readVariable("GITHUB_REPOSITORY");
  const signer = `--signer-workflow=${repository}/.github/workflows/release.yml`;
  try {
    read("gh", [
      "attestation",
      "verify",
      subject,
      `--repo=${repository}`,
      signer,
      `--source-digest=${revision}`,
    ]);
  } catch (error) {
    if (!(error instanceof ReleaseError)) throw error;
    throw new ReleaseError(
      `cannot verify the provenance of ${subject} (${error.message}): run the release again; ${fix}`,
    );
  }
};

/** Returns undefined only if GitHub reports no release. After another error, creating one would add a second draft. */
const findRelease = (source: Source): z.infer<typeof releaseView> | undefined => {
  try {
    return releaseView.parse(JSON.parse(read("gh", releaseCommand("view", source, "--json=isDraft,assets"))));
  } catch (error) {
    if (error instanceof ReleaseError && error.message.endsWith("release not found")) return undefined;
    throw error;
  }
};

/** Checks that the files on GitHub are those of one run. They need not equal a rebuild's, whose tools may be newer. */
const verifyFiles = (source: Source, fix: string): void =>
  withScratch((directory) => {
    // gh fails if there is nothing to download.
    if (findRelease(source)?.assets.length)
      run("gh", releaseCommand("download", source, `--dir=${directory}`));
    const damaged = listDamagedFiles(directory).join(", ");
    if (damaged !== "")
      throw new ReleaseError(
        `the release v${source.version} has missing, changed or unlisted files (${damaged}): ${fix}`,
      );
    requireProvenance(
      path.join(directory, checksumsFile),
      source,
      `if this workflow did not build it, ${fix}`,
    );
  });

/**
 * Whether the version's release is published. A published release is never changed.
 * @throws ReleaseError if it is published without the complete files of one run of the workflow.
 */
export const isPublished = (source: Source): boolean => {
  if (findRelease(source)?.isDraft !== false) return false;
  verifyFiles(source, "delete the release but not its tag, and run the workflow again");
  return true;
};

/** Replaces the files of the version's draft with those in `directory`, and then publishes it. */
export const uploadRelease = (source: Source, directory: string): void => {
  if (isPublished(source)) return;
  if (findRelease(source) === undefined)
    run("gh", releaseCommand("create", source, "--draft", "--verify-tag", "--notes=See CHANGELOG.md."));
  const files = readdirSync(directory).map((name) => path.join(directory, name));
  run("gh", releaseCommand("upload", source, "--clobber", ...files));
  verifyFiles(source, "delete them from the draft, and run the workflow again");
  run("gh", releaseCommand("edit", source, "--draft=false", `--prerelease=${source.version.includes("-")}`));
};
