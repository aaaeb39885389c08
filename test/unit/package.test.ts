/** What others install, by npm's own commands and in a folder of its own: as a tarball, and by a git URL. */
import { execFile } from "node:child_process";
import { globSync } from "node:fs";
import { cp, mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { definitionFiles } from "../../src/manifests/manifests.ts";
import { childEnvironment } from "../harness/local-cluster/config.ts";

const run = promisify(execFile);
const root = join(import.meta.dirname, "../..");
const modules = join(root, "node_modules");

interface Manifest {
  workspaces?: string[];
  devDependencies: Record<string, string>;
  exports: Record<string, { types: string; default: string }>;
}

interface Component {
  name: string;
  licenses: { license: { name: string } }[];
}

let folder: string;
/** A clone of what is needed to build. */
let source: string;

/** The configuration of the npm that runs this test would count for the one that it starts. */
const env = Object.fromEntries(
  Object.entries(childEnvironment()).filter(([name]) => !name.toLowerCase().startsWith("npm_")),
);
const npm = (cwd: string, ...args: string[]) => run("npm", args, { cwd, env });

/** A project of somebody else, with this and nothing more. */
const installed = async (name: string, spec: string): Promise<string> => {
  const project = join(folder, name);
  await mkdir(project);
  await writeFile(join(project, "package.json"), '{ "private": true }');
  await npm(project, "install", "--prefer-offline", "--no-audit", "--no-fund", spec);
  return project;
};

/** The main job, as the installed package does it: what a paused worker writes too late is refused. */
const refusesInTime = async (project: string): Promise<string> => {
  const script = join(project, "refuses.mjs");
  await writeFile(
    script,
    `import { acquire } from "fenceline/client";
import { startDev } from "fenceline/testing";
const dev = await startDev();
const worker = await acquire(dev.connect(), "shop/orders");
await dev.pause("shop/orders");
await dev.advance(15_000);
await acquire(dev.connect(), "shop/orders");
console.log(await dev.write(worker, "too late").catch(({ code }) => code));
await dev.close();`,
  );
  return (await run(process.execPath, [script])).stdout;
};

/** Those of this machine that are too old, as the one that npm itself may run on. */
const olderNodes = async (): Promise<string[]> => {
  const all = (process.env["PATH"] ?? "").split(delimiter).map((place) => join(place, "node"));
  const versions = all.map((node) =>
    run(node, ["--version"]).then(
      ({ stdout }) => Number(/^v(\d+)/.exec(stdout)?.[1]),
      () => Number.NaN,
    ),
  );
  const found = await Promise.all(versions);
  return all.filter((_, index) => (found[index] ?? Number.NaN) < 24);
};

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), "fenceline-package-"));
  source = join(folder, "source");
  const needed = [".npmrc", "package.json", "package-lock.json", "rolldown.config.ts", "tsconfig.json"];
  for (const name of [
    ...needed,
    "tsconfig.build.json",
    "LICENSE",
    "README.md",
    "bin",
    "crds",
    "docs/runbook",
    "src",
  ])
    await cp(join(root, name), join(source, name), { recursive: true, verbatimSymlinks: true });
  await symlink(modules, join(source, "node_modules"));
});
afterAll(() => rm(folder, { recursive: true, force: true }));

it("without scripts npm makes no package, and says what to add", async () => {
  await expect(npm(source, "pack")).rejects.toThrow(/not built, add --ignore-scripts=false/);
  expect(await readdir(source)).not.toContain("fenceline-0.1.0.tgz");
});

