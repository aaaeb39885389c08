/** Installs the package outside the checkout, from a tarball, and uses it as applications do. */
import { execFile } from "node:child_process";
import { mkdtemp, readFile, rm, symlink, writeFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { listPages, readPage } from "../../../src/cli/manual.ts";
import { listCitedPages } from "../../support/citations.ts";
import { definitionFiles } from "../../../src/manifests/manifests.ts";
import { releaseVersion } from "../../../src/api/release.ts";
import {
  consumers,
  consumerTool,
  installConsumerTools,
  npm,
  startDevDatabase,
} from "../../support/package-consumers.ts";
import { copySource, installPackage, writeLate } from "./install.ts";

const run = promisify(execFile);
const root = join(import.meta.dirname, "../../..");
const modules = join(root, "node_modules");

interface Manifest {
  exports: Record<string, string | { types: { default: string } }>;
}

interface Component {
  name: string;
  licenses: { license: { name: string } }[];
}

let directory: string;
/** A copy of the files that the build needs. */
let source: string;

/** Unsupported Node versions on the PATH. */
const olderNodes = async (): Promise<string[]> => {
  const all = (process.env["PATH"] ?? "").split(delimiter).map((place) => join(place, "node"));
  const versions = all.map((node) =>
    run(node, ["--version"]).then(
      ({ stdout }) => Number(/^v(\d+)/.exec(stdout)?.[1]),
      () => Number.NaN,
    ),
  );
  const found = await Promise.all(versions);
  return all.filter((_, index) => (found[index] ?? Number.NaN) < 22);
};

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), "fenceline-package-"));
  source = await copySource(directory);
}, 60_000);
afterAll(() => rm(directory, { recursive: true, force: true }));

it("has no dependency with an install script other than those denied in package.json", async () => {
  const read = async (name: string) => JSON.parse(await readFile(join(root, name), "utf8"));
  const { packages } = await read("package-lock.json");
  const scripted = Object.keys(packages).filter((name) => packages[name].hasInstallScript);
  const denied = Object.fromEntries(scripted.map((name) => [name.replace("node_modules/", ""), false]));
  expect((await read("package.json")).allowScripts).toEqual(denied);
});

