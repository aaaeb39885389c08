import { expect, test } from "vitest";
import type { RunningDriver } from "../../../src/boundary/definition.ts";
import { unissued } from "../../../src/boundary/port.ts";
import type { ResourceSpec } from "../../../src/core/resource.ts";
import { noToken, type Token } from "../../../src/core/token.ts";
import { makeScratch } from "../../../src/dev/scratch.ts";

test("notifies watchers only of a raised high-water mark or a rejected write", async () => {
  const databases: RunningDriver = {
    driver: async () => ({ kind: "unready", reason: "SecretMissing", message: "" }),
    watch: () => new Promise(() => {}),
    end: () => {},
  };
  const scratch = makeScratch();
  const standIn = scratch.inPlaceOf(databases);
  const notified: string[] = [];
  void standIn.watch?.((resource) => notified.push(resource), new AbortController().signal);
  const reached = await standIn.driver({ namespace: "shop", name: "orders" } as ResourceSpec, {});
  if (reached.kind !== "reached") throw new Error("expected the scratch boundary for a missing Secret");
  const { boundary } = reached;

  expect(await boundary.advance(1n as Token, "a/1")).toEqual({ outcome: "closed", closing: unissued });
  expect(await boundary.reopen(noToken, undefined, unissued)).toEqual({ outcome: "ok" });
  expect(notified).toEqual([]);
  expect(await boundary.advance(1n as Token, "a/1")).toEqual({ outcome: "ok" });
  expect(await boundary.advance(1n as Token, "a/1")).toEqual({ outcome: "ok" });
  expect(scratch.write("shop/orders", 1n as Token, "text")).toBe("written");
  expect(notified).toEqual(["shop/orders"]);
  expect(scratch.write("shop/orders", undefined, "text")).toBe("missing_fencing_token");
  expect(notified).toEqual(["shop/orders", "shop/orders"]);
});
