/**
 * Runs the README's commands for a cluster. The sandbox has no Docker engine or public registry, so `docker` only
 * records its arguments: buildah builds the same Dockerfile, and the nodes get that image under the pushed name.
 */
import { readFileSync } from "node:fs";
import path from "node:path";
import { afterAll, expect, test } from "vitest";
import { releaseVersion } from "../../../src/api/release.ts";
import { repository } from "../../harness/local-cluster/image.ts";
import { registryHost } from "../../harness/local-cluster/node.ts";
import { sharedNodes } from "../../harness/local-cluster/shared.ts";
import { shellEnvironment } from "../../harness/local-cluster/shell.ts";
import { prepareClone } from "../../support/cli/clone.ts";
import { helm, loadImage, loadPostgresImage, release } from "../../support/e2e/installation.ts";
import { readCommand, readShellBlock, runMarkdownCommands } from "../../support/markdown-commands.ts";

const lab = sharedNodes();
const IMAGE_REPOSITORY = `${registryHost}/readme/fenceline`;
const image = `${IMAGE_REPOSITORY}:${releaseVersion}`;
const fakeDocker = '```sh\ndocker() { echo "$*" >> ~/docker.log; }\n```\n\n';

const uninstall = () => helm(lab, ["uninstall", release, "--ignore-not-found", "--wait"]);

const loadImages = async () => {
  await Promise.all([loadImage(lab, releaseVersion), loadPostgresImage(lab)]);
  for (const node of lab.nodes)
    await node.run("ctr", "--namespace=k8s.io", "images", "tag", `${repository}:${releaseVersion}`, image);
};

const readEvents = (text: string) =>
  // The ages of events and the generated names of pods differ in each run.
  text
    .match(/(Normal|Warning) .+/g)
    ?.map((line) => line.replaceAll(/pack-\w+/g, "POD").replaceAll(/ +/g, " ")) ?? [];

// Later files install the chart with its default values.
afterAll(async () => {
  await lab.kubectl(["delete", "namespace", "fenceline-trial", "--ignore-not-found", "--wait=false"]);
  await lab.kubectl(["delete", "pods", "--all", "-n", "fenceline-trial", "--now", "--wait=false"]);
  await uninstall();
});

test("the README's commands reach a rejected write in pods", { timeout: 600_000 }, async () => {
  const shell = await shellEnvironment(lab.access);
  const { clone, env } = await prepareClone(shell["PATH"]);
  const run = async (block: string) =>
    (await runMarkdownCommands(fakeDocker + block, { ...shell, ...env, IMAGE_REPOSITORY }, clone)).join("");
  const follow = (text: string) => run(readShellBlock("README.md", text));
  const installCli = `\`\`\`sh\n${readCommand("README.md", "npm install -g .")}\n\`\`\``;
  await Promise.all([run(installCli), loadImages(), uninstall()]);

  await follow("helm install");
  expect(readFileSync(path.join(env.HOME, "docker.log"), "utf8")).toBe(
    `build -t ${image} .\npush ${image}\n`,
  );
  const agents = "-o=jsonpath={.items[*].spec.initContainers[*].image}";
  expect(await lab.kubectl(["get", "pods", "-n", "fenceline-trial", agents])).toContain(image);
  expect(await follow("fenceline release")).toContain("ERROR:  stale_fencing_token");

  // Events of one reconciliation can appear in any order.
  const [command = "", shown = ""] = readShellBlock("README.md", "kubectl events").split("```text");
  expect(shown).toMatch(/OwnershipTransferred[^]+StaleWriteRejected/);
  await expect
    .poll(async () => readEvents(await run(command)), { timeout: 120_000, interval: 1000 })
    .toEqual(expect.arrayContaining(readEvents(shown)));
});
