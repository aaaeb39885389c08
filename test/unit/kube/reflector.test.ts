import { afterEach, describe, expect, it } from "vitest";
import { makeFakeClock, makeFakeRandom, settle } from "../../support/clock.ts";
import { failure, hang, makeListWatchServer, reset } from "../../support/kube/list-watch.ts";
import type { LeaseObject } from "../../../src/api/kubernetes/lease.ts";
import type { Logger } from "../../../src/runtime/logger.ts";
import type { Change } from "../../../src/kube/cache.ts";
import { leaseKind } from "../../../src/kube/kinds.ts";
import { makeReflector } from "../../../src/kube/reflector.ts";

const lease = (holderIdentity: string) => ({ spec: { holderIdentity } });
const gone = JSON.stringify({ type: "ERROR", object: { kind: "Status", code: 410, reason: "Expired" } });
const running: AbortController[] = [];
afterEach(() => {
  for (const stop of running.splice(0)) stop.abort();
});

const setup = async (
  options: { onChange?: (change: Change<LeaseObject>) => void | Promise<void>; objects?: string[] } = {},
) => {
  const clock = makeFakeClock();
  const server = makeListWatchServer(clock);
  for (const name of options.objects ?? ["a"]) server.put(name, lease("x"));
  const changes: string[] = [];
  const states: string[] = [];
  const logged: string[] = [];
  const write = (_fields: object, message: string) => void logged.push(message);
  const log: Logger = { debug: write, info: write, warn: write, error: write };
  const reflector = makeReflector({
    transport: server.transport,
    kind: leaseKind,
    namespace: "shop",
    clock,
    random: makeFakeRandom(),
    log,
    onChange: (change) => {
      changes.push(`${change.type} ${change.object.metadata.name}`);
      return options.onChange?.(change);
    },
    onInterrupted: () => void states.push("interrupted"),
    onResumed: () => void states.push("resumed"),
    onRegressed: () => void changes.push("regressed"),
  });
  const stop = new AbortController();
  running.push(stop);
  const done = reflector.start(stop.signal);
  await settle();
  /** Asserts that the cache matches a fresh list. */
  const expectSynced = () => {
    const cached = reflector.list().map((object) => [object.metadata.name, object.metadata]);
    expect(new Map(cached as [string, unknown][])).toEqual(
      new Map([...server.objects()].map(([name, object]) => [name, object.metadata])),
    );
  };
  return { clock, server, reflector, changes, states, logged, stop, done, level: expectSynced };
};

describe("normal operation", () => {
  it("lists, then applies watch events", async () => {
    const { server, reflector, changes, level: expectSynced } = await setup({ objects: ["a", "b"] });
    await reflector.synced();
    server.put("c", lease("x"));
    server.put("a", lease("y"));
    server.remove("b");
    await settle();
    expect(changes).toEqual(["added a", "added b", "added c", "modified a", "deleted b"]);
    expect(reflector.get({ namespace: "shop", name: "a" })?.spec.holderIdentity).toBe("y");
    expect(reflector.get({ namespace: "shop", name: "b" })).toBeUndefined();
    expectSynced();
  });

  it("reads all pages of a long list before watching", async () => {
    const names = Array.from({ length: 1201 }, (_, index) => `lease-${index}`);
    const { server, reflector, level: expectSynced } = await setup({ objects: names });
    expect(server.verbs()).toEqual(["list", "list", "list", "watch"]);
    expect(reflector.stats()).toMatchObject({ objects: 1201, lists: 1, watches: 1 });
    expectSynced();
  });

  it("reopens the watch repeatedly without a relist or an interruption", async () => {
    const { server, reflector, states, clock } = await setup();
    await clock.advance(600_000);
    expect(server.verbs().filter((verb) => verb === "list")).toHaveLength(1);
    const watches = server.verbs().filter((verb) => verb === "watch").length;
    expect(watches).toBeGreaterThanOrEqual(20);
    expect(watches).toBeLessThanOrEqual(31);
    expect(reflector.epoch()).toBe(0);
    expect(states).toEqual([]);
    expect(reflector.healthy()).toBe(true);
  });

  it("advances its resourceVersion with bookmarks, so an idle watch survives compaction", async () => {
    const { server, reflector, clock } = await setup();
    server.remove("nothing-of-ours");
    for (let minute = 0; minute < 10; minute++) {
      await clock.advance(60_000);
      server.compact();
    }
    expect(reflector.stats().lists).toBe(1);
  });

  it("checks the server's resourceVersion after a watch without a bookmark", async () => {
    const { server, clock, reflector } = await setup();
    server.withoutBookmarks();
    await clock.advance(31_000);
    expect(server.verbs()).toEqual(["list", "watch", "list", "watch"]);
    expect(server.requests[2]?.path).toContain("limit=1");
    expect(reflector.epoch()).toBe(0);
  });
});

