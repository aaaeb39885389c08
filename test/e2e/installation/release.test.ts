/**
 * Releases a copy of this checkout to a real registry, then installs only from the release's files with the commands of
 * the installation page. The tests run in order: each continues from the state that the one before it leaves.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:http";
import path from "node:path";
import { Client } from "pg";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { chart } from "../../../deploy/render.ts";
import { javaFlags } from "../../../examples/demo/java.ts";
import { installPythonPackages } from "../../../examples/demo/python.ts";
import { systemNamespace } from "../../../src/api/names.ts";
import { releaseVersion } from "../../../src/api/release.ts";
import { findDev } from "../../../src/holder/dev-discovery.ts";
import { python } from "../../applications/installed.ts";
import { exec } from "../../harness/local-cluster/exec.ts";
import { registryHost } from "../../harness/local-cluster/node.ts";
import { freePorts } from "../../harness/local-cluster/ports.ts";
import { until } from "../../harness/local-cluster/process.ts";
import { sharedNodes } from "../../harness/local-cluster/shared.ts";
import { shellEnvironment } from "../../harness/local-cluster/shell.ts";
import { installReleaseTools } from "../../harness/local-registry/install.ts";
import {
  pushBaseImages,
  releaseEnvironment,
  releaseRegistry,
  startRegistry,
} from "../../harness/local-registry/registry.ts";
import { root } from "../../harness/runner/levels.ts";
import { fenceline, killAllRuns, type Run } from "../../support/cli/process.ts";
import { deleteTestNamespaces, helm } from "../../support/e2e/installation.ts";
import { readShellBlock, runMarkdownCommands } from "../../support/markdown-commands.ts";
import { makeHome } from "../../support/postgres/dev.ts";
import { copyCheckout, runGit } from "../../support/release/checkout.ts";

const lab = sharedNodes();
const directory = path.join(lab.folder, "release");
const [checkout, files, registry] = [`${directory}/checkout`, `${directory}/files`, `${directory}/registry`];
const output = path.join(checkout, "release", releaseVersion);
const chartFile = path.join(files, `fenceline-chart-${releaseVersion}.tgz`);
const tagged = `${releaseRegistry}/fenceline:${releaseVersion}`;
const mirror = `${registryHost}/mirror/fenceline`;
vi.setConfig({ testTimeout: 900_000, hookTimeout: 900_000 });
const slowly = { timeout: 120_000, interval: 500 };

let server: Disposable | undefined;
let maintainer: NodeJS.ProcessEnv;
let user: NodeJS.ProcessEnv;
let revision: string;
let image: string;

const release = (...args: string[]) =>
  exec("npm", ["run", "--silent", "release", "--", ...args], { cwd: checkout, env: maintainer });
const skopeo = (...args: string[]) => exec("skopeo", args, { env: user });
const readPublished = async () =>
  `${tagged}@${(await skopeo("inspect", "--format={{.Digest}}", `docker://${tagged}`)).trim()}`;
const shell = (command: string) =>
  exec("bash", ["-euo", "pipefail", "-c", command], { cwd: files, env: user });
const follow = (text: string) =>
  runMarkdownCommands(readShellBlock("docs/getting-started/installation.md", text), user, files);
const uninstall = () => helm(lab, ["uninstall", "fenceline", "--ignore-not-found", "--wait"]);

beforeAll(async () => {
  revision = await copyCheckout(checkout);
  server = await startRegistry(registry);
  await pushBaseImages(registry);
  maintainer = await releaseEnvironment(registry);
  user = {
    ...maintainer,
    ...(await shellEnvironment(lab.access)),
    HOME: registry,
    RELEASE: files,
    IMAGE_REPOSITORY: mirror,
    npm_config_prefix: path.join(directory, "global"),
  };
  user["PATH"] = [`${directory}/global/bin`, path.dirname(lab.access.kubectl), maintainer["PATH"]].join(":");
});

// Later files install the checkout's chart again.
afterAll(async () => {
  server?.[Symbol.dispose]();
  await uninstall();
  const manifest = path.join(root, "deploy/install.yaml");
  await lab.kubectl(["delete", "-f", manifest, "-l", "!fenceline.dev/keep", "--ignore-not-found"]);
  await lab.kubectl(["label", "namespace", "-l=fenceline.dev/keep", "pod-security.kubernetes.io/enforce-"]);
});

/** Runs a Job once the rollout has ended. Returns the distinct images of the controllers and the Job's agent. */
const runJob = async (): Promise<string[]> => {
  const controllers = [
    "get",
    "pods",
    "-n",
    systemNamespace,
    "-o=jsonpath={.items[*].spec.containers[0].image}",
  ];
  const listImages = async () => (await lab.kubectl(controllers)).split(" ");
  await expect.poll(listImages, slowly).toHaveLength(2);
  const namespace = await lab.namespace("release");
  const kubectl = (...args: string[]) => lab.kubectl([...args, "-n", namespace]);
  const job = readFileSync(path.join(root, "deploy/examples/job.yaml"), "utf8");
  await lab.kubectl(["apply", "-f", "-"], { input: job.replaceAll(/\bshop\b/g, namespace) });
  await kubectl("wait", "job/import", "--for=condition=Complete", "--timeout=120s");
  expect(await kubectl("logs", "job/import", "-c", "import")).toMatch(/^my token is \d+$/m);
  const agent = '[?(@.name=="fenceline-agent")]';
  const read = (field: string) => kubectl("get", "pods", `-o=jsonpath={.items[0].${field}}`);
  expect(await read(`status.initContainerStatuses${agent}.imageID`)).toContain(image.split("@")[1]);
  return [...new Set([...(await listImages()), await read(`spec.initContainers${agent}.image`)])];
};

