/** The loopback base URL of the agent and of `exec`, and `gatewayFetch`, in front of a real coordinator and gateway. */
import { once } from "node:events";
import { readFile, writeFile } from "node:fs/promises";
import { get, type IncomingMessage, type RequestOptions } from "node:http";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { acquire, connect, gatewayFetch } from "../../../src/client/index.ts";
import { startTcpProxy } from "../../harness/fault-proxy/tcp.ts";
import { type AgentProcess, killAgents, startAgent } from "../../support/agent/agent.ts";
import { startResourceGateway } from "../../support/gateway/resource.ts";
import { startUpstream, type Upstream } from "../../support/gateway/upstream.ts";
import { killAllRuns, fenceline } from "../../support/cli/process.ts";
import { cli } from "../../support/cli/in-process.ts";

let upstream: Upstream;
let gateway: Awaited<ReturnType<typeof startResourceGateway>>;

beforeEach(async () => {
  upstream = await startUpstream();
  gateway = await startResourceGateway({ upstream: upstream.url });
});
afterEach(async () => {
  killAgents();
  killAllRuns();
  await gateway[Symbol.asyncDispose]();
  await upstream[Symbol.asyncDispose]();
});

/** Returns `sent`, `replayed` or the error code. */
const pay = async (url: string, key: string, send = fetch, init: RequestInit = {}): Promise<unknown> => {
  const response = await send(`${url}/charges`, {
    method: "POST",
    headers: { "idempotency-key": key },
    body: "5",
    ...init,
  });
  const body = await response.json();
  return response.ok ? response.headers.get("fenceline-effect") : Object(body).error.code;
};

const tokensSeen = () => upstream.arrived.map(({ headers }) => headers["fencing-token"]);

describe("agent", { timeout: 60_000 }, () => {
  const firstPort = 12_000 + (process.pid % 400) * 10;
  const start = async (env = {}) =>
    startAgent({
      ...gateway.found,
      directory: join(gateway.directory, "pod"),
      resources: "orders,reports",
      env: {
        FENCELINE_GATEWAY_SERVER: gateway.found.server,
        FENCELINE_GATEWAY_RESOURCES: "orders",
        FENCELINE_GATEWAY_PORT: String(firstPort),
        ...env,
      },
    });
  const urlOf = async (agent: AgentProcess) => {
    await agent.in("held");
    await agent.in("held", "reports");
    return (await agent.file("orders/gateway-url")) ?? "no URL";
  };

  test("keeps a grant's URL across a restart, and never gives it a newer token", async () => {
    let agent = await start();
    const restart = async () => {
      agent.child.kill("SIGKILL");
      await agent.ended;
      agent = await start();
    };
    const first = await urlOf(agent);
    expect(await agent.file("reports/gateway-url")).toBeUndefined();
    expect(await pay(first, "a")).toBe("sent");
    await restart();
    expect([await urlOf(agent), await pay(first, "b")]).toEqual([first, "sent"]);

    await agent.probe("/started/app");
    await agent.post("/v1/holdings/orders/release");
    expect([await agent.file("orders/gateway-url"), await pay(first, "c")]).toEqual([undefined, "lost"]);
    await agent.probe("/started/app");
    const second = await urlOf(agent);
    expect([await pay(first, "c"), await pay(second, "c")]).toEqual(["lost", "sent"]);

    await restart();
    expect(await urlOf(agent)).toBe(second);
    await expect(pay(first, "d")).rejects.toThrow("fetch failed");
    expect(tokensSeen()).toEqual(["1", "1", "2"]);
  });

  test("keeps the first port until the application has started", async () => {
    const client = connect(gateway.found);
    onTestFinished(() => client.close());
    const rival = await acquire(client, "shop/reports");
    const agent = await start({ FENCELINE_WAIT: "Fail" });
    const url = `http://127.0.0.1:${firstPort}`;
    await agent.in("released");
    expect(await pay(url, "a")).toBe("not_held");
    await rival.release();
    await expect.poll(async () => (await agent.post("/v1/gate")).status).toBe(200);
    expect([await urlOf(agent), await pay(url, "a"), tokensSeen()]).toEqual([url, "sent", ["2"]]);
  });

  test("exits with the cause when its first port is taken", async () => {
    await expect(start({ FENCELINE_GATEWAY_PORT: new URL(upstream.url).port })).rejects.toThrow(
      /gateway base URL: .*EADDRINUSE/,
    );
  });
});

