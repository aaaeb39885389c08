/** An effect that nobody knows about is looked up at the service itself. */
import { writeFile } from "node:fs/promises";
import path from "node:path";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { customProfiles } from "../../../src/api/gateway-profile.ts";
import { readProbe } from "../../../src/gateway/probe.ts";
import { effectRecord } from "../../../src/ledger/record.ts";
import { type FakeClock, makeFakeClock } from "../../support/clock.ts";
import { gatewayCaller } from "../../support/gateway/caller.ts";
import { startGateway, type TestGateway } from "../../support/gateway/serve.ts";
import { startUpstream, type Upstream } from "../../support/gateway/upstream.ts";
import { cli } from "../cli/in-process.ts";

const bank = {
  path: "/payments?request={key}",
  field: "data.0.status",
  succeeded: ["paid"],
  rejected: ["declined"],
};

describe("an answer", () => {
  const read = (given: object, status: number, text?: string) => {
    const { probe } = customProfiles.valueType.parse({ probe: { path: "/{key}", ...given } });
    if (probe === undefined) throw new Error("it was given");
    return readProbe(probe, { status, ...(text !== undefined && { body: { text } }) });
  };

  test.each([
    [200, '{"data":[{"status":"paid"}]}', "succeeded"],
    [200, '{"data":[{"status":"declined"}]}', "rejected"],
    [200, '{"data":[{"status":"pending"}]}', undefined],
    [200, '{"data":[]}', "absent"],
    [200, '{"data":{}}', undefined],
    [200, '{"payments":[]}', undefined],
    [200, "<html>", undefined],
    // Too long to be read.
    [200, undefined, undefined],
    [302, '{"data":[]}', undefined],
    [401, "{}", undefined],
    [404, "{}", "absent"],
    [500, '{"data":[]}', undefined],
  ])("%i %s: %s", (status, text, found) => expect(read(bank, status, text)).toBe(found));

  test("without a field: what is found was done; without words for success: all but what was refused", () => {
    expect(read({}, 200)).toBe("succeeded");
    expect(read({}, 404)).toBe("absent");
    expect(read({ field: "0.id" }, 200, '[{"id":7}]')).toBe("succeeded");
    expect(read({ field: "state", rejected: ["void"] }, 200, '{"state":"void"}')).toBe("rejected");
  });
});

let upstream: Upstream;
let clock: FakeClock;
/** What the gateway has waited for between its looks, in milliseconds. */
let pauses: () => number[];
const open: AsyncDisposable[] = [];
/** The payment is made, or not, and nobody hears of it; `found` answers who looks it up. */
const start = async (found: Upstream["answer"], probe: object = {}): Promise<TestGateway> => {
  const gateway = await startGateway({
    upstream: `${upstream.url}/api`,
    allowed: [upstream.url],
    clock,
    profiles: { bank: { probe: { ...bank, absent: "unknown", ...probe } } },
    spec: { profile: "bank" },
  });
  open.push(gateway);
  upstream.answer = (request, response, arrived) =>
    request.method === "GET" ? found(request, response, arrived) : void request.socket.destroy();
  return gateway;
};
beforeEach(async () => {
  clock = makeFakeClock();
  const { mock } = vi.spyOn(clock, "sleep");
  pauses = () => mock.calls.map(([ms]) => ms);
  upstream = await startUpstream();
  open.push(upstream);
});
afterEach(async () => {
  for (const one of open.splice(0).toReversed()) await one[Symbol.asyncDispose]();
});

const pay = (gateway: TestGateway) =>
  gateway.ask("POST", "/payments", {
    headers: { authorization: "Bearer sk_1", "content-type": "application/json", "if-none-match": "*" },
    body: "{}",
  });
const looks = () => upstream.arrived.filter(({ method }) => method === "GET");
const effectOf = async ({ ledger }: TestGateway) => {
  const [entry] = await ledger.list({ open: false });
  if (entry === undefined) throw new Error("nothing was sent");
  return effectRecord(entry);
};
const says =
  (status: number, text: string): Upstream["answer"] =>
  (_request, response) =>
    void response.writeHead(status).end(text);

/** Lets the gateway look once more, as soon as it waits for that. */
const another = async (): Promise<void> => {
  const next = looks().length;
  await vi.waitUntil(() => pauses().length > next);
  await clock.advance(pauses()[next] ?? 0);
  await vi.waitUntil(() => looks().length > next);
};