test("builds nothing if it cannot read the registry", async () => {
  await expect(release(releaseRegistry)).rejects.toMatchObject({
    stdout: "",
    stderr: expect.stringMatching(/^error: cannot check whether \S+ exists .* --plain-http\n$/),
  });
});

test.each([
  [`artifact releases/fenceline:${releaseVersion} not found`, "charts/fenceline"],
  ["repository releases/fenceline not found", "charts/fenceline"],
  ["project releases not found", "fenceline"],
])("if Harbor answers '%s' for the image and denies the chart, stops at %s", async (message, name) => {
  await using harbor = createServer(({ url = "" }, response) => {
    const [status, error] = url.includes("/charts/")
      ? [403, { code: "DENIED" }]
      : [404, { code: "NOT_FOUND", message }];
    response.writeHead(url === "/v2/" ? 200 : status, { "content-type": "application/json" });
    response.end(JSON.stringify({ errors: [error] }));
  });
  const [port] = await freePorts(1);
  await once(harbor.listen(port, "127.0.0.1"), "listening");
  const prefix = `127.0.0.1:${port}/releases`;
  await expect(release("--plain-http", prefix)).rejects.toMatchObject({
    stderr: expect.stringContaining(`cannot check whether ${prefix}/${name}:${releaseVersion} exists`),
  });
});

test("a release that failed after pushing the image finishes with that image", async () => {
  // The registry cannot create its upload directory where a file has the name.
  const obstacle = path.join(registry, "docker/registry/v2/repositories/releases/charts/fenceline/_uploads");
  mkdirSync(path.dirname(obstacle), { recursive: true });
  writeFileSync(obstacle, "");
  await expect(release("--plain-http", releaseRegistry)).rejects.toMatchObject({
    stderr: expect.stringContaining("error: helm push failed"),
  });
  image = await readPublished();
  rmSync(obstacle);

  expect(await release("--plain-http", releaseRegistry)).toContain(`keeping ${image}`);
  expect(await readPublished()).toBe(image);
  cpSync(output, files, { recursive: true });
  expect(readFileSync(path.join(files, "image.txt"), "utf8")).toBe(`${image}\n`);
  const page = readFileSync(path.join(root, "docs/getting-started/installation.md"), "utf8");
  const documented = page.split("\n## Get a release")[1]?.match(/(?<=^\| `)[^`]+/gm);
  expect(readdirSync(files).toSorted()).toEqual(documented?.toSorted());
  expect((await shell("sha256sum --check SHA256SUMS")).match(/: OK$/gm)).toHaveLength(8);
  const packed = path.join(files, `fenceline-${releaseVersion}.tgz`);
  expect(await exec("tar", ["-xzOf", packed, "package/package.json"])).not.toContain('"prepare"');
});

test("releasing a published version again writes the same files", async () => {
  rmSync(output, { recursive: true });
  expect(await release("--plain-http", releaseRegistry)).not.toMatch(/^\$ \w+ (manifest push|push|copy)/m);
  expect(readFileSync(`${output}/SHA256SUMS`, "utf8")).toBe(readFileSync(`${files}/SHA256SUMS`, "utf8"));
});

