import { execFileSync } from "node:child_process";
import { EventEmitter } from "node:events";
import { existsSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { hostname } from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import {
  granted,
  rejection,
  shortLease,
  type ScriptedCoordinator,
  startCoordinator,
} from "../../support/cli/coordinator.ts";
import { cli, type CliOutput } from "../../support/cli/in-process.ts";
import { makeFakeClock } from "../../support/clock.ts";
import { killAllRuns, exec, isAlive, type Run } from "../../support/cli/process.ts";

const timeout = 30_000;
let coordinator: ScriptedCoordinator;

beforeEach(async () => {
  coordinator = await startCoordinator();
});
afterEach(async () => {
  killAllRuns();
  await coordinator[Symbol.asyncDispose]();
});

/** Makes the coordinator grant and renew short leases. */
const useShortLease = (): void => {
  coordinator.on["acquire"] = () => granted("42", shortLease);
  coordinator.on["renew"] = () => ({ status: 200, body: shortLease });
};

/** Sends SIGSTOP to exec, but not to its command, and waits for `ms`. */
const stopped = async (run: Run, ms: number): Promise<void> => {
  run.child.kill("SIGSTOP");
  await new Promise((resolve) => setTimeout(resolve, ms));
};

/** A command that prints a line and then sleeps. */
const sleeper = ["sh", "-c", "echo working; sleep 60"];

describe("exec while holding the lease", { timeout }, () => {
  it("passes the token and resource to the command, releases the lease and returns the command's exit code", async () => {
    const run = exec(
      coordinator,
      ["sh", "-c", 'echo "$FENCELINE_TOKEN for $FENCELINE_RESOURCE"; exit 7'],
      ["--label", "import nightly"],
    );
    expect(await run.ended).toBe(7);
    expect(run.stdout()).toBe("42 for shop/orders\n");
    expect(run.stderr()).toBe(
      "fenceline: shop/orders: granted token 42 (Advisory: reduces overlap, does not exclude it)\n" +
        "fenceline: shop/orders: released token 42\n",
    );
    expect(coordinator.calls[0]).toMatchObject({
      verb: "acquire",
      resource: "shop/orders",
      bearer: "a-bearer",
      body: { waitMs: 0, label: "import nightly" },
    });
    expect(coordinator.calls.at(-1)).toMatchObject({ verb: "release", body: { token: "42" } });
  });

  it("reports the number of unresolved effects from previous holders", async () => {
    coordinator.on["acquire"] = () => granted("42", { openEffects: 2 });
    const run = exec(coordinator, ["true"]);
    expect(await run.ended).toBe(0);
    expect(run.stderr()).toContain(
      "fenceline: shop/orders: unresolved effects from previous holders: 2: see fenceline effects list shop/orders\n",
    );
  });

  it("reads the bearer token from a pipe only once", async () => {
    const tokenFile = join(coordinator.directory, "pipe");
    execFileSync("mkfifo", [tokenFile]);
    const run = exec({ ...coordinator, tokenFile }, sleeper);
    execFileSync("sh", ["-c", 'printf a-bearer > "$0"', tokenFile]);
    await expect.poll(() => coordinator.count("renew"), { timeout: 20_000 }).toBeGreaterThanOrEqual(1);
    run.child.kill("SIGTERM");
    expect(await run.ended).toBe(143);
    expect(new Set(coordinator.calls.map(({ bearer }) => bearer))).toEqual(new Set(["a-bearer"]));
    expect(coordinator.calls[0]).toMatchObject({ body: { label: hostname() } });
  });

  it("renews for as long as the command runs", async () => {
    const run = exec(coordinator, sleeper);
    await expect.poll(() => coordinator.count("renew"), { timeout: 20_000 }).toBeGreaterThanOrEqual(3);
    run.child.kill("SIGTERM");
    expect(await run.ended).toBe(143);
    expect(coordinator.count("release")).toBe(1);
  });

  it("exits 128+n when a signal terminates the command", async () => {
    expect(await exec(coordinator, ["sh", "-c", "kill -9 $$"]).ended).toBe(137);
  });

  it("forwards signals and waits for the command to exit", async () => {
    const run = exec(coordinator, [
      "sh",
      "-c",
      'trap "echo got TERM; exit 3" TERM; trap "echo got HUP" HUP; echo ready; while :; do sleep 0.05; done',
    ]);
    await run.waitForOutput("ready");
    run.child.kill("SIGHUP");
    await run.waitForOutput("got HUP");
    run.child.kill("SIGTERM");
    expect(await run.ended).toBe(3);
    expect(coordinator.count("release")).toBe(1);
  });

  it("keeps renewing after SIGTERM when shutdown takes longer than the lease duration", async () => {
    useShortLease();
    const drain = 'trap "sleep 4; echo done; exit 0" TERM; echo ready; while :; do sleep 0.05; done';
    const run = exec(coordinator, ["sh", "-c", drain]);
    await run.waitForOutput("ready");
    run.child.kill("SIGTERM");
    const before = coordinator.count("renew");
    expect(await run.ended).toBe(0);
    expect(run.stdout()).toContain("done");
    expect(coordinator.count("renew")).toBeGreaterThan(before + 2);
    expect(coordinator.count("release")).toBe(1);
  });

  it("holds the lease through a 60 s shutdown after SIGTERM (fake clock)", async () => {
    const term = { leaseDurationMs: 15_000, renewAfterMs: 5_000 };
    coordinator.on["acquire"] = () => granted("42", term);
    coordinator.on["renew"] = () => ({ status: 200, body: term });
    const { server, caFile, tokenFile, directory: folder } = coordinator;
    const fileOf = (name: string): string => join(folder, name);
    const work = `trap "touch told" TERM; touch works; while [ ! -e done ]; do sleep 0.05; done; exit 7`;
    const [clock, signals] = [makeFakeClock(), new EventEmitter()];
    let result: CliOutput | undefined;
    const access = ["--server", server, "--ca-file", caFile, "--token-file", tokenFile];
    const ended = cli(
      ["exec", "--resource", "shop/orders", ...access, "--", "sh", "-c", `cd ${folder}; ${work}`],
      {
        env: process.env,
        clock,
        process: {
          pid: process.pid,
          on: (name, heard) => signals.on(name, heard),
          off: (name, heard) => signals.off(name, heard),
          kill: (pid, signal) => process.kill(pid, signal),
        },
      },
    ).then((end) => (result = end));
    await expect.poll(() => existsSync(fileOf("works")), { timeout }).toBe(true);
    signals.emit("SIGTERM", "SIGTERM");
    await expect.poll(() => existsSync(fileOf("told")), { timeout }).toBe(true);
    for (let renewals = 1; renewals <= 12; renewals += 1) {
      await clock.advance(5_000);
      await expect.poll(() => coordinator.count("renew"), { timeout }).toBe(renewals);
    }
    expect(coordinator.count("release")).toBe(0);
    await writeFile(fileOf("done"), "");
    // Polling for remaining processes also uses the fake clock.
    await expect.poll(() => clock.advance(50).then(() => result), { timeout }).toBeDefined();
    expect(await ended).toMatchObject({ code: 7, stderr: expect.stringMatching(/released token 42\n$/) });
    expect(result?.stderr).not.toMatch(/lost|not renewed/);
  });

  it("stops leftover processes before releasing the lease", async () => {
    const run = exec(coordinator, ["sh", "-c", 'sleep 60 & echo "left $!"'], ["--grace", "5"]);
    let leftAtRelease: boolean | undefined;
    coordinator.on["release"] = async () => {
      const pid = Number(/left (\d+)/.exec(run.stdout())?.[1]);
      leftAtRelease = await isAlive(pid);
      return { status: 200, body: { released: true } };
    };
    expect(await run.ended).toBe(0);
    expect(leftAtRelease).toBe(false);
    expect(run.stderr()).toContain("left processes behind");
  });

  it("exits 120 and releases the lease when the command does not exist", async () => {
    const run = exec(coordinator, ["/no/such/command"]);
    expect(await run.ended).toBe(120);
    expect(run.stderr()).toContain("fenceline: cannot run /no/such/command: there is no such command\n");
    expect(coordinator.count("release")).toBe(1);
  });
});

describe("exec when the lease is lost", { timeout }, () => {
  it("stops the command and its descendants, prints the reason and exits 122", async () => {
    const run = exec(coordinator, ["sh", "-c", 'sleep 60 & echo "inner $!"; wait; echo "went on"']);
    await run.waitForOutput("inner");
    coordinator.on["renew"] = () => rejection("lost", { reason: "superseded" });
    expect(await run.ended).toBe(122);
    expect(run.stderr()).toContain("fenceline: shop/orders: lost (superseded): stopping the command\n");
    expect(run.stdout()).not.toContain("went on");
    expect(await isAlive(Number(/inner (\d+)/.exec(run.stdout())?.[1]))).toBe(false);
    expect(coordinator.count("release")).toBe(0);
  });

  it("kills a command that ignores SIGTERM after the grace period", async () => {
    const run = exec(
      coordinator,
      ["sh", "-c", 'trap "echo deaf" TERM; echo ready; while :; do sleep 0.05; done'],
      ["--grace", "0.5"],
    );
    await run.waitForOutput("ready");
    coordinator.on["renew"] = () => rejection("lost", { reason: "forced" });
    expect(await run.ended).toBe(122);
    expect(run.stdout()).toContain("deaf");
  });

  it("exits 122 even if the command exits 0 on SIGTERM", async () => {
    const run = exec(coordinator, [
      "sh",
      "-c",
      'trap "exit 0" TERM; echo ready; while :; do sleep 0.05; done',
    ]);
    await run.waitForOutput("ready");
    coordinator.on["renew"] = () => rejection("lost", { reason: "deleted" });
    expect(await run.ended).toBe(122);
  });

  it("loses the lease at its deadline when renewals hang, then releases it in case a late renewal succeeded", async () => {
    coordinator.on["acquire"] = () => granted("42", shortLease);
    coordinator.on["renew"] = () => "never";
    const run = exec(coordinator, sleeper);
    expect(await run.ended).toBe(122);
    expect(run.stderr()).toContain("lost (deadline)");
    expect(coordinator.calls.at(-1)).toMatchObject({ verb: "release", body: { token: "42" } });
  });

  it("tolerates renewal failures that end before the deadline", async () => {
    const run = exec(coordinator, ["sh", "-c", "sleep 3"]);
    const { renew } = coordinator.on;
    let failures = 0;
    coordinator.on["renew"] = (call) =>
      ++failures <= 2 || renew === undefined ? rejection("outcome_unknown") : renew(call);
    expect(await run.ended).toBe(0);
    expect(run.stderr()).toContain("not renewed (outcome_unknown, says the test)");
    expect(run.stderr()).toContain("renewed again");
  });

  it("stops the command immediately when resumed after the deadline", async () => {
    useShortLease();
    const run = exec(coordinator, sleeper);
    await run.waitForOutput("working");
    await stopped(run, 2600);
    // Let the coordinator read requests sent before the SIGSTOP, so that they are counted.
    await setImmediate();
    const renewals = coordinator.count("renew");
    run.child.kill("SIGCONT");
    expect(await run.ended).toBe(122);
    expect(run.stderr()).toContain("lost (deadline)");
    expect(coordinator.count("renew")).toBe(renewals);
  });

  it("exits 122 if the command finished while exec was suspended past the deadline", async () => {
    useShortLease();
    const run = exec(coordinator, ["sh", "-c", "echo working; sleep 0.5"]);
    await run.waitForOutput("working");
    await stopped(run, 2600);
    run.child.kill("SIGCONT");
    expect(await run.ended).toBe(122);
  });

  it("exits 122 when the release reveals that the lease was already lost", async () => {
    coordinator.on["release"] = () => ({ status: 200, body: { released: false, reason: "forced" } });
    const run = exec(coordinator, ["true"]);
    expect(await run.ended).toBe(122);
    expect(run.stderr()).toContain("the lease was lost before the command ended (forced)");
  });
});

describe("exec while waiting for the lease", { timeout }, () => {
  it("exits 128+n on a signal without running the command", async () => {
    coordinator.on["acquire"] = ({ body }) =>
      body["waitMs"] === 0 ? rejection("busy", { holder: "user:abc/other" }) : "never";
    const run = exec(coordinator, ["echo", "ran"]);
    await run.waitForOutput("waiting for");
    run.child.kill("SIGTERM");
    expect(await run.ended).toBe(143);
    expect(run.stdout()).toBe("");
  });
});
