import { expect, test } from "vitest";
import { acquireAll, connectionOptions, runTask } from "../../../src/client/index.ts";
import { startDev } from "../../../src/dev/testing.ts";

test("lists the tokens of several holdings once each, and that of a task", async () => {
  await using dev = await startDev();
  const thread = { resource: "shop/threads", key: "t 1,é" };
  await using all = await acquireAll(dev.connect(), ["shop/orders", thread, thread]);
  expect(connectionOptions(all)).toBe("-c fenceline.tokens=shop/orders:1,shop/threads:1:7420312cc3a9");
  expect(
    await runTask(dev.connect(), { resource: "shop/reports", id: "may" }, async (task) =>
      connectionOptions(task),
    ),
  ).toMatchObject({ value: "-c fenceline.tokens=shop/reports:1" });
});

test("accepts a Transactional resource whose guarded tables take connection tokens", () => {
  const fence = { resource: "shop/orders", token: 1n, guarantee: "Transactional", connectionTokens: true };
  expect(connectionOptions(fence)).toBe("-c fenceline.tokens=shop/orders:1");
});

test.each([
  [[], "at least one holding"],
  [{ resource: "shop/orders -c role=admin", token: 1n }, "not a valid resource name"],
  [{ resource: "shop/orders", token: "1,shop/stock:2" }, "must be decimal digits"],
  [{ resource: "shop/orders", token: 1n, guarantee: "Transactional" }, "would not fence shop/orders"],
  [
    { resource: "shop/a", token: 1n, guarantee: "Advisory", fencedTransactions: true },
    "would not fence shop/a",
  ],
  [{ resource: "shop/orders", key: "", token: 1n }, "1 to 256 bytes"],
])("rejects %o", (fences, message) => {
  expect(() => connectionOptions(fences)).toThrow(message);
});