test("a published chart with other files is not released", async () => {
  const push = (file: string) =>
    exec("helm", ["push", file, `oci://${releaseRegistry}/charts`, "--plain-http"], { env: maintainer });
  await exec("tar", ["-xzf", chartFile], { cwd: directory });
  writeFileSync(path.join(directory, "fenceline/templates/added.yaml"), "# added\n");
  await exec("helm", ["package", "fenceline"], { cwd: directory, env: maintainer });
  await push(path.join(directory, `fenceline-${releaseVersion}.tgz`));
  rmSync(output, { recursive: true });
  await expect(release("--plain-http", releaseRegistry)).rejects.toMatchObject({
    stderr: expect.stringContaining("differs from this commit's chart"),
  });
  expect(existsSync(output)).toBe(false);
  await push(chartFile);
});

test("another commit cannot replace the version's image or chart", async () => {
  await runGit(checkout, "commit", "--allow-empty", "--message=another");
  await expect(release("--plain-http", releaseRegistry)).rejects.toMatchObject({
    stdout: "",
    message: expect.stringContaining(`${tagged} already exists, but it was built from commit ${revision}`),
  });
  expect(await readPublished()).toBe(image);

  const other = `${registryHost}/other`;
  await exec("helm", ["push", chartFile, `oci://${other}/charts`, "--plain-http"], { env: maintainer });
  await expect(release("--plain-http", other)).rejects.toMatchObject({
    stdout: "",
    message: expect.stringContaining(`already exists, but it installs ${image}`),
  });
  rmSync(checkout, { recursive: true });
});

test.each([
  ["amd64", 62],
  ["arm64", 183],
])("the %s image has Node and a launcher with the ELF machine type %i", async (architecture, machine) => {
  const copy = path.join(directory, architecture);
  await skopeo("copy", `--override-arch=${architecture}`, `docker://${tagged}`, `dir:${copy}`);
  expect(JSON.parse(await skopeo("inspect", `dir:${copy}`))).toMatchObject({ Architecture: architecture });
  const { layers } = z
    .object({ layers: z.array(z.object({ digest: z.string() })) })
    .parse(JSON.parse(readFileSync(path.join(copy, "manifest.json"), "utf8")));
  for (const { digest } of layers) await exec("tar", ["-xf", digest.replace("sha256:", "")], { cwd: copy });
  for (const program of ["usr/local/bin/node", "app/launcher"])
    expect(readFileSync(path.join(copy, program)).readUInt16LE(18)).toBe(machine);
  expect(readFileSync(path.join(copy, "app/dist/fenceline.cdx.json"), "utf8")).toBe(
    readFileSync(path.join(files, `fenceline-${releaseVersion}.cdx.json`), "utf8"),
  );
  rmSync(copy, { recursive: true });
});

test("the released CLI installs, and reports its commit", async () => {
  await follow("npm install --global");
  expect(await shell("fenceline version 2>&1")).toContain(revision);
});

const waitForOutput = (run: Run, text: string) =>
  expect.poll(() => run.stdout() + run.stderr(), slowly).toContain(text);

/** Copies a program out of the checkout. */
const copyProgram = (name: string): string => {
  cpSync(path.join(root, "test/support/release", name), path.join(directory, name));
  return path.join(directory, name);
};

/** Each installs a released package, and returns the command of a program that uses it. */
const clients = {
  wheel: async () => {
    const target = path.join(directory, "site-packages");
    await shell(`pip3 install --no-index --target=${target} fenceline-*.whl`);
    const [requirements] = await installPythonPackages("langgraph", python);
    return ["env", `PYTHONPATH=${target}:${requirements}`, python, copyProgram("stale_write.py")];
  },
  jar: async () => {
    const classPath = `${files}/fenceline-${releaseVersion}.jar:${(await installReleaseTools()).jdbcDriver}`;
    return ["java", ...javaFlags, "-cp", classPath, copyProgram("StaleWrite.java")];
  },
};

