import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { lockLimits } from "../../../src/holder/on-demand/limits.ts";
import { sizeAgent } from "../../../src/webhook/agent-resources.ts";
import { buildBundle } from "../../harness/runner/bundle.ts";
import { type PodFixtures, podFixtures } from "../../support/agent/fixtures.ts";
import { startDev } from "../../../src/dev/testing.ts";
import { callLockRoute, type LockCall, lockKeys } from "../../support/lock-caller.ts";
import { settings } from "../../support/pods.ts";

const it = test.extend<PodFixtures>(podFixtures);

const readMebibytes = (pid: number, field: string): number =>
  Number(new RegExp(`${field}:\\s+(\\d+)`).exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) / 1024;

it("the bundled agent holds 1,000 locks within its default memory limit", { timeout: 300_000 }, async ({
  agent,
  annotate,
}) => {
  const program = buildBundle();
  await using dev = await startDev({ leaseSeconds: 3600 });
  const { server, caFile, tokenFile } = dev;
  const run = await agent(
    { FENCELINE_ON_DEMAND: "threads", FENCELINE_LOCKS_PORT: "0", FENCELINE_WAIT: "Start" },
    { server, caFile, tokenFile, resources: "", program },
  );
  const idle = readMebibytes(run.pid, "VmRSS");
  const request = (from: number, count: number) =>
    Array.from({ length: count }, (_, index) =>
      lockKeys(run.locksUrl, "threads", [`thread-${from + index}`]),
    );
  const calls: LockCall[] = [];
  // In batches, because a starved machine can take more than the allowed 5 s to read a larger burst.
  while (calls.length < 1000) {
    calls.push(...request(calls.length, 50));
    await Promise.all(calls.map(({ first }) => first));
  }
  const grants = await Promise.all(calls.map(({ first }) => first));
  expect(grants.filter((grant) => grant["state"] !== "held").slice(0, 3)).toEqual([]);

  const more = await Promise.all(request(1000, 50).map(({ first }) => first));
  expect(more.filter((line) => line["code"] === "overloaded")).toHaveLength(1050 - lockLimits.maxLocks);
  for (const grant of grants.slice(0, 10))
    expect(await callLockRoute(grant, "check")).toEqual({ status: 204 });
  expect(calls.flatMap(({ lines }) => lines).filter((line) => line["state"] !== "held")).toEqual([]);
  const descriptors = readdirSync(`/proc/${run.pid}/fd`).length;
  expect(descriptors).toBeLessThan(lockLimits.maxLocks + 100);

  for (const call of calls) call.disconnect();
  const retake = async () => (await lockKeys(run.locksUrl, "threads", ["thread-999"]).first)["state"];
  await expect.poll(retake, { timeout: 120_000 }).toBe("held");
  const [peak, shared] = [readMebibytes(run.pid, "VmHWM"), readMebibytes(run.pid, "RssFile")];
  await annotate(`RSS in MiB: ${JSON.stringify({ idle, peak, shared })}; file descriptors: ${descriptors}`);
  const requested = { cpu: undefined, memory: undefined, onDemand: ["threads"] };
  expect(peak).toBeLessThan(sizeAgent([], requested, settings, []).memory);
});
