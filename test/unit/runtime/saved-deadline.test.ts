import { describe, expect, it } from "vitest";
import { makeMoments, readMoment } from "../../../src/runtime/saved-deadline.ts";

/** Two fake time sources that the test controls. */
const machine = (boot: number | undefined = 500_000) => {
  const now = { running: 400_000, boot };
  return { now, running: () => now.running, boot: () => now.boot };
};

describe("a persisted deadline", () => {
  it("is valid for a later process on the same boot", () => {
    const { now, ...sources } = machine();
    const text = JSON.stringify(makeMoments(sources, "boot-1").in(13_500));
    now.running += 4000;
    now.boot = 504_000;
    const moment = readMoment(JSON.parse(text));
    expect(moment && makeMoments(sources, "boot-1").until(moment)).toBe(9500);
  });

  it("uses the clock with less time remaining, so suspensions count", () => {
    const { now, ...sources } = machine();
    const moments = makeMoments(sources, "boot-1");
    const moment = moments.in(13_500);
    now.running += 1000;
    now.boot = 500_000 + 301_000;
    expect(moments.until(moment)).toBe(13_500 - 301_000);
    now.running += 60_000;
    now.boot = 500_000;
    expect(moments.until(moment)).toBe(13_500 - 61_000);
  });

  it("is expired after a reboot or when the boot ID is unknown", () => {
    const { now: _, ...sources } = machine();
    const moment = makeMoments(sources, "boot-1").in(13_500);
    expect(makeMoments(sources, "boot-2").until(moment)).toBe(-Infinity);
    expect(makeMoments(sources, undefined).until(makeMoments(sources, undefined).in(13_500))).toBe(-Infinity);
  });

  it("works when uptime is unavailable", () => {
    const moments = makeMoments({ running: () => 400_000, boot: () => undefined }, "boot-1");
    const moment = moments.in(13_500);
    expect(moment).toEqual({ boot: "boot-1", running: 413_500, uptime: null });
    expect(moments.until(moment)).toBe(13_500);
  });

  it.each([null, "x", {}, { boot: "b", running: "1", uptime: 1 }, { boot: "b", running: 1 }])(
    "is not parsed from %j",
    (value) => expect(readMoment(value)).toBeUndefined(),
  );
});
