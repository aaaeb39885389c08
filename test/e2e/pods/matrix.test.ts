/** Every workload kind with every `wait` and `on-loss` value that admission accepts for it. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type LossAction, lossActions, type Wait, waitModes } from "../../../src/api/config/agent.ts";
import { sharedNodes } from "../../harness/local-cluster/shared.ts";
import { ensureInstalled } from "../../support/e2e/installation.ts";
import {
  isLongRunning,
  openWorkloads,
  probedApp,
  shell,
  sidecar,
  withNewToken,
  type WorkloadKind,
  workloadKinds,
} from "../../support/e2e/workloads.ts";
import { isLongRun } from "../../support/long-run.ts";

const lab = sharedNodes();
beforeAll(() => ensureInstalled(lab));
const slowly = { timeout: 150_000, interval: 1000 };
const spec = { initContainers: [shell("prepare", "true"), sidecar("proxy", 2)], containers: [probedApp] };

const modes = workloadKinds
  .filter((kind) => isLongRun || kind === "Job")
  .flatMap((kind) => waitModes.map((wait) => ({ kind, wait })))
  .filter(
    ({ kind, wait }) =>
      !(wait === "Skip" && isLongRunning(kind)) && !(wait === "Start" && kind === "FencedTask"),
  );

describe("a busy resource", () => {
  let ns: Awaited<ReturnType<typeof openWorkloads>>;
  beforeAll(async () => {
    ns = await openWorkloads(lab);
    await ns.create("Job", "holder");
    await ns.token("holder");
  });
  afterAll(() => ns[Symbol.asyncDispose]());

  const evidence = {
    Block: { container: "fenceline-agent", line: /"msg":"waiting"/ },
    Fail: { container: "fenceline-gate", line: /: busy: / },
    Skip: { container: "app", line: /^fenceline: .*skipped/m },
    Start: { container: "app", line: /^waiting $/m },
  };

  test.concurrent.for(modes)("$kind with wait: $wait", async ({ kind, wait }, { expect }) => {
    const name = `${kind}-${wait}`.toLowerCase();
    await ns.create(kind, name, { wait }, spec);
    await expect.poll(() => ns.log(name, evidence[wait].container), slowly).toMatch(evidence[wait].line);
    expect(/^start /m.test(await ns.log(name))).toBe(wait === "Start");
    await ns.kubectl("delete", kind, name, "--wait=false");
  });
});

/** A line that the application logs after a loss, and the state that its pod reaches. */
const expectAfterLoss = (kind: WorkloadKind, wait: Wait, onLoss: LossAction, token: string) => {
  const firstRun = { running: ["app/0"] };
  if (kind === "FencedTask") return { line: withNewToken("start", token), pod: firstRun };
  if (onLoss === "Report")
    return {
      line: isLongRunning(kind) || wait === "Start" ? withNewToken("held", token) : /^lost $/m,
      pod: firstRun,
    };
  if (!isLongRunning(kind)) return { line: /^lost $/m, pod: { state: "Finished", outcome: "Failed" } };
  return wait === "Start"
    ? { line: withNewToken("held", token), pod: { running: [expect.not.stringMatching(/\/0$/)] } }
    : { line: withNewToken("start", token), pod: { running: ["app/1"] } };
};

const lossModes = modes.filter(({ wait }) => isLongRun || wait === "Block");

describe.concurrent("a lost lease", () => {
  test.for(lossActions.flatMap((onLoss) => lossModes.map((mode) => ({ ...mode, onLoss }))))(
    "$kind with wait: $wait and on-loss: $onLoss",
    async ({ kind, wait, onLoss }, { expect }) => {
      await using ns = await openWorkloads(lab);
      await ns.create(kind, "work", { wait, "on-loss": onLoss }, spec);
      const token = await ns.token("work");
      await expect
        .poll(() => ns.log("work"), slowly)
        .toContain(`${wait === "Start" ? "held" : "start"} ${token}\n`);
      await ns.loseLease();

      const expected = expectAfterLoss(kind, wait, onLoss, token);
      await expect.poll(() => ns.log("work"), slowly).toMatch(expected.line);
      await expect
        .poll(() => ns.states("work"), slowly)
        .toContainEqual(expect.objectContaining(expected.pod));
    },
  );
});
