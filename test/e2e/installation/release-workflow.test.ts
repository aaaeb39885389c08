/**
 * Interrupts and repeats the release workflow against a real registry. Only GitHub and Sigstore are fakes. The image,
 * npm package and site are minimal, because `release.test.ts` builds the real ones. The tests run in order.
 */
import { appendFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { sha256 } from "../../../deploy/release/checksums.ts";
import { releaseVersion } from "../../../src/api/release.ts";
import { exec } from "../../harness/local-cluster/exec.ts";
import { registryHost } from "../../harness/local-cluster/node.ts";
import { sharedNodes } from "../../harness/local-cluster/shared.ts";
import {
  configureTools,
  releaseEnvironment,
  releaseRegistry,
  startRegistry,
} from "../../harness/local-registry/registry.ts";
import { copyCheckout } from "../../support/release/checkout.ts";
import { FakeGitHub, type Runner } from "../../support/release/fake-github.ts";

// The registry has a fixed port, so this file must not overlap with another.
const directory = path.join(sharedNodes().folder, "release-workflow");
const [checkout, registry] = [`${directory}/checkout`, `${directory}/registry`];
const [imageName, chartName] = [`${releaseRegistry}/fenceline`, `${releaseRegistry}/charts/fenceline`];
vi.setConfig({ testTimeout: 900_000, hookTimeout: 900_000 });

/** Like a real rebuild with newer tools, each build of the image and the site differs. */
const minimalProject = {
  Dockerfile:
    "FROM scratch\nARG REVISION\nLABEL org.opencontainers.image.revision=$REVISION\nCOPY LICENSE /\n",
  "package.json": JSON.stringify({
    name: "fenceline",
    version: releaseVersion,
    type: "module",
    files: ["dist"],
    scripts: {
      build: "mkdir dist && echo {} > dist/fenceline.cdx.json",
      "docs:build": `sh -c 'mkdir "$1" && date +%s%N > "$1/index.html"'`,
      release: "node deploy/release/main.ts",
    },
  }),
  "package-lock.json": JSON.stringify({ lockfileVersion: 3, packages: {} }),
};

let server: Disposable | undefined;
let runner: Runner;
let github: FakeGitHub;

beforeAll(async () => {
  const revision = await copyCheckout(checkout, minimalProject);
  server = await startRegistry(registry);
  configureTools(registry);
  // A killed step cannot delete its temporary files.
  runner = { checkout, revision, env: { ...(await releaseEnvironment(registry)), TMPDIR: directory } };
  github = new FakeGitHub(`${directory}/github`, releaseRegistry, runner);
});
afterAll(() => server?.[Symbol.dispose]());

/** The digest that has the version's tag. */
const readTag = async (name: string): Promise<string | undefined> => {
  const url = `http://${name.replace("/", "/v2/")}/manifests/${releaseVersion}`;
  const accept = "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json";
  const response = await fetch(url, { method: "HEAD", headers: { accept } });
  return response.headers.get("docker-content-digest") ?? undefined;
};

const checkAssets = () =>
  exec("sha256sum", ["--check", "SHA256SUMS"], { cwd: github.file("release/assets") });
const listChanges = (from: FakeGitHub) =>
  from
    .list("operations")
    .filter(
      (line) =>
        !/--version|^helm version|^skopeo inspect|^gh (attestation verify|release (view|download))/.test(
          line,
        ),
    );
const runStep = (step: string, variables = {}) =>
  github.runScript(`node deploy/release/workflow.ts ${step} "$REGISTRY"`, variables);

const interrupt = async (operation: string) => {
  const error = await github.run(operation).catch((thrown: unknown) => thrown);
  expect(error).toBeInstanceOf(Error);
  // A run that did not reach the operation failed for another reason.
  if (!github.list("operations").at(-1)?.startsWith(operation)) throw error;
};

test("an unavailable GitHub is not taken for a missing release", async () => {
  writeFileSync(github.file("outage"), "");
  await expect(github.run()).rejects.toThrow("HTTP 502");
  rmSync(github.file("outage"));
  expect(listChanges(github)).toEqual([]);
});

test.each(["skopeo copy oci:", "Attest the image", "cosign sign --yes --recursive"])(
  "an interruption after `%s` leaves the version unused",
  async (operation) => {
    await interrupt(operation);
    expect([await readTag(imageName), await readTag(chartName)]).toEqual([undefined, undefined]);
  },
);

let image: string | undefined;
let chart: string | undefined;

test("the image has provenance and a signature as soon as it has the version's tag", async () => {
  await interrupt("skopeo copy docker:");
  image = await readTag(imageName);
  expect(github.isAttested(image ?? "")).toBe(true);
  expect(github.list("signatures")).toContain(`${imageName}@${image}`);
});

test.each([
  "helm push",
  `cosign sign --yes ${chartName}`,
  "Attest the files",
  "gh release create",
  "gh release upload",
  "uploaded SHA256SUMS",
])(
  "a run that is interrupted after `%s` keeps the image and the chart, and publishes nothing",
  async (operation) => {
    await interrupt(operation);
    chart ??= await readTag(chartName);
    expect([await readTag(imageName), await readTag(chartName)]).toEqual([
      image,
      expect.stringContaining(`${chart}`),
    ]);
    expect(listChanges(github).join("\n")).not.toMatch(/^(buildah|Attest the image)/m);
    expect(github.isPublished).toBe(false);
  },
);

test("a draft with a file that the workflow did not build is not published", async () => {
  await expect(checkAssets()).rejects.toThrow("did NOT match");
  const extra = github.file("release/assets/extra.tgz");
  writeFileSync(extra, "");
  await expect(github.run()).rejects.toThrow("unlisted files (extra.tgz)");
  expect(github.isPublished).toBe(false);
  rmSync(extra);
});

test("a draft with the files of earlier runs is published with those of the last one", async () => {
  await interrupt("gh release edit");
  expect(github.isPublished).toBe(true);
  expect((await checkAssets()).match(/: OK$/gm)).toHaveLength(8);
  const readAsset = (name: string) => readFileSync(github.file(`release/assets/${name}`));
  const assets = readdirSync(github.file("release/assets"));
  expect(assets.filter((name) => !github.isAttested(`sha256:${sha256(readAsset(name))}`))).toEqual([]);
  expect(readAsset("image.txt").toString()).toBe(`${imageName}:${releaseVersion}@${image}\n`);
  expect(github.list("signatures")).toContain(`${chartName}@${chart}`);
});

test("a chart that is not the checked one is not signed", async () => {
  const signatures = github.list("signatures");
  appendFileSync(
    path.join(checkout, "release", releaseVersion, `fenceline-chart-${releaseVersion}.tgz`),
    "x",
  );
  await expect(runStep("sign-chart")).rejects.toThrow("changed during this release");
  expect(github.list("signatures")).toEqual(signatures);
});

test("a run fails if another image than its own has received the tag", async () => {
  const abandoned = github.list("signatures")[0]?.split("@")[1];
  await expect(runStep("publish", { DIGEST: abandoned })).rejects.toThrow(`is not ${abandoned}`);
  expect(await readTag(imageName)).toBe(image);
});

test("a run after the publication succeeds and changes nothing", async () => {
  await github.run();
  expect(listChanges(github)).toEqual([]);
});

test("a published release that lacks the workflow's files fails the run, and is not changed", async () => {
  const assets = github.file("release/assets");
  rmSync(path.join(assets, "install.yaml"));
  await expect(github.run()).rejects.toThrow("has missing, changed or unlisted files (install.yaml)");
  rmSync(assets, { recursive: true });
  mkdirSync(assets);
  await expect(github.run()).rejects.toThrow("has missing, changed or unlisted files (SHA256SUMS)");
  writeFileSync(path.join(assets, "SHA256SUMS"), "");
  await expect(github.run()).rejects.toThrow("cannot verify the provenance");
  expect(listChanges(github)).toEqual([]);
});

test("a release does not overwrite the files of another directory", async () => {
  const args = ["run", "release", "--", "--plain-http", "--output=deploy", releaseRegistry];
  await expect(exec("npm", args, { cwd: checkout, env: runner.env })).rejects.toThrow(
    "whose install.yaml is not from this release",
  );
});

test("an image that has the commit's label but was built elsewhere is neither attested nor signed", async () => {
  const other = `${registryHost}/other`;
  await exec("npm", ["run", "release", "--", "--plain-http", other], { cwd: checkout, env: runner.env });
  const fresh = new FakeGitHub(`${directory}/other-github`, other, runner);
  const foreign = `${other}/fenceline@${await readTag(`${other}/fenceline`)}`;
  await expect(fresh.run()).rejects.toThrow(`cannot verify the provenance of oci://${foreign}`);
  expect(listChanges(fresh)).toEqual([]);
});
