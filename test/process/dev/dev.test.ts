/** Runs `fenceline dev` as a process, restricted to loopback, in a directory whose name contains a space. */
import { existsSync, readdirSync } from "node:fs";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:net";
import { once } from "node:events";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from "vitest";
import type { DevServer } from "../../../src/holder/dev-discovery.ts";
import { readOptionalFile } from "../../../src/postgres/machine.ts";
import { killAllRuns, fenceline, type Run } from "../../support/cli/process.ts";
import { script } from "../../support/cli/script.ts";

/** A preload script that exits 99 on any non-loopback lookup or connection. */
const alone = `
import dns from "node:dns";
import net from "node:net";
const isHere = (host) => ["127.0.0.1", "::1", "localhost", undefined].includes(host);
const only = (what, of) => (...args) => {
  const host = of(args);
  if (isHere(host)) return what(...args);
  process.stderr.write("asked for " + host + "\\n");
  process.exit(99);
};
dns.lookup = only(dns.lookup, ([host]) => host);
const { connect } = net.Socket.prototype;
net.Socket.prototype.connect = function (...args) {
  const [{ host } = {}] = [args[0]].flat();
  return only(connect.bind(this), () => host)(...args);
};
`;

let root: string;
let home: string;
let env: Record<string, string>;

beforeAll(async () => {
  root = await mkdtemp(path.join(tmpdir(), "fenceline dev "));
  await writeFile(path.join(root, "alone.mjs"), alone);
});
afterAll(() => rm(root, { recursive: true, force: true }));
beforeEach(async () => {
  home = await mkdtemp(path.join(root, "home "));
  env = { HOME: home, NODE_OPTIONS: `--import="${path.join(root, "alone.mjs")}"` };
});
afterEach(killAllRuns);

interface Started {
  run: Run;
  found: DevServer;
}

/** Starts the server and waits until it is ready. */
const start = async (...flags: string[]): Promise<Started> => {
  const run = fenceline(["dev", "-o", "json", ...flags], env);
  await expect.poll(() => run.stdout() + run.stderr(), { timeout: 60_000 }).toContain("\n");
  if (run.stdout() === "") throw new Error(`fenceline dev did not start: ${run.stderr()}`);
  return { run, found: JSON.parse(run.stdout().split("\n")[0] ?? "") as DevServer };
};

const stop = async ({ run }: Started): Promise<void> => {
  run.child.kill("SIGINT");
  expect(await run.ended).toBe(0);
};

/** Briefly acquires shop/orders and returns the token. */
const acquireToken = async (...flags: string[]): Promise<number> => {
  const words = ["exec", "--resource", "shop/orders", ...flags, "--"];
  const run = fenceline([...words, "sh", "-c", "echo token=$FENCELINE_TOKEN"], env);
  expect(await run.ended).toBe(0);
  return Number(/token=(\d+)/.exec(run.stdout())?.[1]);
};

const timeout = 120_000;

it("is discovered by CLI commands and a second instance, and cleans up on exit", { timeout }, async () => {
  const dev = await start();
  expect(dev.found.server).toMatch(/^https:\/\/127\.0\.0\.1:\d+$/);
  expect(await acquireToken()).toBe(1);
  const got = fenceline(["get", "shop/orders", "-o", "json"], env);
  expect(await got.ended).toBe(0);
  expect(JSON.parse(got.stdout())).toMatchObject({ highestToken: "1", guarantee: "Fenced" });
  const explained = fenceline(["why", "shop/orders"], env);
  expect(await explained.ended).toBe(0);
  expect(explained.stdout()).toBe(
    "shop/orders is not held; the last token was 1. No clients are waiting. It can be granted immediately.\n",
  );
  const past = async (...flags: string[]) => {
    const run = fenceline(["history", "shop/orders", ...flags], env);
    expect(await run.ended).toBe(0);
    return run.stdout();
  };
  await expect.poll(() => past(), { timeout: 20_000 }).toMatch(/ 1 +\S+Z +\S+Z +0 +unknown +released\n$/);
  expect(JSON.parse(await past("-o", "json"))).toMatchObject({
    resource: "shop/orders",
    items: [{ token: "1", ended: "Released", by: null }],
  });
  const checked = fenceline(["doctor"], env);
  expect(await checked.ended).toBe(0);
  expect(checked.stdout().match(/^ {2}\w.*?(?= {2})/gm)).toEqual(Array.from({ length: 16 }, () => "  ok"));
  const before = fenceline(["doctor", "--pre"], env);
  expect(await before.ended).toBe(2);
  expect(before.stderr()).toContain("--pre and --as require a cluster");
  expect((await start()).found).toEqual(dev.found);
  const other = fenceline(["dev", "--lease", "60"], env);
  expect(await other.ended).toBe(3);
  expect(other.stderr()).toContain(`(process ${dev.found.pid}), without these options: stop it first`);
  await stop(dev);
  expect(readdirSync(home)).toEqual([]);
});