test.each(["wheel", "jar"] as const)(
  "PostgreSQL rejects a stale write through the released %s",
  async (name) => {
    onTestFinished(killAllRuns);
    const command = await clients[name]();
    const HOME = await makeHome();
    const start = (args: string[], env = {}) =>
      fenceline(args, { HOME, ...env }, ["env"], `${directory}/global/bin/fenceline`);
    const dev = start(["dev", "--postgres", "--lease=5"]);
    await waitForOutput(dev, "In other terminals");
    const url = new URL(readFileSync(findDev({ HOME })?.databaseUrlFile ?? "", "utf8"));
    const database = new Client(url.href);
    await database.connect();
    await database.query("create table orders (id serial, writer text)");
    const JDBC_URL = `jdbc:postgresql://${url.host}${url.pathname}?user=${url.username}&password=${url.password}`;
    const work = (writer: string) =>
      start(["exec", "--on-demand", "shop/orders", "--", ...command, writer], {
        DATABASE_URL: url.href,
        JDBC_URL,
      });

    // Both start first, because a program treats 20 seconds of its agent's silence as a loss.
    const [stale, successor] = [work("stale"), work("successor")];
    for (const run of [stale, successor]) await waitForOutput(run, "ready");
    stale.child.stdin?.write("\n");
    await waitForOutput(stale, "written");
    // Only the agent stops, so the program keeps its token and does not learn of the loss.
    stale.child.kill("SIGSTOP");
    successor.child.stdin?.end("\n");
    await waitForOutput(successor, "written");
    stale.child.stdin?.end("\n");
    await expect.poll(stale.stdout, slowly).toBe("ready\nwritten\nrejected FNC01\n");
    stale.child.kill("SIGCONT");
    expect([await stale.ended, await successor.ended]).toEqual([1, 0]);
    const { rows } = await database.query("select writer from orders order by id");
    expect(rows).toEqual([{ writer: "stale" }, { writer: "successor" }]);
    await database.end();
    dev.child.kill("SIGINT");
    await dev.ended;
  },
);

test("the unpacked site serves its pages, their assets and a search index of them", async () => {
  const name = `fenceline-docs-${releaseVersion}`;
  await exec("tar", ["-xzf", path.join(files, `${name}.tgz`)], { cwd: directory });
  const site = path.join(directory, name);
  const [port] = await freePorts(1);
  const http = spawn(python, ["-m", "http.server", "--bind=127.0.0.1", `${port}`], {
    cwd: site,
    stdio: "ignore",
  });
  onTestFinished(() => void http.kill());
  const get = async (target: string) => {
    const response = await fetch(new URL(target, `http://127.0.0.1:${port}`));
    if (!response.ok) throw new Error(`${target} returned ${response.status}`);
    return response.text();
  };
  const home = await until("the site's server", slowly.timeout, () => get("/").catch(() => undefined));
  const assets = home.match(/(?<=(?:src|href)=")\/assets\/[^"]+/g) ?? [];
  expect(assets).not.toEqual([]);
  for (const asset of assets) await get(asset);

  const [index] = globSync("assets/chunks/@localSearchIndex*.js", { cwd: site });
  // The index maps the number of each section to its URL.
  const pages = new Set((await get(`/${index}`)).match(/(?<="\d+":")\/[^"#]+\.html/g));
  expect([...pages]).toContain("/getting-started/installation.html");
  for (const page of pages) expect(await get(page)).toContain("<h1");
  expect(await get("/getting-started/installation.html")).toContain(`${name}.tgz`);
});

test("the released chart installs Fenceline, and a Job runs", async () => {
  await deleteTestNamespaces(lab);
  await uninstall();
  await follow('helm install fenceline "$RELEASE');
  expect(await runJob()).toEqual([image]);
  const report = await shell("kubectl fence doctor --wait 60");
  expect(report).not.toMatch(/^ {2}(warning|error|not checked) /m);
  expect(report.match(/(?<=pod fenceline-\S+: )\S+/g)).toEqual([releaseVersion, releaseVersion]);
});

test("an upgrade moves the installation to a mirror, and empty values move it back", async () => {
  await follow("skopeo copy");
  expect(await runJob()).toEqual([`${mirror}:${releaseVersion}`]);
  const cleared = "--set=image.repository=,image.tag=,image.digest=";
  await helm(lab, ["upgrade", "fenceline", chartFile, "--reuse-values", cleared, "--wait"]);
  expect(await runJob()).toEqual([image]);
});

test("--reuse-values replaces a checkout's default image with the released one", async () => {
  await helm(lab, ["upgrade", "fenceline", chart, "--reset-values"]);
  await helm(lab, ["upgrade", "fenceline", chartFile, "--reuse-values", "--wait"]);
  expect(await runJob()).toEqual([image]);
});

test("install.yaml installs Fenceline, and a Job runs", async () => {
  await uninstall();
  await follow('"$RELEASE/install.yaml"');
  expect(await runJob()).toEqual([image]);
});

test("install.yaml moves the installation to a mirror", async () => {
  await follow("image.txt)|$IMAGE_REPOSITORY");
  await lab.kubectl(["rollout", "status", "deployment/fenceline", "-n", systemNamespace]);
  expect(await runJob()).toEqual([image.replace(`${releaseRegistry}/fenceline`, mirror)]);
});