describe("faults", () => {
  it("resumes a broken watch without relisting or missing changes", async () => {
    const { server, reflector, states, clock, changes, level: expectSynced } = await setup();
    server.put("a", lease("y"));
    await settle();
    const before = reflector.epoch();
    server.cut();
    server.put("b", lease("x"));
    server.remove("a");
    await settle();
    expect(states).toEqual(["interrupted"]);
    expect(reflector.healthy()).toBe(false);
    expect(reflector.epoch()).toBeGreaterThan(before);
    const during = reflector.epoch();
    await clock.advance(1_000);
    expect(states).toEqual(["interrupted", "resumed"]);
    expect(reflector.epoch()).toBeGreaterThan(during);
    expect(reflector.healthy()).toBe(true);
    expect(changes).toEqual(["added a", "modified a", "added b", "deleted a"]);
    expect(reflector.stats()).toMatchObject({ lists: 1, interruptions: 1 });
    expectSynced();
  });

  it("detects a half-open watch within 35 s", async () => {
    const { server, states, clock, level: expectSynced } = await setup();
    server.silence();
    server.put("b", lease("x"));
    await clock.advance(36_000);
    expect(states).toEqual(["interrupted", "resumed"]);
    expectSynced();
  });

  it("replaces a watch that misses an expected event, without a list or an interruption", async () => {
    const { server, reflector, states, clock, level: expectSynced } = await setup();
    server.silence();
    server.put("b", lease("x"));
    reflector.expectEvent();
    await clock.advance(600);
    expectSynced();
    expect([states, reflector.stats().lists]).toEqual([[], 1]);
  });

  it("reports an interruption if each replacement only repeats the last change", async () => {
    const { server, reflector, states, clock } = await setup();
    server.put("a", lease("y"));
    await settle();
    for (let second = 0; second < 38; second += 1) {
      server.silence();
      reflector.expectEvent();
      await clock.advance(1_000);
    }
    expect(states).toContain("interrupted");
  });

  it("stops listing when a proxy keeps resetting an idle watch", async () => {
    const { server, reflector, clock } = await setup();
    for (let resets = 0; resets < 10; resets += 1) {
      server.cut();
      await clock.advance(15_000);
    }
    expect(reflector.stats()).toMatchObject({ lists: 3, interruptions: 10 });
  });

  it("reports an interruption if the replacement is silent too", async () => {
    const { server, reflector, states, clock } = await setup();
    for (let second = 0; second < 38; second += 1) {
      server.silence();
      reflector.expectEvent();
      await clock.advance(1_000);
    }
    expect(states).toContain("interrupted");
  });

  it("recovers after a hanging request is aborted", async () => {
    const { server, reflector, clock, level: expectSynced } = await setup();
    server.cut();
    const limit = new AbortController();
    server.intercept(() => hang(limit.signal));
    await clock.advance(1_000);
    limit.abort();
    server.intercept(() => undefined);
    server.put("b", lease("x"));
    await clock.advance(1_000);
    expect(reflector.healthy()).toBe(true);
    expectSynced();
  });

  it.each(["status", "event"] as const)("relists after a 410 %s", async (form) => {
    const { server, reflector, states, clock, level: expectSynced } = await setup();
    if (form === "event") server.say(gone);
    else server.cut();
    server.put("b", lease("x"));
    if (form === "status") server.compact();
    await clock.advance(2_000);
    expect(states[0]).toBe("interrupted");
    expect(states.at(-1)).toBe("resumed");
    expect(reflector.stats().lists).toBe(2);
    expectSynced();
  });

  it("restarts a list when a later page returns 410", async () => {
    const names = Array.from({ length: 700 }, (_, index) => `lease-${index}`);
    const clock = makeFakeClock();
    const server = makeListWatchServer(clock);
    for (const name of names) server.put(name, lease("x"));
    let rejected = 0;
    server.intercept((_request, query) =>
      query.has("continue") && rejected++ === 0 ? failure(410, "Expired") : undefined,
    );
    const stop = new AbortController();
    running.push(stop);
    const log = { debug() {}, info() {}, warn() {}, error() {} };
    const reflector = makeReflector({
      transport: server.transport,
      kind: leaseKind,
      clock,
      random: makeFakeRandom(),
      log,
    });
    void reflector.start(stop.signal);
    await clock.advance(1_000);
    expect(reflector.stats()).toMatchObject({ objects: 700, lists: 2 });
  });

  it("survives 500s on the list that follows a 410", async () => {
    const { server, reflector, clock, level: expectSynced, states } = await setup();
    server.put("b", lease("x"));
    server.cut();
    server.compact();
    server.put("c", lease("x"));
    let left = 4;
    server.intercept((request) => {
      if (request.verb === "watch" && reflector.stats().lists < 2) return failure(410, "Expired");
      return request.verb === "list" && !request.path.includes("limit=1&") && left-- > 0
        ? failure(500, "InternalError")
        : undefined;
    });
    await clock.advance(30_000);
    expect(states).toEqual(["interrupted", "resumed"]);
    expectSynced();
  });

  it("reports an object recreated during a gap as deleted and added", async () => {
    const { server, changes, clock } = await setup();
    server.cut();
    server.remove("a");
    server.put("a", lease("z"));
    server.compact();
    await clock.advance(2_000);
    expect(changes).toEqual(["added a", "deleted a", "added a"]);
  });

  it("treats a truncated line as a broken connection and resumes before it", async () => {
    const { server, reflector, clock, level: expectSynced, states } = await setup();
    server.put("a", lease("y"));
    server.say('{"type":"MODIFIED","object":{"metadata":{"na');
    await clock.advance(1_000);
    expect(states).toEqual(["interrupted", "resumed"]);
    server.put("b", lease("x"));
    await settle();
    expect(reflector.stats().lists).toBe(1);
    expectSynced();
  });

  it("honors Retry-After", async () => {
    const { server, clock } = await setup();
    server.cut();
    server.intercept(() => ({ ...failure(429, "TooManyRequests"), headers: { "retry-after": "7" } }));
    await clock.advance(1_000);
    const asked = server.requests.length;
    await clock.advance(6_000);
    expect(server.requests).toHaveLength(asked);
    await clock.advance(2_000);
    expect(server.requests.length).toBeGreaterThan(asked);
  });

  it.each([
    ["resets every connection", () => reset()],
    ["returns 500", () => failure(500, "InternalError")],
    ["returns 429", () => failure(429, "TooManyRequests")],
    ["returns 401", () => failure(401, "Unauthorized")],
    ["returns 410", () => failure(410, "Expired")],
    ["returns an invalid list", () => ({ status: 200, headers: {}, body: "<html>" })],
  ])("sends at most 30 requests a minute to a server that %s", async (_name, fault) => {
    const { server, clock, reflector, level: expectSynced } = await setup();
    server.cut();
    server.intercept(fault);
    for (let minute = 0; minute < 5; minute++) {
      const before = server.requests.length;
      await clock.advance(60_000);
      expect(server.requests.length - before).toBeLessThanOrEqual(30);
    }
    server.intercept(() => undefined);
    await clock.advance(11_000);
    expect(reflector.healthy()).toBe(true);
    expectSynced();
  });

  it("sends at most 30 requests a minute when each watch is cut or ended as soon as it is open", async () => {
    for (const kind of ["cut", "end"] as const) {
      const { server, clock } = await setup();
      let busy = true;
      const chop = () => {
        server[kind]();
        if (busy) clock.timer(10, chop);
      };
      chop();
      await clock.advance(5_000);
      const before = server.requests.length;
      await clock.advance(60_000);
      busy = false;
      expect(server.requests.length - before).toBeLessThanOrEqual(30);
    }
  });
});

