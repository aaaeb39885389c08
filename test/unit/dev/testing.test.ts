/** Tests the public test kit. */
import { expect, it, vi } from "vitest";
import { acquire } from "../../../src/client/holding.ts";
import { startDev } from "../../../src/dev/testing.ts";
import { cli } from "../../support/cli/in-process.ts";

it("rejects a write from a worker paused past its lease", async () => {
  await using dev = await startDev();
  const client = dev.connect();
  const worker = await acquire(client, "shop/orders");
  await dev.write(worker, "in time");
  await dev.pause("shop/orders");
  await dev.advance(15_000);
  const next = await acquire(client, "shop/orders");
  expect(next.token).toBeGreaterThan(worker.token);
  expect(worker.state()).toBe("held");
  await expect(dev.write(worker, "too late")).rejects.toMatchObject({ code: "stale_fencing_token" });
  expect(dev.read("shop/orders")).toEqual({ value: "in time", token: worker.token, refused: 1 });
});

it.each([undefined, "42"])(
  "the command expire returns after a new lease has expired (key %s)",
  async (key) => {
    await using dev = await startDev();
    const worker = await acquire(dev.connect(), "shop/orders", { key });
    await dev.pause(worker);
    expect(await cli(["dev", "expire", "shop/orders"], { env: dev.env })).toMatchObject({ code: 0 });
    const next = await acquire(dev.connect(), "shop/orders", { key, waitMs: 0 });
    expect(next.token).toBeGreaterThan(worker.token);
  },
);

it("the command expire returns if the holder renews the lease first", async () => {
  await using dev = await startDev({ leaseSeconds: 3 });
  await acquire(dev.connect(), "shop/orders");
  expect(await cli(["dev", "expire", "shop/orders"], { env: dev.env })).toMatchObject({ code: 0 });
});

it("the kit's expire resolves while the timers are mocked", async () => {
  await using dev = await startDev();
  const worker = await acquire(dev.connect(), "shop/orders");
  await dev.pause(worker);
  vi.useFakeTimers({ toFake: ["setTimeout"] });
  await expect(dev.expire(worker).finally(() => vi.useRealTimers())).resolves.toBeUndefined();
});

it("a disconnected worker stops at its deadline, and a lost release response can be retried", async () => {
  await using dev = await startDev({ leaseSeconds: 3 });
  const [alice, bob] = [dev.connect(), dev.connect()];
  const first = await acquire(alice, "shop/orders", { label: "alice" });
  await dev.loseAnswer("alice");
  await dev.cut("alice");
  await expect.poll(() => first.state(), { timeout: 10_000 }).toBe("lost");
  await dev.resume("alice");
  const second = await acquire(bob, "shop/orders", { label: "bob" });
  expect(second.token).toBeGreaterThan(first.token);
  await dev.loseAnswer("bob");
  expect(await second.release()).toEqual({ kind: "unknown", detail: expect.any(String) });
  expect(await second.release()).toMatchObject({ kind: expect.stringMatching(/released|gone/) });
  await expect(dev.cut("nobody")).rejects.toThrow("cannot apply cut: holder nobody not found");
});
