/**
 * The steps of .github/workflows/release.yml: `node deploy/release/workflow.ts STEP REGISTRY`. Each reads its state from
 * the registry or GitHub, so a new runner can finish an interrupted release.
 */
import { appendFileSync } from "node:fs";
import path from "node:path";
import { releaseVersion } from "../../src/api/release.ts";
import { ReleaseError, readVariable, reportErrors } from "./commands.ts";
import { isPublished, uploadRelease } from "./github.ts";
import { pushImage } from "./image.ts";
import { parseOptions, type ReleaseOptions } from "./options.ts";
import { outputDirectory, publishRelease } from "./publish.ts";
import { findImage, hasChart, toDigest } from "./published.ts";
import { signChart, signImage } from "./signatures.ts";
import { readSource, type Source } from "./source.ts";
import { checkTools } from "./tools.ts";

const setOutput = (name: string, value: string | boolean) =>
  appendFileSync(readVariable("GITHUB_OUTPUT"), `${name}=${value}\n`);

const steps: Record<string, (options: ReleaseOptions, source: Source) => void> = {
  check: (_options, source) => {
    const tag = readVariable("GITHUB_REF_NAME");
    if (tag !== `v${source.version}`)
      throw new ReleaseError(
        `the tag is ${tag}, but the version is ${source.version}: run npm run set-version before tagging`,
      );
    checkTools();
    setOutput("pending", !isPublished(source));
  },
  "push-image": (options, source) => {
    const published = findImage(options, source);
    // This rejects another build's chart before the slow build.
    hasChart(options, source, published);
    setOutput("digest", published === undefined ? pushImage(options, source) : toDigest(published));
    setOutput("built", published === undefined);
  },
  "sign-image": (options, source) => signImage(options, source, readVariable("DIGEST")),
  publish: (options, source) => {
    publishRelease(options, source, readVariable("DIGEST"));
    setOutput("files", outputDirectory(options, source));
  },
  "sign-chart": (options, source) => signChart(options, source, outputDirectory(options, source)),
  upload: (options, source) => uploadRelease(source, outputDirectory(options, source)),
};

reportErrors(() => {
  const [name = "", ...args] = process.argv.slice(2);
  const [step, options] = [steps[name], parseOptions(args)];
  if (step === undefined || options === "help")
    throw new ReleaseError(`give a step (${Object.keys(steps).join(", ")}) and a registry`);
  step(options, readSource(path.join(import.meta.dirname, "../.."), releaseVersion));
});
