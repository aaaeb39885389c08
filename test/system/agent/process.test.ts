import { readdir, readFile, rename, writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { type PodFixtures, podFixtures, useShortLeases } from "../../support/agent/fixtures.ts";
import {
  granted,
  ok,
  rejection,
  type ScriptedCoordinator,
  shortLease,
  startCoordinator,
} from "../../support/cli/coordinator.ts";

const it = test.extend<PodFixtures>(podFixtures);

const timeout = 30_000;

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

/** Waits until a short lease has expired. */
const pastTheDeadline = () => sleep(2600);

/** Sends a request on a new connection, without waiting; resolves with the first bytes that come back. */
const sent = async (port: number, path: string): Promise<{ first: Promise<string> }> => {
  const socket = connect(port, "127.0.0.1");
  await new Promise((resolve) => socket.once("connect", resolve));
  socket.write(`GET ${path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n`);
  const first = new Promise<string>((resolve) => {
    socket.once("data", (chunk: Buffer) => {
      resolve(chunk.toString());
      socket.destroy();
    });
  });
  return { first };
};

const attempts = (coordinator: ScriptedCoordinator): unknown[] => [
  ...new Set(coordinator.calls.filter(({ verb }) => verb === "acquire").map(({ body }) => body["attempt"])),
];

describe("the agent process", { timeout }, () => {
  it("acquires, exposes token and state in files and over HTTP, renews, and releases on SIGTERM", async ({
    coordinator,
    podDirectory,
    agent,
  }) => {
    coordinator.on["acquire"] = () => granted("42", { openEffects: 2 });
    const run = await agent({ FENCELINE_LABEL: "import-7" });
    expect(await run.in("held")).toMatchObject({
      resource: "shop/orders",
      token: "42",
      guarantee: "Advisory",
    });
    await expect.poll(() => run.file("orders/state")).toBe("held");
    expect(await run.file("orders/token")).toBe("42");
    expect(JSON.parse((await run.file("orders/holding.json")) ?? "")).toMatchObject({
      state: "held",
      token: "42",
      openEffects: 2,
    });
    expect(run.log()).toMatch(/"openEffects":2.*"granted"/);
    await expect.poll(() => run.probe("/startupz")).toBe(200);
    expect(await run.probe("/livez")).toBe(200);
    // Poll, because a slow renewal briefly makes the state `uncertain`.
    await expect
      .poll(() => run.metrics())
      .toEqual({
        ...Object.fromEntries(
          ["waiting", "held", "uncertain", "lost", "released"].map((state) => [
            `agent_state{state="${state}"}`,
            state === "held" ? 1 : 0,
          ]),
        ),
        work_after_loss_seconds: 0,
      });
    await expect.poll(async () => (await run.get("/v1/holdings/orders/check")).status).toBe(204);
    expect(coordinator.calls[0]).toMatchObject({
      verb: "acquire",
      bearer: "a-bearer",
      body: { label: "import-7" },
    });
    await expect.poll(() => coordinator.count("renew"), { timeout: 10_000 }).toBeGreaterThan(2);
    expect(await run.stop("SIGTERM")).toBe(0);
    expect(coordinator.calls.at(-1)).toMatchObject({ verb: "release", body: { token: "42" } });
    expect(await run.file("orders/state")).toBe("released");
    expect(await run.file("orders/token")).toBeUndefined();
    // No temporary files remain.
    expect((await readdir(join(podDirectory, "app/orders"))).toSorted()).toEqual(["holding.json", "state"]);
  });

  it("exposes token 2^63-1 without losing precision", async ({ coordinator, agent }) => {
    coordinator.on["acquire"] = () => granted("9223372036854775807");
    const run = await agent();
    expect(await run.in("held")).toMatchObject({ token: "9223372036854775807" });
    await expect.poll(() => run.file("orders/token")).toBe("9223372036854775807");
  });

  it("reports startup errors in one line", async ({ coordinator, agent }) => {
    await expect(agent({ FENCELINE_WAIT: "Sometimes" })).rejects.toThrow(
      /ended: fenceline agent: FENCELINE_WAIT=Sometimes: give Block, Fail, Start, Skip\n/,
    );
    const first = await agent();
    await expect(
      agent(
        { FENCELINE_LOCAL_PORT: `${first.localPort}` },
        { directory: join(coordinator.directory, "other") },
      ),
    ).rejects.toThrow(/ended: .*cannot listen on 127\.0\.0\.1:\d+/s);
  });

  it("uses a credential and a CA that were replaced while it runs", async ({ coordinator, agent }) => {
    const run = await agent();
    await run.in("held");
    await writeFile(join(coordinator.directory, "new"), "another-bearer");
    await rename(join(coordinator.directory, "new"), coordinator.tokenFile);
    await expect.poll(() => coordinator.calls.at(-1)?.bearer, { timeout: 10_000 }).toBe("another-bearer");
    // Renewals fail with the wrong CA until the file is restored.
    const ca = await readFile(coordinator.caFile, "utf8");
    const other = await startCoordinator();
    await writeFile(coordinator.caFile, await readFile(other.caFile, "utf8"));
    await other[Symbol.asyncDispose]();
    await run.in("uncertain");
    await writeFile(coordinator.caFile, ca);
    expect(await run.in("held")).toMatchObject({ token: "42" });
  });
});

describe("lease loss", { timeout }, () => {
  it("hanging renewals lead to uncertain, then lost, removing the token and failing liveness", async ({
    coordinator,
    agent,
  }) => {
    useShortLeases(coordinator);
    coordinator.on["renew"] = () => "never";
    const run = await agent();
    await run.in("held");
    expect(await run.in("uncertain")).toMatchObject({ token: "42" });
    expect(await run.probe("/livez")).toBe(200);
    expect(await run.file("orders/token")).toBe("42");
    expect((await run.get("/v1/holdings/orders/check")).body).toMatchObject({
      code: "not_held",
      status: 409,
      state: "uncertain",
    });
    expect(await run.in("lost")).toMatchObject({ token: null, reason: "deadline", safeForMs: 0 });
    expect(await run.probe("/livez")).toBe(503);
    expect(await run.metrics()).toMatchObject({
      'agent_state{state="lost"}': 1,
      'agent_state{state="held"}': 0,
    });
    expect((await run.metrics())["work_after_loss_seconds"]).toBeGreaterThan(0);
    await expect.poll(() => run.file("orders/state")).toBe("lost");
    expect(await run.file("orders/token")).toBeUndefined();
    const check = await run.get("/v1/holdings/orders/check");
    expect(check).toMatchObject({ status: 409, type: "application/problem+json" });
    expect(check.body).toMatchObject({
      type: "urn:fenceline:problem:lost",
      code: "lost",
      reason: "deadline",
    });
    // The loss is final: the agent does not reacquire.
    const { length } = coordinator.calls;
    coordinator.on["renew"] = () => ok(shortLease);
    await sleep(700);
    expect(coordinator.calls.filter(({ verb }) => verb !== "renew")).toHaveLength(1);
    expect(coordinator.calls.length).toBeLessThanOrEqual(length + 1);
    expect((await run.get("/v1/holdings/orders")).body["state"]).toBe("lost");
    // The Lease may still name this holder, so the agent releases it on shutdown.
    expect(await run.stop("SIGTERM")).toBe(0);
    expect(coordinator.calls.at(-1)).toMatchObject({ verb: "release", body: { token: "42" } });
  });

  it.for(["superseded", "forced", "deleted"] as const)(
    "accepts a loss reported by the coordinator: %s",
    async (reason, { coordinator, agent }) => {
      const run = await agent();
      await run.in("held");
      coordinator.on["renew"] = () => rejection("lost", { reason });
      expect(await run.in("lost")).toMatchObject({ reason });
      expect(await run.probe("/livez")).toBe(503);
      expect(await run.stop("SIGTERM")).toBe(0);
      expect(coordinator.count("release")).toBe(0);
    },
  );

  it("reports the loss in its first response after being paused past the deadline", async ({
    coordinator,
    agent,
  }) => {
    useShortLeases(coordinator);
    const run = await agent();
    await run.in("held");
    await expect.poll(() => run.probe("/startupz")).toBe(200);
    const stream = await sent(run.localPort, "/v1/holdings/orders/events");
    expect(await stream.first).toContain("200 OK");
    run.child.kill("SIGSTOP");
    const asked = await Promise.all(
      ["/v1/holdings/orders", "/v1/holdings/orders/check", "/v1/holdings"].map((path) =>
        sent(run.localPort, path),
      ),
    );
    const live = await sent(run.probePort, "/livez");
    await pastTheDeadline();
    run.child.kill("SIGCONT");
    const [holding, check, all] = await Promise.all(asked.map(({ first }) => first));
    expect(holding).toContain('"state":"lost"');
    expect(check).toMatch(/^HTTP\/1\.1 409 /);
    expect(all).toContain('"state":"lost"');
    expect(await live.first).toMatch(/^HTTP\/1\.1 503 /);
    await expect.poll(() => run.file("orders/token")).toBeUndefined();
  });

  it("reports the loss in its first response after its event loop was blocked", async ({
    coordinator,
    agent,
  }) => {
    useShortLeases(coordinator);
    const blocker = join(coordinator.directory, "blocker.mjs");
    await writeFile(
      blocker,
      `process.on("SIGUSR2", () => { const end = Date.now() + 2700; while (Date.now() < end); });`,
    );
    const run = await agent({}, { nodeArgs: ["--import", blocker] });
    await run.in("held");
    await expect.poll(() => run.probe("/startupz")).toBe(200);
    run.child.kill("SIGUSR2");
    await sleep(300);
    const check = await sent(run.localPort, "/v1/holdings/orders/check");
    const holding = await sent(run.localPort, "/v1/holdings/orders");
    expect(await check.first).toMatch(/^HTTP\/1\.1 409 /);
    expect(await holding.first).toContain('"reason":"deadline"');
  });

  it("keeps the lease and token across a short pause", async ({ agent }) => {
    const run = await agent();
    await run.in("held");
    run.child.kill("SIGSTOP");
    await sleep(900);
    run.child.kill("SIGCONT");
    expect(await run.in("held")).toMatchObject({ token: "42" });
    expect(await run.probe("/livez")).toBe(200);
    expect(run.log()).not.toContain("lost");
  });

  it("starts a new attempt on a container restart but not on a first start", async ({
    coordinator,
    agent,
  }) => {
    const run = await agent();
    await run.in("held");
    expect(await run.probe("/started/app")).toBe(200);
    coordinator.on["renew"] = () => rejection("lost", { reason: "superseded" });
    await run.in("lost");
    coordinator.on["acquire"] = () => granted("43");
    coordinator.on["renew"] = () => ok({ leaseDurationMs: 9000, renewAfterMs: 300 });
    expect(await run.probe("/started/other")).toBe(200);
    expect(await run.probe("/livez")).toBe(503);
    expect(await run.probe("/started/app")).toBe(200);
    expect(await run.in("held")).toMatchObject({ token: "43" });
    expect(await run.probe("/livez")).toBe(200);
    await expect.poll(() => run.file("orders/token")).toBe("43");
    expect(attempts(coordinator)).toHaveLength(2);
  });

  it("evicts the oldest container names to bound memory", async ({ coordinator, agent }) => {
    const run = await agent();
    await run.in("held");
    await run.probe("/started/app");
    for (let other = 0; other < 256; other += 1) await run.probe(`/started/other-${other}`);
    coordinator.on["renew"] = () => rejection("lost", { reason: "superseded" });
    await run.in("lost");
    await run.probe("/started/app");
    expect(await run.probe("/livez")).toBe(503);
    coordinator.on["acquire"] = () => granted("43");
    coordinator.on["renew"] = () => ok({ leaseDurationMs: 9000, renewAfterMs: 300 });
    await run.probe("/started/app");
    expect(await run.in("held")).toMatchObject({ token: "43" });
  });
});

describe("an agent restart while the application runs", { timeout }, () => {
  it("renews the same attempt and token if the deadline has not passed", async ({ coordinator, agent }) => {
    const first = await agent();
    await first.in("held");
    await expect.poll(() => first.probe("/startupz")).toBe(200);
    await first.stop("SIGKILL");
    expect(await first.file("orders/token")).toBe("42");
    const before = coordinator.count("acquire");
    const renewals = coordinator.count("renew");
    const second = await agent();
    expect(await second.in("held")).toMatchObject({ token: "42" });
    expect(coordinator.count("acquire")).toBe(before);
    expect(coordinator.count("renew")).toBeGreaterThan(renewals);
    expect(attempts(coordinator)).toHaveLength(1);
    await expect.poll(() => second.probe("/startupz")).toBe(200);
  });

  it("reports a loss after the deadline and does not reacquire, even after another crash", async ({
    coordinator,
    agent,
  }) => {
    useShortLeases(coordinator);
    const first = await agent();
    await first.in("held");
    await expect.poll(() => first.probe("/startupz")).toBe(200);
    await first.stop("SIGKILL");
    await pastTheDeadline();
    coordinator.on["acquire"] = () => granted("43");
    for (let round = 0; round < 2; round += 1) {
      const run = await agent();
      const { body } = await run.get("/v1/holdings/orders");
      expect(body).toMatchObject({ state: "lost", reason: "deadline", token: null });
      expect(await run.file("orders/state")).toBe("lost");
      expect(await run.file("orders/token")).toBeUndefined();
      expect(await run.probe("/livez")).toBe(503);
      expect(coordinator.count("acquire")).toBe(1);
      await run.stop("SIGKILL");
    }
    const last = await agent();
    await last.probe("/started/app");
    await last.probe("/started/app");
    expect(await last.in("held")).toMatchObject({ token: "43" });
    expect(coordinator.calls.find(({ verb }) => verb === "release")).toMatchObject({ body: { token: "42" } });
  });

  it("reports a loss after a node reboot regardless of the clocks", async ({
    coordinator,
    podDirectory,
    agent,
  }) => {
    const first = await agent();
    await first.in("held");
    await expect.poll(() => first.probe("/startupz")).toBe(200);
    await first.stop("SIGKILL");
    const file = join(podDirectory, "state/orders.json");
    const memory = JSON.parse(await readFile(file, "utf8")) as { deadline: { boot: string } };
    memory.deadline.boot = "3b1f9a52-0000-4000-8000-000000000000";
    await writeFile(file, JSON.stringify(memory));
    const second = await agent();
    expect((await second.get("/v1/holdings/orders")).body).toMatchObject({ state: "lost" });
    expect(coordinator.count("acquire")).toBe(1);
  });

  it("reuses the attempt ID if killed before the grant", async ({ coordinator, agent }) => {
    coordinator.on["acquire"] = () => "never";
    const first = await agent();
    await expect.poll(() => coordinator.count("acquire")).toBe(1);
    await first.stop("SIGKILL");
    coordinator.on["acquire"] = () => granted("42");
    const second = await agent();
    await second.in("held");
    expect(coordinator.count("acquire")).toBe(2);
    expect(attempts(coordinator)).toHaveLength(1);
  });

  it("leaves no partial token file or leaked lease when killed at any time", async ({
    coordinator,
    agent,
  }) => {
    for (let round = 0; round < 5; round += 1) {
      const run = await agent();
      await sleep(round * 40);
      await run.stop("SIGKILL");
      expect([undefined, "42"]).toContain(await run.file("orders/token"));
      expect([undefined, "waiting", "uncertain", "held"]).toContain(await run.file("orders/state"));
    }
    const last = await agent();
    await last.in("held");
    await last.stop("SIGTERM");
    expect(attempts(coordinator)).toHaveLength(1);
    expect(coordinator.count("release")).toBe(1);
    // Allows for six sequential agent starts.
  }, 90_000);
});

it("idle connections to the probe port do not block the kubelet", { timeout }, async ({ agent }) => {
  const run = await agent();
  await run.in("held");
  const idle = Array.from({ length: 200 }, () => connect(run.probePort, "127.0.0.1").on("error", () => {}));
  await Promise.all(idle.map((socket) => new Promise((resolve) => socket.once("connect", resolve))));
  expect(await run.probe("/livez")).toBe(200);
  await expect.poll(() => idle.filter((socket) => socket.closed).length).toBeGreaterThan(100);
  for (const socket of idle) socket.destroy();
});
