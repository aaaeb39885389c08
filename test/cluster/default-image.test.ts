/**
 * The project does not own the default image's name, so nothing may pull it unless the operator asks for that. A
 * released chart uses its own image instead.
 */
import { cpSync, globSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { pinImage } from "../../deploy/release/chart.ts";
import { chart, template } from "../../deploy/render.ts";
import { controllerConfig } from "../../src/api/config/controller.ts";
import { imageRepository } from "../../src/api/injection.ts";
import { releaseVersion } from "../../src/api/release.ts";
import { installHelm } from "../harness/local-cluster/binaries.ts";

const root = path.join(import.meta.dirname, "../..");
const helm = await installHelm();
const withGateway = "--set=database.existingSecret=central,gateway.enabled=true";
const listPolicies = (text: string) => text.match(/(?<=imagePullPolicy: )\w+/g);
/** The agent, the controller and the gateway. */
const everywhere = (policy: string) => [policy, policy, policy];

test.each([
  ["image.tag=", "Never"],
  ["image.tag=latest", "Never"],
  ["image.repository=", "Never"],
  ["image.repository=registry.example/fenceline", "IfNotPresent"],
  [`image.repository=mirror.example/${imageRepository}`, "IfNotPresent"],
  ["image.mirrored=true", "IfNotPresent"],
  [`image.digest=sha256:${"0".repeat(64)}`, "IfNotPresent"],
  ["image.pullPolicy=Always", "Always"],
])("with %s, the pull policy is %s", (value, policy) => {
  expect(listPolicies(template(helm, [withGateway, `--set=${value}`]))).toEqual(everywhere(policy));
});

const copyChart = (): string => {
  const copy = mkdtempSync(path.join(tmpdir(), "fenceline-chart-"));
  onTestFinished(() => rmSync(copy, { recursive: true }));
  cpSync(chart, copy, { recursive: true });
  return copy;
};

test.each(globSync("values-*.yaml", { cwd: path.join(root, "test/released") }))(
  "reusing the released %s does not pull the default image",
  (file) => {
    const older = copyChart();
    cpSync(path.join(root, "test/released", file), path.join(older, "values.yaml"));
    expect(listPolicies(template(helm, [withGateway], older))).toEqual(everywhere("Never"));
  },
);

const own = "registry.example:5000/team/fenceline";
const pinned = `${own}:${releaseVersion}@sha256:${"1".repeat(64)}`;
const otherDigest = `sha256:${"2".repeat(64)}`;

test.each([
  ["image.tag=", pinned, "IfNotPresent"],
  [`image.tag=${releaseVersion}`, pinned, "IfNotPresent"],
  ["image.repository=,image.tag=,image.digest=", pinned, "IfNotPresent"],
  [`image.repository=${imageRepository}`, pinned, "IfNotPresent"],
  ["image.repository=mirror.example/own", `mirror.example/own:${releaseVersion}`, "IfNotPresent"],
  [
    `image.repository=${imageRepository},image.pullPolicy=Never`,
    `${imageRepository}:${releaseVersion}`,
    "Never",
  ],
  ["image.tag=patched", `${own}:patched`, "IfNotPresent"],
  [`image.digest=${otherDigest}`, `${own}@${otherDigest}`, "IfNotPresent"],
  [`image.repository=${imageRepository},image.tag=loaded`, `${imageRepository}:loaded`, "Never"],
  [
    `image.repository=${imageRepository},image.mirrored=true`,
    `${imageRepository}:${releaseVersion}`,
    "IfNotPresent",
  ],
])("with %s, a released chart runs and admits %s", (values, image, policy) => {
  const released = copyChart();
  pinImage(released, pinned);
  const text = template(helm, [withGateway, `--set=${values}`], released);
  expect(text.match(/(?<=^ +image: )\S+/gm)).toEqual(everywhere(image));
  expect(listPolicies(text)).toEqual(everywhere(policy));
  expect(text).toContain(`'${image.replace(/(:[^:/]+)?(@.+)?$/, "")}'.split(' ')`);
});

test("no manifest or page pulls the default image", () => {
  const uses = globSync(["README.md", "{deploy,docs}/**/*.{md,yaml}"], { cwd: root }).flatMap((file) =>
    [
      ...readFileSync(path.join(root, file), "utf8").matchAll(/image[:=] ?"?ghcr\.io\/fenceline.*\n(.*)/g),
    ].map(([, next = ""]) => ({ file, next })),
  );
  expect(uses).not.toEqual([]);
  expect(uses.filter(({ next }) => !next.includes("imagePullPolicy: Never"))).toEqual([]);
});

test.each([
  [imageRepository, "Never"],
  [`${imageRepository}:1`, "Never"],
  ["registry.example:5000/fenceline:1", "IfNotPresent"],
])("the controller injects %s with the policy %s by default", (image, imagePullPolicy) => {
  const config = { certificate: { secret: "tls" }, injection: { image, server: "https://fenceline:8443" } };
  expect(controllerConfig.parse(config).injection).toMatchObject({ imagePullPolicy });
});