describe("a server that was restored from a backup", () => {
  it("is detected after a broken connection and triggers a relist", async () => {
    const { server, reflector, clock, level: expectSynced, changes } = await setup();
    const restore = server.snapshot();
    server.put("b", lease("x"));
    server.put("a", lease("y"));
    await settle();
    restore();
    server.cut();
    await clock.advance(2_000);
    expect(reflector.stats().lists).toBe(2);
    expect(changes.slice(-3)).toEqual(["regressed", "deleted b", "modified a"]);
    expectSynced();
  });

  it.each([
    ["a recent change", 0],
    ["no change since the last bookmark", 31_000],
  ])("is listed although it has passed the position of a broken watch with %s", async (_, quietMs) => {
    const { server, reflector, clock } = await setup();
    const restore = server.snapshot();
    server.put("b", lease("x"));
    await clock.advance(quietMs);
    server.cut();
    restore();
    for (const name of ["c", "d", "e"]) server.put(name, lease("x"));
    await clock.advance(3_000);
    expect(reflector.list().map(({ metadata }) => metadata.name)).toEqual(["a", "c", "d", "e"]);
  });

  it("has all its objects delivered again when a consumer reports the restore", async () => {
    const { reflector, clock, changes } = await setup();
    reflector.reportRestore();
    await clock.advance(2_000);
    expect(changes).toEqual(["added a", "regressed", "modified a"]);
    expect(reflector.healthy()).toBe(true);
  });

  it("is detected by a missing bookmark while the connection stays up", async () => {
    const { server, clock, level: expectSynced, reflector } = await setup();
    const restore = server.snapshot();
    for (const name of ["b", "c", "d", "e"]) server.put(name, lease("x"));
    await clock.advance(31_000);
    restore();
    server.put("f", lease("x"));
    await clock.advance(62_000);
    expect(reflector.epoch()).toBeGreaterThan(0);
    expectSynced();
  });

  it("is detected after an outage even if its resourceVersion has caught up", async () => {
    const { server, reflector, clock, level: expectSynced, changes } = await setup();
    const restore = server.snapshot();
    server.put("a", lease("y"));
    await settle();
    server.cut();
    server.intercept(() => reset());
    await clock.advance(3_000);
    restore();
    for (const name of ["c", "d", "e"]) server.put(name, lease("x"));
    server.intercept(() => undefined);
    await clock.advance(11_000);
    expect(reflector.healthy()).toBe(true);
    expect(changes).toContain("regressed");
    expectSynced();
  });

  it("is detected by a bookmark with a lower resourceVersion", async () => {
    const { server, clock, level: expectSynced, reflector } = await setup();
    server.put("b", lease("x"));
    await settle();
    server.say(JSON.stringify({ type: "BOOKMARK", object: { metadata: { resourceVersion: "3" } } }));
    await clock.advance(1_000);
    expect(reflector.stats().lists).toBe(2);
    expectSynced();
  });

  it("triggers a relist with 'Too large resource version' as a status or an event", async () => {
    const tooLarge = {
      kind: "Status",
      code: 504,
      reason: "Timeout",
      message: "Too large resource version",
      details: { causes: [{ reason: "ResourceVersionTooLarge" }] },
    };
    const { server, clock, reflector } = await setup();
    server.say(JSON.stringify({ type: "ERROR", object: tooLarge }));
    await clock.advance(1_000);
    expect(reflector.stats().lists).toBe(2);
    server.intercept((request) =>
      request.verb === "watch" && reflector.stats().lists < 3
        ? { status: 504, headers: {}, body: JSON.stringify(tooLarge) }
        : undefined,
    );
    server.cut();
    await clock.advance(5_000);
    expect(reflector.stats().lists).toBe(3);
    expect(reflector.healthy()).toBe(true);
  });
});

