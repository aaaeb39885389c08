/** The agent of a lease with an outage tolerance, while the coordinator fails. */
import { describe, test, vi } from "vitest";
import { systemMoments } from "../../../src/runtime/saved-deadline.ts";
import type { AgentProcess } from "../../support/agent/agent.ts";
import { type PodFixtures, podFixtures, startGateContainer } from "../../support/agent/fixtures.ts";
import {
  granted,
  ok,
  rejection,
  type ScriptedCoordinator,
  shortLease,
} from "../../support/cli/coordinator.ts";

const it = test.extend<PodFixtures>(podFixtures);

const here = "/v1/holdings/orders";
const polling = { timeout: 40_000, interval: 50 };

const grantTolerance = (coordinator: ScriptedCoordinator, outageToleranceMs = 600_000): void => {
  const timing = { ...shortLease, outageToleranceMs };
  coordinator.on["acquire"] = () => granted("42", { ...timing, guarantee: "Fenced" });
  coordinator.on["renew"] = () => ok(timing);
};

const readHolding = async (run: AgentProcess) => JSON.parse((await run.file("orders/holding.json")) ?? "");

/** Stops answering renewals, and waits until the deadline has passed. */
const passDeadline = async (coordinator: ScriptedCoordinator, run: AgentProcess): Promise<void> => {
  await run.in("held");
  coordinator.on["renew"] = () => "never";
  await vi.waitUntil(async () => (await run.get(here)).body["safeForMs"] === 0, polling);
  // The API rounds down, so it reports 0 just before the deadline, at which the agent rewrites the file.
  await vi.waitUntil(async () => (await readHolding(run)).safeForMs === 0, polling);
};

describe.concurrent("past the deadline", { timeout: 60_000 }, () => {
  it("keeps the application running across its own restart, and keeps the token", async ({
    coordinator,
    agent,
    expect,
  }) => {
    grantTolerance(coordinator);
    const env = { FENCELINE_START_GATE_DIR: coordinator.directory };
    const first = await agent(env);
    await passDeadline(coordinator, first);
    const before = await readHolding(first);
    expect(before).toMatchObject({ state: "uncertain", token: "42", safeForMs: 0 });
    expect(before.toleratedForMs).toBeGreaterThan(0);
    expect(await first.probe("/livez")).toBe(200);
    await first.stop("SIGKILL");

    const second = await agent(env);
    expect(await startGateContainer(second).ended).toBe(0);
    expect(await second.probe("/livez")).toBe(200);
    expect(await second.file("orders/token")).toBe("42");
    expect((await second.get(`${here}/check`)).body).toMatchObject({ code: "not_held", state: "uncertain" });

    grantTolerance(coordinator);
    expect(await second.in("held")).toMatchObject({ token: "42" });
    expect(coordinator.count("acquire")).toBe(1);
  });

  it("saves the original deadline, so a restart cannot extend the tolerance", async ({
    coordinator,
    agent,
    expect,
  }) => {
    grantTolerance(coordinator);
    const first = await agent();
    await passDeadline(coordinator, first);
    const passedBy = systemMoments().in(0).uptime ?? 0;
    // A new cause makes the agent save its state again.
    await vi.waitUntil(() => (systemMoments().in(0).uptime ?? 0) > passedBy + 1500, polling);
    coordinator.on["renew"] = () => rejection("store_unavailable");
    await vi.waitUntil(
      async () => (await readHolding(first)).trouble?.includes("store_unavailable"),
      polling,
    );
    await first.stop("SIGKILL");
    const { safeUntilUptimeMs } = await (await agent()).in("uncertain");
    expect(safeUntilUptimeMs).toBeLessThan(passedBy + 500);
  });

  it("stays lost after a restart once the tolerance has ended", async ({ coordinator, agent, expect }) => {
    grantTolerance(coordinator);
    const first = await agent();
    await passDeadline(coordinator, first);
    expect(await first.probe("/livez")).toBe(200);
    coordinator.on["renew"] = () => rejection("invalid_request");
    await first.in("lost");
    await first.stop("SIGKILL");
    grantTolerance(coordinator);
    const second = await agent();
    expect((await second.get(here)).body).toMatchObject({ state: "lost", token: null });
    expect(await second.probe("/livez")).toBe(503);
  });

  it("retries a task's checkpoint through denials, and exits 0 during the outage", async ({
    coordinator,
    agent,
    expect,
  }) => {
    grantTolerance(coordinator);
    const run = await agent({ FENCELINE_TASK: "import", FENCELINE_TASK_ATTEMPT: "import-1" });
    await run.probe("/startupz");
    await passDeadline(coordinator, run);
    coordinator.on["checkpoint"] = () =>
      coordinator.count("checkpoint") < 3 ? rejection("unauthenticated") : ok({ sequence: 1 });
    expect(await run.post(`${here}/checkpoint`, { sequence: 1, value: "a" })).toMatchObject({ status: 200 });
    coordinator.on["release"] = () => "never";
    expect(await run.stop("SIGTERM")).toBe(0);
  });

  it("adds the tolerance to the error of an S3 request", async ({ coordinator, agent, expect }) => {
    grantTolerance(coordinator);
    const run = await agent();
    await passDeadline(coordinator, run);
    coordinator.on["publish"] = () => rejection("store_unavailable");
    const { body } = await run.post(`${here}/publish`, {});
    expect(body).toMatchObject({ code: "store_unavailable", toleratedForMs: expect.any(Number) });
  });
});