describe("exec --gateway", { timeout: 60_000 }, () => {
  const start = async (...flags: string[]) => {
    const command = ["sh", "-c", 'echo "$FENCELINE_GATEWAY_URL"; exec sleep 60'];
    const run = fenceline(
      ["exec", "--resource", "shop/orders", "--gateway", ...flags, "--", ...command],
      gateway.env,
    );
    await expect.poll(run.stdout, { timeout: 30_000 }).toContain("\n");
    return { url: run.stdout().trim(), stop: () => (run.child.kill(), run.ended) };
  };

  test("gives each grant its own URL and closes it with the command", async () => {
    const first = await start();
    expect(await pay(first.url, "a")).toBe("sent");
    expect(await first.stop()).toBe(143);
    const { server, caFile, tokenFile } = gateway.found;
    const second = await start(server, "--server", server, "--ca-file", caFile, "--token-file", tokenFile);
    // The port follows the token, so the two differ by design and not by chance.
    expect(Math.abs(Number(new URL(second.url).port) - Number(new URL(first.url).port) - 1) % 8191).toBe(0);
    await expect(pay(first.url, "b")).rejects.toThrow("fetch failed");
    expect([await pay(second.url, "a"), await pay(second.url, "b")]).toEqual(["replayed", "sent"]);
    expect(tokensSeen()).toEqual(["1", "2"]);
    await second.stop();
  });

  test("rejects bad requests without sending them, and forwards a chunked body", async () => {
    const { url, stop } = await start();
    const codeOf = async (options: RequestOptions) => {
      const [response] = (await once(get(url, options), "response")) as [IncomingMessage];
      return Object(await json(response)).code;
    };
    expect(await codeOf({ headers: { origin: upstream.url } })).toBe("forbidden");
    expect(await codeOf({ headers: { host: "shop.test" } })).toBe("forbidden");
    expect(await codeOf({ headers: { "fencing-token": "7" } })).toBe("invalid_request");
    expect(await codeOf({ path: upstream.url })).toBe("invalid_request");
    expect(await codeOf({ path: "/../effects" })).toBe("invalid_request");
    expect(await pay(url, "a", fetch, { body: Buffer.alloc(4_000_000) })).toBe("payload_too_large");
    expect(upstream.arrived).toEqual([]);
    const body = new Blob(["in chunks"]).stream();
    expect(await pay(url, "a", fetch, { method: "DELETE", body, duplex: "half" })).toBe("sent");
    expect(upstream.arrived).toMatchObject([{ method: "DELETE", body: "in chunks" }]);
    await stop();
  });

  test.for([[], ["http://127.0.0.1"]])("needs the gateway's https address with --server: %s", async (url) => {
    const { server, tokenFile } = gateway.found;
    const flags = ["--server", server, "--token-file", tokenFile, "--gateway", ...url];
    const { stderr } = await cli(["exec", "--resource", "shop/orders", ...flags, "--", "true"]);
    expect(stderr).toMatch(/^fenceline: --gateway .*https:\/\/.*\n$/);
  });
});

describe("gatewayFetch", () => {
  const provider = "https://provider.test";
  const hold = () => {
    const client = connect(gateway.found);
    onTestFinished(() => client.close());
    return acquire(client, "shop/orders");
  };

  test("stays bound to its holding after the same process acquires again", async () => {
    const first = await hold();
    const old = gatewayFetch(first, gateway.found);
    expect(await pay(provider, "a", old)).toBe("sent");
    await first.release();
    await using second = await hold();
    expect(await pay(provider, "b", old)).toBe("lost");
    // Octokit would retry a 409.
    expect(await old(provider, { headers: { "user-agent": "octokit.js/5" } })).toMatchObject({ status: 422 });
    expect(await pay(provider, "b", gatewayFetch(second, gateway.found))).toBe("sent");
    expect(tokensSeen()).toEqual(["1", "2"]);
  });

  test("reads a rotated bearer token", async () => {
    await using holding = await hold();
    const tokenFile = join(gateway.directory, "rotating");
    await writeFile(tokenFile, "expired");
    const send = gatewayFetch(holding, { ...gateway.found, tokenFile });
    expect(await pay(provider, "a", send)).toBe("unauthenticated");
    await writeFile(tokenFile, await readFile(gateway.found.tokenFile));
    expect(await pay(provider, "a", send)).toBe("sent");
  });

  test("distinguishes a request that was not sent from a lost response", async () => {
    await using holding = await hold();
    await using proxy = await startTcpProxy({
      target: { host: "127.0.0.1", port: Number(new URL(gateway.found.server).port) },
    });
    const send = gatewayFetch(holding, { ...gateway.found, server: `https://127.0.0.1:${proxy.port}` });
    upstream.answer = (_request, response) => {
      proxy.cut();
      response.end("{}");
    };
    expect(await pay(provider, "a", send)).toBe("outcome_unknown");
    await expect.poll(() => pay(provider, "a", send)).toBe("replayed");
    const { server, tokenFile } = gateway.found;
    expect(await pay(provider, "b", gatewayFetch(holding, { server, tokenFile }))).toBe(
      "upstream_unavailable",
    );
    expect(upstream.arrived).toHaveLength(1);
  });

  test("follows redirects and aborts like fetch", async () => {
    await using holding = await hold();
    const send = gatewayFetch(holding, gateway.found);
    const caller = new AbortController();
    upstream.answer = ({ url }, response) => {
      if (url === "/slow") caller.abort(new Error("gave up"));
      else if (url === "/done") response.writeHead(204).end();
      else response.writeHead(303, { location: `${upstream.url}${url === "/loop" ? url : "/done"}` }).end();
    };
    const post = { method: "POST", headers: { "idempotency-key": "a" }, body: "5" };
    expect(await send(`${provider}/charges`, post)).toMatchObject({
      status: 204,
      statusText: "No Content",
      url: `${provider}/done`,
      redirected: true,
    });
    expect(upstream.arrived).toMatchObject([{ method: "POST" }, { method: "GET", body: "" }]);
    expect(await send(provider, { redirect: "manual" })).toMatchObject({ status: 303 });
    await expect(send(provider, { redirect: "error" })).rejects.toThrow("cannot follow");
    await expect(send(`${provider}/loop`)).rejects.toThrow("cannot follow");
    await expect(send(`${provider}/slow`, { signal: caller.signal })).rejects.toThrow("gave up");
  });

  test("rejects invalid arguments", () => {
    const resource = "shop/orders";
    expect(() => gatewayFetch({ resource: "orders", token: 1n }, gateway.found)).toThrow("namespace/name");
    expect(() => gatewayFetch({ resource, token: "" }, gateway.found)).toThrow("expected a holding");
    expect(() => gatewayFetch({ resource, token: 1n }, { ...gateway.found, server: upstream.url })).toThrow(
      "https://",
    );
  });
});
