import { describe, expect, it } from "vitest";
import { systemMoments } from "../../../src/runtime/saved-deadline.ts";

describe("a persisted deadline", () => {
  it("reports the remaining time with the system clocks", () => {
    const moments = systemMoments();
    const left = moments.until(moments.in(60_000));
    expect(left).toBeGreaterThan(0);
    expect(left).toBeLessThanOrEqual(60_000);
  });
});
