/** The gate container opens only while every lease is held, whatever state a previous agent has left. */
import { describe, expect, test } from "vitest";
import type { AgentProcess } from "../../support/agent/agent.ts";
import {
  type PodFixtures,
  podFixtures,
  loseLease,
  type StartAgent,
  startGateContainer,
} from "../../support/agent/fixtures.ts";
import { granted, rejection, type ScriptedCoordinator } from "../../support/cli/coordinator.ts";

const it = test.extend<PodFixtures>(podFixtures);

const startGateEnv = ({ directory }: ScriptedCoordinator) => ({ FENCELINE_START_GATE_DIR: directory });

const busy = () => rejection("busy", { retryAfterMs: 100 });

/** Runs a gate container while the resource is busy, then grants token 43. Returns the token with which it passed. */
const waitInGateContainer = async (
  coordinator: ScriptedCoordinator,
  run: AgentProcess,
): Promise<string | undefined> => {
  const gateContainer = startGateContainer(run);
  const requests = coordinator.count("acquire");
  await expect.poll(() => coordinator.count("acquire"), { timeout: 20_000 }).toBeGreaterThan(requests + 3);
  expect(gateContainer.child.exitCode).toBeNull();
  coordinator.on["acquire"] = () => granted("43");
  expect(await gateContainer.ended).toBe(0);
  return run.file("orders/token");
};

describe("the gate container", { timeout: 60_000 }, () => {
  it("starts during the wait, and exits when the pod is deleted", async ({ coordinator, agent }) => {
    coordinator.on["acquire"] = busy;
    const run = await agent(startGateEnv(coordinator));
    expect(await run.probe("/startupz", { "Fenceline-Gate": "true" })).toBe(200);
    const gateContainer = startGateContainer(run);
    await expect.poll(() => gateContainer.stdout()).toContain("waiting for the pod's leases");
    gateContainer.child.kill("SIGTERM");
    expect(await gateContainer.ended).toBe(143);
  });

  it.for(["waiting", "held"])(
    "waits in a new sandbox after the agent was stopped while %s",
    async (state, { coordinator, agent }) => {
      if (state === "waiting") coordinator.on["acquire"] = () => "never";
      const first = await agent(startGateEnv(coordinator));
      await first.in(state);
      await first.stop("SIGTERM");
      coordinator.on["acquire"] = busy;
      expect(await waitInGateContainer(coordinator, await agent(startGateEnv(coordinator)))).toBe("43");
    },
  );

  it("waits in a new sandbox after the application released the lease", async ({ coordinator, agent }) => {
    const first = await agent(startGateEnv(coordinator));
    await first.in("held");
    await first.post("/v1/holdings/orders/release");
    await first.stop("SIGKILL");
    coordinator.on["acquire"] = busy;
    expect(await waitInGateContainer(coordinator, await agent(startGateEnv(coordinator)))).toBe("43");
  });

  it("Block: waits instead of failing the pod if the lease was lost before it started", async ({
    coordinator,
    agent,
  }) => {
    const run = await agent(startGateEnv(coordinator));
    await run.in("held");
    coordinator.on["acquire"] = busy;
    await loseLease(coordinator, run);
    expect(await waitInGateContainer(coordinator, run)).toBe("43");
  });

  describe("after only the first of two resources was granted", () => {
    const runTwice = async (
      coordinator: ScriptedCoordinator,
      agent: StartAgent,
      wait: string,
    ): Promise<AgentProcess> => {
      const env = { ...startGateEnv(coordinator), FENCELINE_WAIT: wait, FENCELINE_RESOURCES: "orders,stock" };
      coordinator.on["acquire"] = () => (coordinator.count("acquire") === 1 ? granted("42") : busy());
      const first = await agent(env);
      await first.in("released");
      await first.stop("SIGKILL");
      coordinator.on["acquire"] = () => granted("43");
      return agent(env);
    };

    it("Fail: opens only once a restarted agent holds both", async ({ coordinator, agent }) => {
      const run = await runTwice(coordinator, agent, "Fail");
      expect(await startGateContainer(run).ended).toBe(0);
      expect([await run.file("orders/token"), await run.file("stock/token")]).toEqual(["43", "43"]);
    });

    it("Skip: the run stays skipped under a restarted agent", async ({ coordinator, agent }) => {
      const run = await runTwice(coordinator, agent, "Skip");
      expect(await startGateContainer(run).ended).toBe(0);
      expect(await run.probe("/livez")).toBe(200);
      expect(coordinator.count("acquire")).toBe(2);
    });
  });
});

it("stops the application if the previous agent released the lease on SIGTERM", {
  timeout: 60_000,
}, async ({ coordinator, agent }) => {
  const first = await agent(startGateEnv(coordinator));
  await first.in("held");
  await first.stop("SIGTERM");
  const second = await agent(startGateEnv(coordinator));
  expect(await second.probe("/livez")).toBe(503);
  expect(await second.in("lost")).toMatchObject({ reason: "released" });
});