describe("the tarball", () => {
  let project: string;
  const file = (name: string) => join(project, "node_modules/fenceline", name);
  const fenceline = (...args: string[]) => run(process.execPath, [file("bin/fenceline.js"), ...args]);

  beforeAll(async () => {
    await npm(source, "pack", "--ignore-scripts=false");
    project = await installed("tarball", join(source, "fenceline-0.1.0.tgz"));
    // The types that its user brings along.
    await symlink(join(modules, "@types"), join(project, "node_modules/@types"));
  }, 120_000);

  it("brings no other package, and names what is inside", async () => {
    const { packages } = JSON.parse(await readFile(join(project, "package-lock.json"), "utf8"));
    expect(Object.keys(packages)).toEqual(["", "node_modules/fenceline"]);
    const { components } = JSON.parse(await readFile(file("dist/fenceline.cdx.json"), "utf8"));
    const names = components.map(({ name }: Component) => name);
    expect(names).toEqual(expect.arrayContaining(["@kubernetes/client-node", "fastify", "pg", "zod"]));
    expect(components.filter(({ licenses }: Component) => licenses[0]?.license.name === "unknown")).toEqual(
      [],
    );
    expect(components[0].licenses[0].license.text.content).toContain("MIT");
  });

  it("has its commands", async () => {
    const { stdout: version } = await npm(project, "exec", "--", "fenceline", "version");
    expect(version).toBe("fenceline 0.1.0\n");
    const { stdout: help } = await npm(project, "exec", "--", "kubectl-fence", "--help");
    expect(help).toContain("Usage: kubectl fence");
    const { stdout: definitions } = await fenceline("crds");
    const files = definitionFiles().map(([path]) => readFile(join(root, path), "utf8"));
    // Without the line that says where they come from.
    const texts = (await Promise.all(files)).map((text) => text.replace(/^#.*\n/, ""));
    expect(definitions).toBe(texts.join("---\n"));
    expect((await fenceline("crds", "--policies")).stdout).toContain("kind: ValidatingAdmissionPolicy");
    expect((await fenceline("runbook", "FL007")).stdout).toContain(
      "# FencelineMetricsMissing\n\n## Meaning\n",
    );
  });

  it("refuses a stale write", async () => {
    expect(await refusesInTime(project)).toBe("stale_fencing_token\n");
  });

  it("has a controller that reads its configuration and asks the API server", async () => {
    const kubeconfig = join(folder, "kubeconfig");
    const cluster = { name: "none", cluster: { server: "https://127.0.0.1:1" } };
    const context = { name: "none", context: { cluster: "none", user: "none" } };
    const users = [{ name: "none", user: { token: "none" } }];
    const config = { "current-context": "none", clusters: [cluster], contexts: [context], users };
    await writeFile(kubeconfig, JSON.stringify(config));
    await writeFile(
      join(folder, "config.yaml"),
      JSON.stringify({ kubeconfig: { file: kubeconfig }, certificate: { secret: "fenceline-tls" } }),
    );
    await expect(fenceline("controller", "--config", join(folder, "config.yaml"))).rejects.toThrow(
      "API server https://127.0.0.1:1: nothing listens there",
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

  it("has the library, which says in one line that Node is too old", async () => {
    const script = join(project, "script.mjs");
    await writeFile(script, program);
    const { stdout } = await run(process.execPath, [script]);
    expect(stdout).toBe("true 6 function function function\n");
    const old = "data:text/javascript,Object.defineProperty(process.versions,'node',{value:'20.20.2'})";
    const { exports } = JSON.parse(await readFile(file("package.json"), "utf8")) as Manifest;
    for (const name of Object.keys(exports)) {
      await writeFile(script, `import "${name.replace(".", "fenceline")}";`);
      await expect(run(process.execPath, ["--import", old, script])).rejects.toThrow(
        "Error: fenceline: this is Node 20.20.2: it needs Node 24 or newer\n",
      );
      // A really old one looks for each name that is imported before it runs anything.
      for (const node of await olderNodes())
        await expect(run(node, [script])).rejects.toThrow("it needs Node 24 or newer\n");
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

  /** The programs of docs/guides/typescript.md, one after the other. */
  const programs = async (): Promise<string> => {
    const guide = await readFile(join(root, "docs/guides/typescript.md"), "utf8");
    const blocks = [...guide.matchAll(/```ts\n([^`]+)```/g)].map(([, block = ""]) => block);
    expect(blocks).toHaveLength(3);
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
const reconcileUntil = async (signal, { resource, token }) => console.log(resource, token, signal.aborted);
${text}
client.close();
await dev.close();`,
    );
    const { stdout } = await run(process.execPath, [script]);
    expect(stdout).toBe("shop/controller 1n false\n");
  });

  it("has types for them", async () => {
    const typed = `
import type { Pool } from "pg";
import type { Holding } from "fenceline/client";
import type { TestServer } from "fenceline/testing";
declare const dev: TestServer;
dev.connect() satisfies import("fenceline/client").Client;
declare const pool: Pool;
declare const orders: string[];
declare const reconcileUntil: (signal: AbortSignal, holding: Holding) => Promise<void>;
${await programs()}`;
    expect(await check(typed, "nodenext")).toBe("");
    expect(await check(typed, "bundler")).toBe("");
    expect(await check(typed.replace("tokenFile:", "tokenfile:"), "nodenext", "--skipLibCheck")).toMatch(
      /typed\.mts\(\d+,\d+\): error TS2561/,
    );
  }, 60_000);

  it("tells in an editor what each export is", async () => {
    const { exports } = JSON.parse(await readFile(file("package.json"), "utf8")) as Manifest;
    const texts = Object.values(exports).map(({ types }) => readFile(file(types), "utf8"));
    const kinds = "const|class|function|interface|type";
    const exported = new RegExp(`^(.*)\\nexport (?:declare )?(?:${kinds}) (\\w+)`, "gm");
    const found = (await Promise.all(texts)).flatMap((text) => [...text.matchAll(exported)]);
    expect(found.length).toBeGreaterThan(20);
    const silent = found.filter(([, before = ""]) => !before.endsWith("*/")).map(([, , name]) => name);
    expect(silent).toEqual([]);
  });
});

it("a git URL gives the same, built on the way", async () => {
  // What neither builds it nor goes into it is left out: it would only take time.
  const manifest = JSON.parse(await readFile(join(source, "package.json"), "utf8")) as Manifest;
  delete manifest.workspaces;
  const sources = globSync("src/**/*.{ts,sql}", { cwd: root, exclude: ["**/*.test.ts"] });
  const texts = (await Promise.all(sources.map((name) => readFile(join(root, name), "utf8")))).join("");
  const isNeeded = (name: string) =>
    /^(rolldown|typescript|@types)/.test(name) || texts.includes(`"${name}"`);
  manifest.devDependencies = Object.fromEntries(
    Object.entries(manifest.devDependencies).filter(([name]) => isNeeded(name)),
  );
  await writeFile(join(source, "package.json"), JSON.stringify(manifest));
  await writeFile(join(source, ".gitignore"), "node_modules\n*.tgz\n");
  const git = (...args: string[]) =>
    run("git", ["-c", "user.name=test", "-c", "user.email=test@example.com", ...args], { cwd: source });
  await git("init", "--quiet");
  await git("add", ".");
  await git("commit", "--quiet", "--message", "all");
  const project = await installed("git", `git+file://${source}`);
  expect(await readdir(join(project, "node_modules"))).toEqual([".bin", ".package-lock.json", "fenceline"]);
  const { stdout } = await npm(project, "exec", "--", "fenceline", "version");
  expect(stdout).toBe("fenceline 0.1.0\n");
  expect(await refusesInTime(project)).toBe("stale_fencing_token\n");
}, 300_000);
