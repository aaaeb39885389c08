import { expect, onTestFinished, test } from "vitest";
import type { BoundaryConnection } from "../../../../src/boundary/postgres/connections.ts";
import { makeIdleQueue } from "../../../../src/boundary/postgres/idle-queue.ts";
import { pollBoundaries, type PolledBoundary } from "../../../../src/boundary/postgres/poll.ts";
import { DatabaseError } from "../../../../src/postgres/errors.ts";
import { makeFakeClock } from "../../../support/clock.ts";

/** Polls 20 failing idle resources with their own credentials on one server. */
const startPolling = (responds: (index: number) => boolean) => {
  const clock = makeFakeClock();
  const queue = makeIdleQueue(clock, () => 20);
  const entries = Array.from({ length: 20 }, (_, index): PolledBoundary => {
    const idle = {
      async run() {
        if (!responds(index)) throw new DatabaseError("unreachable", "connection refused");
        return [];
      },
      generation: () => 0,
      closeUnused: async () => {},
    };
    const connection = { idle, queue } as unknown as BoundaryConnection;
    return {
      key: `shop/job${index}`,
      connection,
      seen: undefined,
      blockers: { report: undefined, evictions: [] },
    };
  });
  const changed = new Set<string>();
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const states = { isActive: () => false, isFailing: () => true };
  const deps = { clock, states, list: () => entries, pollBlockers: async () => new Set<never>() };
  void pollBoundaries(deps, (key) => changed.add(key), stop.signal);
  return async (ms: number) => {
    changed.clear();
    await clock.advance(ms);
    return changed.size;
  };
};

test.for([3, 60])(
  "reports all failing resources at the first response after a %i s outage",
  async (seconds) => {
    let isUp = false;
    const countChanged = startPolling(() => isUp);
    await countChanged(seconds * 1_000);
    isUp = true;
    expect(await countChanged(1_000)).toBe(20);
    expect(await countChanged(1_000)).toBe(1);
  },
);

test("reports no recovery while some credentials always fail and others always work", async () => {
  const countChanged = startPolling((index) => index % 2 === 0);
  await countChanged(20_000);
  expect(await countChanged(40_000)).toBe(0);
});
