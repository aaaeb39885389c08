/**
 * Measures the agent's overhead: memory and growth after many TLS renewals, PSS of ten agents on one machine, and
 * `check` throughput.
 *
 * Runs the bundled agent, as in the image. A preload script shortens its renewal and garbage collection intervals
 * 10,000 times. FENCELINE_LONG extends the run to 50,000 renewals. The baselines use the same Node version: one runs
 * only a timer, and the other also keeps a TLS connection open.
 */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { makeCertificate } from "../../harness/fault-proxy/certificate.ts";
import { quantile, table } from "../support.ts";
import { type Rate, measureRate } from "./load.ts";

const root = path.join(import.meta.dirname, "../../..");
// Keep the path short, as in the image. Parsing a long path starts V8's compilers before the agent can disable them.
const folder = mkdtempSync(path.join(tmpdir(), "fl-"));
const file = (name: string) => path.join(folder, name);
const children = new Set<ChildProcess>();

const checkTurns = 10;
const warmupRenewals = 5000;
const totalRenewals = process.env["FENCELINE_LONG"] === undefined ? 10_000 : 50_000;

const until = async (what: () => boolean | Promise<boolean>): Promise<void> => {
  const end = performance.now() + 600_000;
  while (!(await what())) {
    if (performance.now() > end) throw new Error("timed out after 10 minutes waiting for the agent");
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
};

/** Grants 60 s leases with a 20 s renewal interval, which the preload script shortens. */
const startCoordinator = async () => {
  const certificate = makeCertificate({ commonName: "coordinator", names: ["127.0.0.1"] });
  writeFileSync(file("ca.crt"), certificate.cert);
  writeFileSync(file("token"), "a-bearer".repeat(100));
  const term = { leaseDurationMs: 60_000, renewAfterMs: 20_000 };
  const grant = { token: "42", holder: "pod:1/2", guarantee: "Fenced", advanced: true, ...term };
  let renewals = 0;
  const server = createServer({ cert: certificate.cert, key: certificate.key }, (request, response) => {
    request.resume();
    const isRenewal = request.url?.endsWith("/renew") === true;
    if (isRenewal) renewals += 1;
    const body = request.url?.endsWith("/acquire") === true ? grant : isRenewal ? term : { released: true };
    response.writeHead(200, { "content-type": "application/json" }).end(JSON.stringify(body));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return {
    server,
    url: `https://127.0.0.1:${(server.address() as AddressInfo).port}`,
    renewals: () => renewals,
    reset: () => (renewals = 0),
  };
};

const start = (args: readonly string[], env: Record<string, string> = {}) => {
  const child = spawn(process.execPath, args, { env, stdio: ["ignore", "ignore", "pipe"] });
  children.add(child);
  let log = "";
  child.stderr.on("data", (chunk: Buffer) => (log += chunk.toString()));
  return { child, pid: child.pid ?? 0, log: () => log };
};

const stop = async ({ child }: { child: ChildProcess }): Promise<void> => {
  child.kill("SIGKILL");
  await until(() => child.exitCode !== null || child.signalCode !== null);
  children.delete(child);
};

const field = (text: string, name: string): number =>
  Number(new RegExp(`^${name}:\\s+(\\d+) kB`, "m").exec(text)?.[1] ?? Number.NaN) / 1024;
const rss = (pid: number): number => field(readFileSync(`/proc/${pid}/status`, "utf8"), "VmRSS");
const pss = (pid: number): number => field(readFileSync(`/proc/${pid}/smaps_rollup`, "utf8"), "Pss");
const mb = (value: number): string => `${value.toFixed(1)} MB`;

const build = (): string => {
  execFileSync("rolldown", ["--config", "--dir", file("dist")], { cwd: root });
  for (const name of ["bin", "package.json"]) cpSync(path.join(root, name), file(name), { recursive: true });
  writeFileSync(
    file("quick.cjs"),
    `const real = setTimeout;
     const quick = (ms) => (ms > 15_000 && ms <= 20_000 ? 2 : ms === 900_000 ? 90 : ms);
     globalThis.setTimeout = (fire, ms, ...more) => real(fire, quick(ms), ...more);`,
  );
  return file("bin/fenceline.js");
};

const agent = (script: string, url: string, name: string, quick: boolean) => {
  // Resolving the preload path would start the compilers that the agent disables at startup.
  const preload = quick ? ["--no-opt", "--no-maglev", "--require", file("quick.cjs")] : [];
  return start([...preload, script, "agent"], {
    FENCELINE_SERVER: url,
    FENCELINE_CA_FILE: file("ca.crt"),
    FENCELINE_TOKEN_FILE: file("token"),
    FENCELINE_NAMESPACE: "shop",
    FENCELINE_RESOURCES: "orders",
    FENCELINE_DIR: file(`${name}/app`),
    FENCELINE_STATE_DIR: file(`${name}/state`),
    FENCELINE_LOCAL_PORT: "0",
    FENCELINE_PROBE_PORT: "0",
  });
};

/** RSS of a Node process that runs only `script`. */
const bareRss = async (script: string): Promise<number> => {
  writeFileSync(file("bare.cjs"), script);
  const bare = start([file("bare.cjs")]);
  await new Promise((resolve) => setTimeout(resolve, 1500));
  const size = rss(bare.pid);
  await stop(bare);
  return size;
};

const idle = "setInterval(() => {}, 1000);";
const oneConnection = (url: string): string => `${idle}
  const ca = require("node:fs").readFileSync(${JSON.stringify(file("ca.crt"))});
  const agent = new (require("node:https").Agent)({ keepAlive: true, ca });
  require("node:https").get(${JSON.stringify(url)}, { agent }, (response) => response.resume());`;

/** Starts a minimal Node HTTP server as the baseline for `check`. */
const startBareServer = async () => {
  writeFileSync(
    file("server.cjs"),
    `require("node:http").createServer((request, response) => response.writeHead(204).end())
      .listen(0, "127.0.0.1", function () { console.error(this.address().port); });`,
  );
  const run = start([file("server.cjs")]);
  await until(() => run.log().endsWith("\n"));
  return { ...run, port: Number(run.log()) };
};

const waitForPort = async (run: { log(): string }): Promise<number> => {
  await until(() => run.log().includes('"msg":"serving"'));
  const line = run
    .log()
    .split("\n")
    .find((text) => text.includes('"msg":"serving"'));
  return (JSON.parse(line ?? "{}") as { port: number }).port;
};

try {
  const script = build();
  const coordinator = await startCoordinator();
  const bare = await bareRss(idle);
  const row = (name: string, size: number): string[] => [name, mb(size), (size / bare).toFixed(2)];
  const rows = [row("bare", bare), row("one TLS connection", await bareRss(oneConnection(coordinator.url)))];
  coordinator.reset();
  const run = agent(script, coordinator.url, "one", true);
  await until(() => coordinator.renewals() >= warmupRenewals);
  const warm = rss(run.pid);
  rows.push(row(`agent after ${warmupRenewals} renewals`, warm));
  await until(() => coordinator.renewals() >= totalRenewals);
  rows.push(row(`agent after ${totalRenewals} renewals`, rss(run.pid)));
  console.log(`goal ≤ 1.45 × bare (stretch 1.25), growth ≤ 1 MB; it grew by ${mb(rss(run.pid) - warm)}`);
  table([`Node ${process.version}`, "RSS", "× bare"], rows);
  await stop(run);

  const ten = Array.from({ length: 10 }, (_, index) => agent(script, coordinator.url, `ten-${index}`, false));
  const ports = await Promise.all(ten.map(waitForPort));
  await new Promise((resolve) => setTimeout(resolve, 2000));
  const shares = ten.map(({ pid }) => pss(pid));
  console.log(`PSS of ten agents: ${mb(shares.reduce((sum, share) => sum + share, 0) / 10)} each`);

  const server = await startBareServer();
  // Alternate so that background load affects both equally. The first round is JIT warm-up.
  const turns: Record<"bare" | "agent", Rate>[] = [];
  for (let turn = 0; turn <= checkTurns; turn++)
    turns.push({
      bare: await measureRate(server.pid, server.port, "/"),
      agent: await measureRate(ten[0]?.pid ?? 0, ports[0] ?? 0, "/v1/holdings/orders/check"),
    });
  const median = (of: (turn: (typeof turns)[number]) => number) => quantile(turns.slice(1).map(of), 0.5);
  console.log(
    `check: ${median(({ agent }) => agent.perSecond)}/s (goal ≥ 10,000), ` +
      `${median(({ agent, bare }) => agent.perSecond / bare.perSecond).toFixed(2)} × a bare Node server; ` +
      `per second of its CPU ${median(({ agent }) => agent.perCpuSecond)}, ` +
      `${median(({ agent, bare }) => agent.perCpuSecond / bare.perCpuSecond).toFixed(2)} ×`,
  );
  await stop(server);
  await Promise.all(ten.map(stop));
  coordinator.server.close();
  coordinator.server.closeAllConnections();
} finally {
  for (const child of children) child.kill("SIGKILL");
  rmSync(folder, { recursive: true, force: true });
}