it("starts only one server when launched twice concurrently", { timeout }, async () => {
  const both = await Promise.all([start(), start()]);
  expect(both[0]?.found).toEqual(both[1]?.found);
  const ended = both.map(({ run }) => run.ended);
  await Promise.race(ended);
  const serves = both.find(({ run, found }) => run.child.pid === found.pid);
  expect(serves?.run.child.exitCode).toBeNull();
  if (serves !== undefined) await stop(serves);
  expect(readdirSync(home)).toEqual([]);
});

it("cleans up when interrupted during PostgreSQL startup", { timeout }, async () => {
  const left = () => readdirSync(tmpdir()).filter((name) => name.startsWith("fenceline-dev-postgres-"));
  const run = fenceline(["dev", "--postgres"], env);
  const isOwn = (name: string) => readOptionalFile(path.join(tmpdir(), name, "pid")) === `${run.child.pid}`;
  await expect.poll(() => left().filter(isOwn), { timeout: 60_000 }).toHaveLength(1);
  const folder = left().find(isOwn);
  run.child.kill("SIGINT");
  expect(await run.ended).toBe(130);
  expect(left()).not.toContain(folder);
  expect(readdirSync(home)).toEqual([]);
});

it("is reachable as localhost when IPv6 resolves first", { timeout }, async () => {
  const dev = await start();
  env["NODE_OPTIONS"] += " --dns-result-order=ipv6first";
  const { server, caFile, tokenFile } = dev.found;
  const named = server.replace("127.0.0.1", "localhost");
  expect(await acquireToken("--server", named, "--ca-file", caFile, "--token-file", tokenFile)).toBe(1);
  await stop(dev);
});

it("reports a port conflict in one line", { timeout }, async () => {
  const other = createServer().listen(0, "127.0.0.1");
  await once(other, "listening");
  const { port } = other.address() as { port: number };
  const run = fenceline(["dev", "--port", String(port)], env);
  expect(await run.ended).toBe(1);
  expect(run.stderr()).toBe(
    `fenceline: cannot listen on 127.0.0.1:${port}: address already in use (EADDRINUSE): stop the other process or choose another port\n`,
  );
  expect(existsSync(path.join(home, ".fenceline"))).toBe(false);
  other.close();
});

it("shuts down cleanly on SIGHUP", { timeout }, async () => {
  const dev = await start();
  dev.run.child.kill("SIGHUP");
  expect(await dev.run.ended).toBe(0);
  expect(existsSync(path.join(home, ".fenceline"))).toBe(false);
});

it("rejects a manifest with an unknown kind, version or field", { timeout }, async () => {
  const file = path.join(home, "kind.yaml");
  const errorFor = async (manifest: string) => {
    await writeFile(file, manifest);
    const run = fenceline(["dev", "-f", file], env);
    expect(await run.ended).toBe(2);
    return run.stderr();
  };
  expect(await errorFor("{ apiVersion: fenceline.dev/v1alpha1, kind: FencedResourse }")).toContain(
    "unknown kind FencedResourse in fenceline.dev/v1alpha1",
  );
  expect(await errorFor("{ apiVersion: fenceline.dev/v1, kind: FencedResource }")).toContain(
    "unknown kind FencedResource in fenceline.dev/v1",
  );
  expect(
    await errorFor("{ apiVersion: fenceline.dev/v1alpha1, kind: FencedResource, metdata: {} }"),
  ).toContain("kind.yaml: unknown field metdata");
});

it("reports a --keep directory that cannot be created", { timeout }, async () => {
  const run = fenceline(["dev", "--keep", "/proc/fenceline"], env);
  expect(await run.ended).toBe(1);
  expect(run.stderr()).toMatch(
    /^fenceline: cannot use --keep \/proc\/fenceline: .*: use another directory\n$/,
  );
});