describe("the gateway looks it up, as its caller", () => {
  test("what is found was done: nothing is sent again, and who found it is on record", async () => {
    const gateway = await start(says(200, '{"data":[{"status":"paid"}]}'));
    expect(await pay(gateway)).toMatchObject({
      status: 502,
      code: "effect_unknown",
      body: expect.stringContaining("retry with the same key"),
    });
    await another();
    await expect.poll(() => effectOf(gateway)).toMatchObject({ state: "succeeded" });
    const { sends, decision } = await effectOf(gateway);
    const url = `/payments?request=${sends[0]?.key}`;
    expect(decision?.reason).toBe(`the gateway asked: GET ${url}: 200, succeeded`);
    expect(looks()).toMatchObject([{ url: `/api${url}`, headers: { authorization: "Bearer sk_1" } }]);
    expect(looks()[0]?.headers).not.toHaveProperty("content-type");
    expect(looks()[0]?.headers).not.toHaveProperty("if-none-match");
    expect(await pay(gateway)).toMatchObject({ status: 409, code: "effect_expired" });
    expect(upstream.arrived).toHaveLength(2);
  });

  test("that nothing is found proves nothing, unless the profile says so, and then after a minute", async () => {
    const gateway = await start(says(404, "{}"), { absent: "rejected" });
    await pay(gateway);
    await another();
    expect(await effectOf(gateway)).toMatchObject({ state: "unknown" });
    clock.suspend(60_000);
    await another();
    await expect.poll(() => effectOf(gateway)).toMatchObject({ state: "rejected" });

    const careful = await start(says(404, "{}"));
    await pay(careful);
    clock.suspend(60_000);
    await another();
    await another();
    expect(await effectOf(careful)).toMatchObject({ state: "unknown" });
  });

  test("it asks ten times, less and less often, however often callers come back", async () => {
    const gateway = await start(says(503, "later"));
    await pay(gateway);
    await pay(gateway);
    for (let at = 0; at < 10; at += 1) await another();
    expect(pauses()).toEqual([1, 2, 4, 8, 16, 32, 64, 128, 256, 512].map((seconds) => seconds * 1000));
    expect(await effectOf(gateway)).toMatchObject({ state: "unknown" });
    // Whoever comes back later begins it anew.
    await vi.waitUntil(async () => {
      await pay(gateway);
      return pauses().length > 10;
    });
    expect(pauses().at(-1)).toBe(1000);
  });

  test("a service that does not answer is given up after ten seconds", async () => {
    const gateway = await start(() => undefined);
    await pay(gateway);
    await another();
    await clock.advance(9_999);
    expect(pauses()).toHaveLength(1);
    await clock.advance(1);
    await another();
    expect(await effectOf(gateway)).toMatchObject({ state: "unknown" });
  });
});

describe("by hand", () => {
  const operator = async (gateway: TestGateway, bearer = "operator") => {
    const file = async (name: string, text: string) => {
      await writeFile(path.join(gateway.folder, name), text);
      return path.join(gateway.folder, name);
    };
    const flags = {
      server: `https://127.0.0.1:${gateway.port}`,
      "ca-file": await file("ca.crt", gateway.ca),
      "token-file": await file("token", bearer),
      "authorization-file": await file("authorization", "Bearer sk_2\n"),
    };
    const words = ["effects", "probe", "shop/orders", "POST:payments/4711"];
    return cli([...words, ...Object.entries(flags).flatMap(([name, value]) => [`--${name}`, value])]);
  };

  test("an operator has it looked up now, under his name", async () => {
    const gateway = await start(says(200, '{"data":[{"status":"declined"}]}'));
    expect(await operator(gateway)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("nothing was ever sent under it"),
    });
    await pay(gateway);
    expect(await operator(gateway, "worker")).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/may not/),
    });
    expect(looks()).toEqual([]);
    const { code, stdout } = await operator(gateway);
    expect(stdout).toMatch(
      /^shop\/orders POST:payments\/4711 is rejected: .* \(GET \/payments\?request=.*: 200, rejected\)\n$/,
    );
    expect(code).toBe(0);
    expect(looks()).toMatchObject([{ headers: { authorization: "Bearer sk_2" } }]);
    expect(await effectOf(gateway)).toMatchObject({
      decision: { reason: expect.stringMatching(/^olga: GET/) },
    });
  });

  test("never while a request may be on its way, and never where the profile names no way to ask", async () => {
    const gateway = await start(says(200, "{}"));
    upstream.answer = () => undefined;
    const leaving = new AbortController();
    const paying = gateway.ask("POST", "/payments", { signal: leaving.signal }).catch(() => undefined);
    await vi.waitUntil(() => upstream.arrived.length === 1);
    expect((await operator(gateway)).stdout).toContain("is sent: in flight");
    expect(looks()).toEqual([]);
    leaving.abort();
    await paying;

    gateway.state.spec = { ...gateway.state.spec, profile: "none" };
    expect(await operator(gateway)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("has no probe"),
    });
  });

  test("headers cannot lead to another host", async () => {
    const gateway = await start(says(404, ""));
    await pay(gateway);
    const caller = gatewayCaller(`https://127.0.0.1:${gateway.port}`, gateway.ca, {
      authorization: "Bearer operator",
      "content-type": "application/json",
    });
    const at = "/v1/namespaces/shop/resources/orders/effects/POST:payments/4711/probe";
    const asked = (headers: object) => caller.ask("POST", at, { body: JSON.stringify({ headers }) });
    expect(await asked({ Host: "elsewhere.example" })).toMatchObject({ status: 200 });
    expect(looks()).toMatchObject([{ headers: { host: new URL(upstream.url).host } }]);
    expect(await asked({ "a b": "c" })).toMatchObject({ status: 400 });
    await caller.close();
  });
});
