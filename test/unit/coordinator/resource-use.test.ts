import { expect, test } from "vitest";
import { makeResourceUse } from "../../../src/coordinator/resource-use.ts";
import type { LeaseView } from "../../../src/core/lease.ts";
import { makeFakeClock } from "../../support/clock.ts";

test("forgets resources 10 s after their last use, even if their state is never read", () => {
  const clock = makeFakeClock();
  const cache = { get: () => undefined, keys: () => new Set<string>() };
  const use = makeResourceUse({ clock, cache, resources: { get: () => undefined } });
  const held = { holder: "worker" } as unknown as LeaseView;
  for (let second = 0; second < 100; second += 1) {
    clock.suspend(1_000);
    for (const name of ["orders", `job${second}`]) use.record({ namespace: "shop", name }, held);
  }
  expect(use.size()).toBe(11);
  expect([use.isActive("shop/job89"), use.isActive("shop/job90")]).toEqual([false, true]);
});