describe("the tarball", { timeout: 120_000 }, () => {
  let project: string;
  const file = (name: string) => join(project, "node_modules/fenceline", name);
  const fenceline = (...args: string[]) => run(process.execPath, [file("bin/fenceline.js"), ...args]);

  beforeAll(async () => {
    await Promise.all([npm(source, "pack"), installConsumerTools()]);
    project = await installPackage(directory, join(source, `fenceline-${releaseVersion}.tgz`));
    for (const name of ["@types", "pg"])
      await symlink(join(modules, name), join(project, "node_modules", name));
  }, 400_000);

  it.each([
    ["publint", "--strict"],
    ["attw", "--no-definitely-typed"],
  ])("passes %s", async (tool, flag) => {
    const problems = await run(consumerTool(tool), [
      join(source, `fenceline-${releaseVersion}.tgz`),
      flag,
    ]).then(
      () => undefined,
      (error: { stdout: string; stderr: string }) => error.stdout + error.stderr,
    );
    expect(problems).toBeUndefined();
  });

  describe("against PostgreSQL", () => {
    let dev: Awaited<ReturnType<typeof startDevDatabase>>;
    beforeAll(async () => {
      dev = await startDevDatabase(file("bin/fenceline.js"));
    }, 120_000);
    afterAll(() => dev?.stop(), 60_000);

    it.each(Object.entries(consumers))("rejects a stale write: %s", async (_name, consume) => {
      expect(await consume(project, dev.env)).toBe("StaleToken stale_fencing_token, stored: current\n");
    });
  });

  it("shares one copy of each class between import, require and the subpaths", async () => {
    const script = `import("fenceline/client/refusal").then(({ StaleToken }) =>
      console.log(StaleToken === require("fenceline").StaleToken, require("fenceline/package.json").name))`;
    for (const node of [process.execPath, consumerTool("node")])
      expect((await run(node, ["--eval", script], { cwd: project })).stdout).toBe("true fenceline\n");
  });

  it("loads fenceline/s3 on Node 22, as an ES module and as CommonJS", async () => {
    const script = `import("fenceline/s3").then(({ fetchPublished }) =>
      console.log(typeof fetchPublished, typeof require("fenceline/s3").fetchPublished))`;
    const args = ["--no-experimental-require-module", "--eval", script];
    expect((await run(consumerTool("node"), args, { cwd: project })).stdout).toBe("function function\n");
  });

  it("keeps pino and the server libraries out of the root export", async () => {
    const flags = ["--bundle", "--platform=node", "--outfile=root.cjs", "--metafile=root.json"];
    await run(consumerTool("esbuild"), ["fenceline", ...flags], { cwd: project });
    const { inputs } = JSON.parse(await readFile(join(project, "root.json"), "utf8"));
    const chunks = await Promise.all(
      Object.keys(inputs).map((name) => readFile(join(project, name), "utf8")),
    );
    const code = chunks.join("");
    expect(code.includes("withHolding")).toBe(true);
    expect(code.match(/\b(pino|fastify|createRequire|S3Client)\b/)?.[0]).toBeUndefined();
    expect(code.length).toBeLessThan(500_000);
  });

  it("runs the test kit under Jest on Node 22", async () => {
    await writeFile(
      join(project, "kit.test.js"),
      `const { acquire, runTask, StaleToken } = require("fenceline");
const { startDev } = require("fenceline/testing");
test("runs a slow task and reports its nested acquire", async () => {
  const dev = await startDev();
  const client = dev.connect();
  const result = await runTask(client, { resource: "shop/accounts", key: "7", id: "sync" }, async (task) => {
    await dev.delay(task, 1);
    return acquire(client, "shop/accounts", { key: "7" }).catch((error) => error.code);
  });
  await dev.close();
  expect(result).toEqual({ status: "completed", value: "nested" });
}, 60_000);
test("rejects a paused worker", async () => {
  const dev = await startDev();
  const worker = await acquire(dev.connect(), "shop/orders");
  await dev.pause("shop/orders");
  await dev.advance(15_000);
  await acquire(dev.connect(), "shop/orders");
  await expect(dev.write(worker, "too late")).rejects.toThrow(StaleToken);
  await dev.close();
}, 60_000);`,
    );
    const { stderr } = await run(consumerTool("node"), [consumerTool("jest"), "kit.test.js"], {
      cwd: project,
    });
    expect(stderr).toMatch(/Tests: +2 passed, 2 total/);
  });

  it("has no dependencies and lists the bundled packages with their licenses", async () => {
    const { packages } = JSON.parse(await readFile(join(project, "package-lock.json"), "utf8"));
    expect(Object.keys(packages)).toEqual(["", "node_modules/fenceline"]);
    const { components } = JSON.parse(await readFile(file("dist/fenceline.cdx.json"), "utf8"));
    const names = components.map(({ name }: Component) => name);
    expect(names).toEqual(expect.arrayContaining(["@kubernetes/client-node", "fastify", "pg", "zod"]));
    expect(components.filter(({ licenses }: Component) => licenses[0]?.license.name === "unknown")).toEqual(
      [],
    );
    const licenseOf = (name: string) => components[names.indexOf(name)].licenses[0].license.text.content;
    expect(licenseOf("fastify")).toContain("MIT");
    expect(licenseOf("@aws-sdk/nested-clients")).toContain("Apache License");
    const notices = await readFile(file("dist/THIRD-PARTY-NOTICES.txt"), "utf8");
    expect(names.filter((name: string) => !notices.includes(`=\n${name} `))).toEqual([]);
    // This license is only in the package's README.
    expect(notices).toMatch(/\npgpass [^=]+Permission is hereby granted/);
    expect(await readFile(file("LICENSE"), "utf8")).toContain("Apache License");
  });

  it.each(["agent", "coordinator"])("exports the OpenAPI document of the %s", (server) => {
    const document = createRequire(join(project, "index.js"))(`fenceline/openapi/${server}.json`);
    expect(document).toMatchObject({ openapi: "3.1.0", info: { version: releaseVersion } });
  });

  it("provides both commands", async () => {
    const { stdout: version } = await npm(project, "exec", "--", "fenceline", "version");
    expect(version).toBe(`fenceline ${releaseVersion}\n`);
    const { stdout: help } = await npm(project, "exec", "--", "kubectl-fence", "--help");
    expect(help).toContain("Usage: kubectl fence");
    const { stdout: definitions } = await fenceline("crds");
    const files = definitionFiles().map(([path]) => readFile(join(root, path), "utf8"));
    // Strip the header comment.
    const texts = (await Promise.all(files)).map((text) => text.replace(/^#.*\n/, ""));
    expect(definitions).toBe(texts.join("---\n"));
    expect((await fenceline("crds", "--policies")).stdout).toContain("kind: ValidatingAdmissionPolicy");
    expect((await fenceline("runbook", "FL007")).stdout).toContain(
      "# FencelineMetricsMissing\n\n## Meaning\n",
    );
  });

  it("lists every page of the manual", async () => {
    const { stdout } = await fenceline("docs");
    expect(stdout.match(/^\S+/gm)).toEqual(["PAGE", ...listPages().map(([name]) => name)]);
  });

  it.each(listCitedPages())("prints the cited page %s", async (reference) => {
    expect((await fenceline("docs", reference)).stdout).toBe(readPage(reference));
  });

  it("rejects a stale write in the test kit", async () => {
    expect(await writeLate(project)).toBe("stale_fencing_token\n");
  });

  it("has a controller that reads its configuration and contacts the API server", async () => {
    const kubeconfig = join(directory, "kubeconfig");
    const cluster = { name: "none", cluster: { server: "https://127.0.0.1:1" } };
    const context = { name: "none", context: { cluster: "none", user: "none" } };
    const users = [{ name: "none", user: { token: "none" } }];
    const config = { "current-context": "none", clusters: [cluster], contexts: [context], users };
    await writeFile(kubeconfig, JSON.stringify(config));
    await writeFile(
      join(directory, "config.yaml"),
      JSON.stringify({ kubeconfig: { file: kubeconfig }, certificate: { secret: "fenceline-tls" } }),
    );
    await expect(fenceline("controller", "--config", join(directory, "config.yaml"))).rejects.toThrow(
      "API server https://127.0.0.1:1: connection refused (ECONNREFUSED)",
    );
  });

  const program = `
import { acquire, connect, exitCodeOf, HoldUnreachable } from "fenceline/client";
import { lead } from "fenceline/client/election";
import { withFence } from "fenceline/client/fence";
import { StaleToken } from "fenceline/client/refusal";
const client = connect({ server: "https://127.0.0.1:1", tokenFile: "/nothing/here" });
const error = await acquire(client, "shop/orders").catch((thrown) => thrown);
console.log(error instanceof HoldUnreachable, exitCodeOf(error), typeof lead, typeof withFence, typeof StaleToken);
client.close();
`;

  it("keeps the subpath exports, which report an unsupported Node version", async () => {
    const script = join(project, "script.mjs");
    await writeFile(script, program);
    const { stdout } = await run(process.execPath, [script]);
    expect(stdout).toBe("true 6 function function function\n");
    const old = "data:text/javascript,Object.defineProperty(process.versions,'node',{value:'20.20.2'})";
    const { exports } = JSON.parse(await readFile(file("package.json"), "utf8")) as Manifest;
    for (const name of Object.keys(exports).filter((name) => !name.endsWith(".json"))) {
      await writeFile(script, `import "${name.replace(".", "fenceline")}";`);
      await expect(run(process.execPath, ["--import", old, script])).rejects.toThrow(
        "Error: fenceline: the library requires Node 22.19 or newer, found 20.20.2\n",
      );
      // A real old Node also resolves every imported name before it runs any code.
      for (const node of await olderNodes())
        await expect(run(node, [script])).rejects.toThrow("requires Node 22.19 or newer");
    }
  });

  const check = async (program: string, resolution: "nodenext" | "bundler", ...more: string[]) => {
    await writeFile(join(project, "typed.mts"), program);
    const how = [
      "--module",
      resolution === "bundler" ? "esnext" : resolution,
      "--moduleResolution",
      resolution,
    ];
    const flags = ["--noEmit", "--strict", ...how, "--target", "es2024", "--types", "node", ...more];
    return run(join(modules, ".bin/tsc"), [...flags, "typed.mts"], { cwd: project }).then(
      ({ stdout }) => stdout,
      (error: { stdout: string }) => error.stdout,
    );
  };

  /** The programs of the client's guide and reference, one after the other. */
  const programs = async (): Promise<string> => {
    const pages = ["docs/guides/typescript.md", "docs/reference/typescript-client.md"];
    const text = (await Promise.all(pages.map((page) => readFile(join(root, page), "utf8")))).join("");
    const blocks = [...text.matchAll(/```ts\n([^`]+)```/g)].map(([, block = ""]) => block);
    expect(blocks).toHaveLength(4);
    return blocks.join("");
  };

  it("runs the programs of docs/guides/typescript.md", async () => {
    const text = (await programs())
      .replace('"https://fenceline.fenceline-system:8443"', "dev.server")
      .replace('"/var/run/fenceline-ca/ca.crt"', "dev.caFile")
      .replace('"/var/run/secrets/fenceline/token"', "dev.tokenFile");
    const script = join(project, "programs.mjs");
    await writeFile(
      script,
      `import { startDev } from "fenceline/testing";
const dev = await startDev();
const [orders, pool] = [[], undefined];
const rebuildReport = async ({ resource, token }) => console.log(resource, token);
const reconcileUntil = async (signal, { resource, token }) => console.log(resource, token, signal.aborted);
${text}
client.close();
await dev.close();`,
    );
    const { stdout } = await run(process.execPath, [script]);
    expect(stdout).toBe("shop/controller 1n false\nshop/report 1n\n");
  });

  it("type-checks the guide's programs", async () => {
    const typed = `
import type { Pool } from "pg";
import type { Holding } from "fenceline/client";
import type { TestServer } from "fenceline/testing";
declare const dev: TestServer;
dev.connect() satisfies import("fenceline/client").Client;
declare const pool: Pool;
declare const rebuildReport: (holding: Holding) => Promise<void>;
declare const orders: string[];
declare const reconcileUntil: (signal: AbortSignal, holding: Holding) => Promise<void>;
${await programs()}`;
    expect(await check(typed, "nodenext")).toBe("");
    expect(await check(typed, "bundler")).toBe("");
    expect(await check(typed.replace("tokenFile:", "tokenfile:"), "nodenext", "--skipLibCheck")).toMatch(
      /typed\.mts\(\d+,\d+\): error TS2561/,
    );
  });
});