it("restores --keep state after SIGKILL", { timeout }, async () => {
  const keep = path.join(home, "kept state");
  const killed = await start("--keep", keep);
  const first = await acquireToken();
  killed.run.child.kill("SIGKILL");
  await killed.run.ended;

  const second = await start("--keep", keep);
  const beside = fenceline(["dev", "--keep", keep], { ...env, FENCELINE_DEV: path.join(home, "beside") });
  expect(await beside.ended).toBe(1);
  expect(beside.stderr()).toBe(
    `fenceline: --keep ${keep} is in use by process ${second.found.pid}: stop it, or use another directory\n`,
  );
  const next = await acquireToken();
  expect(next).toBeGreaterThan(first);
  await stop(second);

  const third = await start("--keep", keep);
  expect(await acquireToken()).toBeGreaterThan(next);
  await stop(third);
  expect(readdirSync(home)).toEqual(["kept state"]);
});

it("applies a manifest and lists the skipped kinds", { timeout }, async () => {
  const examples = path.join(import.meta.dirname, "../../../deploy/examples/two-writers.yaml");
  const run = fenceline(["dev", "-f", examples], env);
  await expect.poll(() => run.stdout() + run.stderr(), { timeout: 60_000 }).toContain("In other terminals");
  expect(run.stdout()).toContain("skipped kinds that need a cluster: Role, RoleBinding, ConfigMap, Job\n");
  const got = fenceline(["get", "shop/orders", "-o", "json"], env);
  expect(await got.ended).toBe(0);
  expect(JSON.parse(got.stdout())).toMatchObject({ durationSeconds: 6 });
  run.child.kill("SIGINT");
  expect(await run.ended).toBe(0);
});

it("validates declared tasks and runs their attempts through exec", { timeout }, async () => {
  const manifest = async (spec: object) => {
    const file = path.join(home, "task.yaml");
    const metadata = { name: "nightly", namespace: "shop" };
    await writeFile(
      file,
      JSON.stringify({ apiVersion: "fenceline.dev/v1alpha1", kind: "FencedTask", metadata, spec }),
    );
    return file;
  };
  const missing = fenceline(["dev", "-f", path.join(home, "none.yaml")], env);
  expect(await missing.ended).toBe(2);
  expect(missing.stderr()).toContain("none.yaml: ENOENT: check the path and its permissions\n");
  const typo = fenceline(["dev", "-f", await manifest({ resource: "orders", maxAttempt: 1 })], env);
  expect(await typo.ended).toBe(1);
  expect(typo.stderr()).toContain("FencedTask shop/nightly: unknown field spec.maxAttempt: correct its name");
  // spec.resource is immutable, so it must be validated on creation.
  const noName = fenceline(["dev", "-f", await manifest({ resource: "Orders" })], env);
  expect(await noName.ended).toBe(1);
  expect(noName.stderr()).toContain(
    "FencedTask shop/nightly: spec.resource: give a Kubernetes name: lower-case",
  );

  const bare = path.join(home, "bare.yaml");
  await writeFile(
    bare,
    "{ apiVersion: fenceline.dev/v1alpha1, kind: FencedResource, metadata: { name: bare, namespace: shop } }",
  );
  const task = await manifest({ resource: "orders", maxAttempts: 1, jobTemplate: {} });
  const dev = await start("-f", task, bare);
  const writer = fenceline(
    ["exec", "--resource", "shop/bare", "--", process.execPath, script, "dev", "write", "x"],
    env,
  );
  expect(await writer.ended).toBe(1);
  expect(writer.stderr()).toContain(
    "shop/bare was declared without a boundary, so its tokens are not checked",
  );
  const attempt = fenceline(
    ["exec", "--task", "shop/nightly", "--", "sh", "-c", "echo $FENCELINE_RESOURCE; exit 7"],
    env,
  );
  expect(await attempt.ended).toBe(7);
  expect(attempt.stdout()).toBe("shop/orders\n");
  const shown = fenceline(["tasks", "show", "shop/nightly", "-o", "json"], env);
  await shown.ended;
  expect(JSON.parse(shown.stdout())).toMatchObject({ state: "Failed", attemptsStarted: 1 });
  await stop(dev);
});
