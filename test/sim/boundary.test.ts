import { expect, test } from "vitest";
import type { Token } from "../../src/core/token.ts";
import { makeDurableBoundary } from "./boundary.ts";
import { makeRecorder } from "./recorder.ts";
import { makeTrueTime } from "./time.ts";

const token = (value: bigint) => value as Token;

test("checks a waiting transaction against the mark left by two concurrent advances", async () => {
  const time = makeTrueTime();
  const place = { name: "orders-0", resource: "shop/orders", onGrant: true };
  const boundary = makeDurableBoundary(place, { time, recorder: makeRecorder(time) });
  await boundary.advance(token(1n), "pod:a/1");
  const within = await boundary.enter(token(1n), "pod:a/1");
  if (typeof within === "string") throw new Error(within);
  const advances = [boundary.advance(token(2n), "pod:b/1"), boundary.advance(token(3n), "pod:c/1")];
  const entered = boundary.enter(token(2n), "pod:b/1");
  expect(boundary.commit(within)).toBe("accepted");
  expect(await Promise.all(advances)).toEqual([{ outcome: "ok" }, { outcome: "ok" }]);
  expect(await entered).toBe("stale_fencing_token");
});