describe("handler errors and invalid objects", () => {
  it("counts and logs synchronous and asynchronous handler errors, and continues", async () => {
    let calls = 0;
    const {
      server,
      reflector,
      logged,
      level: expectSynced,
    } = await setup({
      onChange: () => {
        calls++;
        if (calls === 1) throw new Error("thrown");
        return Promise.reject(new Error("rejected"));
      },
    });
    server.put("b", lease("x"));
    await settle();
    expect(reflector.stats().handlerErrors).toBe(2);
    expect(logged.filter((message) => message.includes("handler"))).toHaveLength(2);
    expectSynced();
  });

  it("skips and logs an invalid object, and caches it once it is valid", async () => {
    const { server, reflector, logged } = await setup({ objects: [] });
    server.put("bad", { spec: { leaseDurationSeconds: "ten" } });
    server.put("good", lease("x"));
    await settle();
    expect(reflector.list().map((object) => object.metadata.name)).toEqual(["good"]);
    expect([...reflector.stats().unreadable.keys()]).toEqual(["shop/bad"]);
    expect(logged).toContain("object cannot be read");
    server.put("bad", { spec: { leaseDurationSeconds: 10 } });
    await settle();
    expect(reflector.list()).toHaveLength(2);
    expect(reflector.stats().unreadable.size).toBe(0);
  });

  it("keeps the last valid state of an object across a relist", async () => {
    const { server, reflector, clock, changes } = await setup();
    server.put("a", { spec: { leaseTransitions: 2 ** 40 } });
    server.say(gone);
    await clock.advance(2_000);
    expect(reflector.stats().lists).toBe(2);
    expect(reflector.get({ namespace: "shop", name: "a" })?.spec.holderIdentity).toBe("x");
    expect([...reflector.stats().unreadable.keys()]).toEqual(["shop/a"]);
    expect(changes).toEqual(["added a"]);
    server.remove("a");
    await settle();
    expect(reflector.stats().unreadable.size).toBe(0);
    expect(changes).toEqual(["added a", "deleted a"]);
  });
});

