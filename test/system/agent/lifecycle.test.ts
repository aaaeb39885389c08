/** The agent's start gate, its reaction to pod states, and forwarded probes. */
import { once } from "node:events";
import { existsSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { assert, describe, type ExpectStatic, test } from "vitest";
import { lostExitCode, startGateLink } from "../../../src/api/config/agent.ts";
import { classifyPod } from "../../../src/core/pod.ts";
import type { AgentProcess } from "../../support/agent/agent.ts";
import { type PodFixtures, podFixtures, loseLease, type StartAgent } from "../../support/agent/fixtures.ts";
import { crashing, exited, gated, running, sketchPod, waiting } from "../../support/pod-status.ts";
import { granted, ok, rejection, type ScriptedCoordinator } from "../../support/cli/coordinator.ts";

const it = test.extend<PodFixtures>(podFixtures);

/** Starts an agent with a start gate, and waits until the application may start. */
const start = async (
  coordinator: ScriptedCoordinator,
  agent: StartAgent,
  env: Record<string, string> = {},
): Promise<AgentProcess> => {
  const run = await agent({ FENCELINE_START_GATE_DIR: coordinator.directory, ...env });
  assert.equal(await run.probe("/startupz"), 200);
  return run;
};

const isStartGateOpen = ({ directory }: ScriptedCoordinator): boolean =>
  existsSync(join(directory, startGateLink));

const reportApp = (coordinator: ScriptedCoordinator, app: typeof running): void => {
  coordinator.on["pod"] = () => ok(classifyPod(sketchPod({ restartPolicy: "Always", containers: { app } })));
};

/** Ends the lease with token 42. The next grant has token 43. */
const replaceLease = async (
  coordinator: ScriptedCoordinator,
  run: AgentProcess,
  reason?: "released",
): Promise<void> => {
  await run.in("held");
  coordinator.on["acquire"] = () => granted("43");
  await loseLease(coordinator, run, reason);
};

const standby = { FENCELINE_WAIT: "Start", FENCELINE_ON_LOSS: "Report", FENCELINE_START_GATE_DIR: "" };

const waitForPoll = async (coordinator: ScriptedCoordinator, expect: ExpectStatic): Promise<void> => {
  const polls = coordinator.count("pod");
  await expect.poll(() => coordinator.count("pod")).toBeGreaterThan(polls);
};

// These tests mostly wait for the agent to poll the pod's state.
describe.concurrent("the agent", { timeout: 60_000 }, () => {
  it("closes the start gate on loss, waits for the old process, then waits for the lease even with wait: Fail", async ({
    coordinator,
    agent,
    expect,
  }) => {
    reportApp(coordinator, running);
    const run = await start(coordinator, agent, { FENCELINE_WAIT: "Fail" });
    expect(isStartGateOpen(coordinator)).toBe(true);
    await replaceLease(coordinator, run);
    expect(isStartGateOpen(coordinator)).toBe(false);
    await expect.poll(() => coordinator.count("pod")).toBeGreaterThan(1);
    expect(coordinator.count("acquire")).toBe(1);
    coordinator.on["acquire"] = () => rejection("busy", { retryAfterMs: 100 });
    reportApp(coordinator, gated);
    await expect.poll(() => coordinator.count("acquire")).toBeGreaterThan(2);
    expect(isStartGateOpen(coordinator)).toBe(false);
    expect(await run.probe("/livez")).toBe(503);
    coordinator.on["acquire"] = () => granted("43");
    await expect.poll(() => isStartGateOpen(coordinator)).toBe(true);
    expect(await run.file("orders/token")).toBe("43");
    expect(await run.probe("/livez")).toBe(200);
  });

  it("keeps its key across a restart, and publishes connection tokens only while they are live", async ({
    coordinator,
    agent,
    expect,
  }) => {
    reportApp(coordinator, running);
    const env = { FENCELINE_CONNECTION_VARIABLES: "PGOPTIONS", FENCELINE_KEY: "ü" };
    const first = await start(coordinator, agent, env);
    await first.stop("SIGKILL");
    const run = await start(coordinator, agent, env);
    expect(await run.in("held")).toMatchObject({ key: "ü" });
    expect(await run.file("pod_tokens")).toBe("shop/orders:42:c3bc");
    await replaceLease(coordinator, run);
    expect(await run.file("pod_tokens")).toBeUndefined();
    reportApp(coordinator, gated);
    await expect.poll(() => isStartGateOpen(coordinator)).toBe(true);
    expect(await run.file("pod_tokens")).toBe("shop/orders:43:c3bc");
    expect(coordinator.calls.filter(({ verb, body }) => verb !== "pod" && body["key"] !== "ü")).toEqual([]);
  });

  it("warns if a resource with fenced transactions ignores the pod's connection tokens", async ({
    coordinator,
    agent,
    expect,
  }) => {
    coordinator.on["acquire"] = () => granted("42", { fencedTransactions: true });
    const run = await start(coordinator, agent, { FENCELINE_CONNECTION_VARIABLES: "PGOPTIONS" });
    await expect.poll(() => run.log()).toMatch(/connection-tokens does not fence.*connectionTokens: true/);
  });

  it("contends again after it was restarted with a lost lease", async ({ coordinator, agent, expect }) => {
    reportApp(coordinator, waiting("ImagePullBackOff"));
    const first = await start(coordinator, agent);
    await replaceLease(coordinator, first);
    await first.stop("SIGKILL");
    const second = await start(coordinator, agent);
    expect(isStartGateOpen(coordinator)).toBe(false);
    reportApp(coordinator, gated);
    expect(await second.in("held")).toMatchObject({ token: "43" });
  });

  it("contends again when an application that released is restarted", async ({
    coordinator,
    agent,
    expect,
  }) => {
    const run = await start(coordinator, agent);
    await run.post("/v1/holdings/orders/release");
    expect(isStartGateOpen(coordinator)).toBe(false);
    coordinator.on["acquire"] = () => granted("43");
    reportApp(coordinator, gated);
    expect(await run.in("held")).toMatchObject({ token: "43" });
  });

  it("detects a restart without a start gate or postStart hook", async ({ coordinator, agent, expect }) => {
    reportApp(coordinator, running);
    const run = await start(coordinator, agent, { FENCELINE_WAIT: "Start", FENCELINE_START_GATE_DIR: "" });
    await replaceLease(coordinator, run);
    await expect.poll(() => coordinator.count("pod")).toBeGreaterThan(0);
    reportApp(coordinator, { ...running, restartCount: 1 });
    expect(await run.in("held")).toMatchObject({ token: "43" });
  });

  it("falls back to the postStart hook after a rollback of the coordinator", async ({
    coordinator,
    agent,
    expect,
  }) => {
    coordinator.on["pod"] = () => rejection("unknown_path");
    const run = await start(coordinator, agent);
    await run.probe("/started/app");
    await replaceLease(coordinator, run);
    await expect.poll(() => isStartGateOpen(coordinator)).toBe(true);
    await run.probe("/started/app");
    expect(await run.in("held")).toMatchObject({ token: "43" });
  });

  it("exits 0 when the controller released the lease of a finished task attempt", async ({
    coordinator,
    agent,
    expect,
  }) => {
    const run = await start(coordinator, agent, {
      FENCELINE_TASK: "import",
      FENCELINE_TASK_ATTEMPT: "import-1",
    });
    await replaceLease(coordinator, run, "released");
    expect(await run.stop("SIGTERM")).toBe(0);
  });

  it.for([
    [0, "before", -60_000],
    [lostExitCode, "after", 0],
  ] as const)(
    "exits %i if a task's token holders exited %s a loss while another container runs",
    async ([exitCode, , offsetMs], { coordinator, agent, expect }) => {
      const run = await start(coordinator, agent, {
        FENCELINE_TASK: "import",
        FENCELINE_TASK_ATTEMPT: "import-1",
      });
      await replaceLease(coordinator, run);
      const finishedAt = new Date(Date.now() + offsetMs).toISOString();
      const containers = { app: { state: { terminated: { exitCode: 0, finishedAt } } }, upload: running };
      const annotations = { "fenceline.dev/containers": "app" };
      coordinator.on["pod"] = () => ok(classifyPod(sketchPod({ annotations, containers })));
      await expect.poll(() => run.log()).toContain("the pod no longer needs the lease");
      expect(await run.stop("SIGTERM")).toBe(exitCode);
    },
  );

  it("a standby leaves the queue while its pod cannot run, and joins it again once repaired", async ({
    coordinator,
    agent,
    expect,
  }) => {
    reportApp(coordinator, waiting("ImagePullBackOff"));
    coordinator.on["acquire"] = () => rejection("busy", { retryAfterMs: 100 });
    const run = await start(coordinator, agent, standby);
    await expect.poll(() => run.log()).toContain("leaving the queue");
    await waitForPoll(coordinator, expect);
    coordinator.on["acquire"] = () => granted("43");
    await waitForPoll(coordinator, expect);
    expect(await run.file("orders/token")).toBeUndefined();
    reportApp(coordinator, running);
    expect(await run.in("held")).toMatchObject({ token: "43" });
  });

  it("a standby does not contend again once its token holders have exited", async ({
    coordinator,
    agent,
    expect,
  }) => {
    const annotations = { "fenceline.dev/containers": "app" };
    const pod = sketchPod({ annotations, containers: { app: exited(0), proxy: running } });
    const run = await start(coordinator, agent, standby);
    await run.in("held");
    coordinator.on["pod"] = () => ok(classifyPod(pod));
    coordinator.on["renew"] = () => rejection("lost", { reason: "released" });
    await expect.poll(() => coordinator.count("pod")).toBeGreaterThan(1);
    expect(coordinator.count("acquire")).toBe(1);
  });

  it("after yielding in a crash loop, requests only a free resource", async ({
    coordinator,
    agent,
    expect,
  }) => {
    reportApp(coordinator, crashing);
    const run = await start(coordinator, agent);
    coordinator.on["acquire"] = () => rejection("busy");
    await loseLease(coordinator, run, "forced");
    await waitForPoll(coordinator, expect);
    reportApp(coordinator, gated);
    await expect.poll(() => coordinator.count("acquire")).toBeGreaterThan(2);
    const requests = coordinator.calls.filter(({ verb }) => verb === "acquire").slice(1);
    expect(new Set(requests.map(({ body }) => body["waitMs"]))).toEqual(new Set([0]));
    coordinator.on["acquire"] = () => granted("43");
    await expect.poll(() => isStartGateOpen(coordinator)).toBe(true);
  });

  it("does not log a release whose outcome is unknown as successful", async ({
    coordinator,
    agent,
    expect,
  }) => {
    const run = await start(coordinator, agent);
    coordinator.on["release"] = () => rejection("store_unavailable");
    await run.post("/v1/holdings/orders/release");
    await expect.poll(() => run.log()).toContain("release outcome unknown");
    expect(run.log()).not.toContain("released the lease");
  });

  it("acquires nothing in a pod without the label", async ({ coordinator, agent, expect }) => {
    const run = await start(coordinator, agent, { FENCELINE_INJECT: "", FENCELINE_TASK: "import" });
    expect(isStartGateOpen(coordinator)).toBe(true);
    expect((await run.post("/v1/gate")).status).toBe(200);
    expect(coordinator.calls).toEqual([]);
  });

  it("fails a forwarded probe when the application is unhealthy or the lease is lost", async ({
    coordinator,
    agent,
    expect,
  }) => {
    let status = 200;
    await using app = createServer(({ url, headers }, response) =>
      response.writeHead(url === "/health" && headers.host === "shop" ? status : 404).end(),
    );
    await once(app.listen(0, "127.0.0.1"), "listening");
    const { port } = app.address() as AddressInfo;
    const http = { path: "/health", tls: false, headers: { host: "shop" } };
    const run = await start(coordinator, agent, {
      FENCELINE_LIVENESS_WEB: JSON.stringify({ port, http }),
      FENCELINE_LIVENESS_TLS: JSON.stringify({ port, http: { ...http, tls: true } }),
      FENCELINE_LIVENESS_TCP: JSON.stringify({ port }),
    });
    const probe = () =>
      Promise.all(["web", "tcp", "tls", "other"].map((name) => run.probe(`/livez/${name}`)));
    expect(await probe()).toEqual([200, 200, 503, 404]);
    status = 500;
    expect(await probe()).toEqual([503, 200, 503, 404]);
    status = 200;
    await replaceLease(coordinator, run);
    expect(await probe()).toEqual([503, 503, 503, 404]);
  });
});