describe("a clean stop", () => {
  it("during the list opens no watch and calls no handler", async () => {
    const clock = makeFakeClock();
    const server = makeListWatchServer(clock);
    server.put("a", lease("x"));
    const stop = new AbortController();
    server.intercept(() => hang(stop.signal));
    const calls: string[] = [];
    const log = { debug() {}, info() {}, warn() {}, error() {} };
    const reflector = makeReflector({
      transport: server.transport,
      kind: leaseKind,
      clock,
      random: makeFakeRandom(),
      log,
      onChange: () => void calls.push("change"),
    });
    const done = reflector.start(stop.signal);
    await settle();
    stop.abort(new Error("stopped"));
    await done;
    await expect(reflector.synced()).rejects.toThrow("stopped");
    expect(server.verbs()).toEqual(["list"]);
    expect(calls).toEqual([]);
    expect(clock.pending()).toBe(0);
  });

  it("during the watch closes it and reports no more changes", async () => {
    const { server, reflector, stop, done, clock, changes, states } = await setup();
    stop.abort();
    await done;
    expect(clock.pending()).toBe(0);
    server.put("b", lease("x"));
    await clock.advance(60_000);
    expect(server.watching()).toBe(0);
    expect(server.verbs()).toEqual(["list", "watch"]);
    expect(changes).toEqual(["added a"]);
    expect(states).toEqual([]);
    expect(reflector.healthy()).toBe(false);
    expect(clock.pending()).toBe(0);
  });

  it("during backoff sends no more requests", async () => {
    const { server, stop, done, clock } = await setup();
    server.intercept(() => reset());
    server.cut();
    await clock.advance(5_000);
    const asked = server.requests.length;
    stop.abort();
    await done;
    await clock.advance(60_000);
    expect(server.requests).toHaveLength(asked);
    expect(clock.pending()).toBe(0);
  });

  it("during a handler suppresses the remaining changes of the list", async () => {
    const stop = new AbortController();
    const clock = makeFakeClock();
    const server = makeListWatchServer(clock);
    for (const name of ["a", "b", "c"]) server.put(name, lease("x"));
    const calls: string[] = [];
    const log = { debug() {}, info() {}, warn() {}, error() {} };
    const reflector = makeReflector({
      transport: server.transport,
      kind: leaseKind,
      clock,
      random: makeFakeRandom(),
      log,
      onChange: (change) => {
        calls.push(change.object.metadata.name);
        stop.abort();
      },
    });
    await reflector.start(stop.signal);
    expect(calls).toEqual(["a"]);
  });
});

describe("a throttled watch", () => {
  /** The current watch ends cleanly, and later ones get 429 until `recover`. */
  const throttle = async () => {
    const world = await setup();
    const { server, clock } = world;
    const restore = server.snapshot();
    server.put("a", lease("y"));
    await clock.advance(11_000);
    server.intercept(({ verb }) => (verb === "watch" ? failure(429, "TooManyRequests") : undefined));
    server.end();
    await clock.advance(2_000);
    const recover = async () => {
      server.intercept(() => undefined);
      await clock.advance(15_000);
      world.level();
    };
    return { ...world, restore, recover };
  };

  it("resumes after brief throttling without a list or a new epoch", async () => {
    const { server, reflector, recover } = await throttle();
    server.put("b", lease("x"));
    await recover();
    expect(reflector.stats()).toMatchObject({ lists: 1, interruptions: 0 });
    expect(reflector.stats().watches).toBeGreaterThan(3);
  });

  it("detects a restore that lowered the resourceVersion", async () => {
    const { changes, restore, recover } = await throttle();
    restore();
    await recover();
    expect(changes).toContain("regressed");
  });

  it("lists once after prolonged throttling, and detects a restore that has passed its position", async () => {
    const { server, clock, reflector, changes, states, restore, recover } = await throttle();
    restore();
    for (const name of ["b", "c"]) server.put(name, lease("x"));
    await clock.advance(120_000);
    expect([reflector.healthy(), reflector.stats().lists]).toEqual([false, 1]);
    await recover();
    expect(reflector.stats().lists).toBe(2);
    expect(changes).toContain("regressed");
    expect(states).toEqual(["interrupted", "resumed"]);
  });
});
