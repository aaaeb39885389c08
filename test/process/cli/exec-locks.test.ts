/** `exec` with several resources, keys and inherited tokens. */
import { afterEach, beforeEach, expect, it } from "vitest";
import {
  granted,
  ok,
  rejection,
  type ScriptedCoordinator,
  startCoordinator,
} from "../../support/cli/coordinator.ts";
import { exec, killAllRuns } from "../../support/cli/process.ts";
import { cli } from "../../support/cli/in-process.ts";

let coordinator: ScriptedCoordinator;
beforeEach(async () => {
  coordinator = await startCoordinator();
  coordinator.on["acquire"] = () => granted(String(coordinator.count("acquire")));
});
afterEach(async () => {
  killAllRuns();
  await coordinator[Symbol.asyncDispose]();
});

const locks = (verb: string) =>
  coordinator.calls
    .filter((call) => call.verb === verb)
    .map(({ resource, body }) => [resource, body["key"]].join(" ").trim());
const stock = ["--resource", "shop/stock"];
const print = [
  "sh",
  "-c",
  'echo "$FENCELINE_RESOURCE|$FENCELINE_KEY|$FENCELINE_TOKEN|$FENCELINE_TOKENS|$PGOPTIONS"',
];

it("acquires distinct locks in the global order and describes the first one listed", async () => {
  const run = exec(coordinator, print, [
    "--key",
    "b",
    "--key",
    "a",
    "--key",
    "b",
    "--resource",
    "shop/audit",
  ]);
  expect(await run.ended).toBe(0);
  expect(locks("acquire")).toEqual(["shop/audit", "shop/orders a", "shop/orders b"]);
  expect(locks("release").toSorted()).toEqual(locks("acquire"));
  expect(run.stdout()).toBe("shop/orders|b|3|shop/orders:3:62,shop/orders:2:61,shop/audit:1|\n");
});

it("renews two keys of a resource through one heartbeat", async () => {
  const timing = { leaseDurationMs: 9000, renewAfterMs: 300 };
  coordinator.on["renew"] = () => ok({ ...timing, bound: true });
  coordinator.on["heartbeat"] = ({ body }) => ok({ ...timing, slots: body["slots"] });
  exec(coordinator, ["sleep", "60"], ["--key", "a", "--key", "b"]);
  const listSlots = () => coordinator.calls.findLast(({ verb }) => verb === "heartbeat")?.body["slots"];
  await expect.poll(listSlots, { timeout: 20_000 }).toEqual([0, 1]);
});

it("releases earlier locks and runs nothing if a later one is busy", async () => {
  coordinator.on["acquire"] = ({ resource }) =>
    resource === "shop/stock" ? rejection("busy") : granted("1");
  const run = exec(coordinator, print, [...stock, "--no-wait"]);
  expect([await run.ended, run.stdout(), locks("release")]).toEqual([121, "", ["shop/orders"]]);
});

it("stops waiting when an earlier lock is lost", async () => {
  coordinator.on["acquire"] = ({ resource }) =>
    resource === "shop/stock" ? rejection("busy") : granted("1");
  coordinator.on["renew"] = () => rejection("lost", { reason: "superseded" });
  const run = exec(coordinator, print, stock);
  expect([await run.ended, run.stdout()]).toEqual([122, ""]);
});

it("stops the command and releases the other lock when one is lost", async () => {
  const run = exec(coordinator, ["sh", "-c", "echo working; exec sleep 60"], stock);
  await run.waitForOutput("working");
  coordinator.on["renew"] = ({ resource }) =>
    resource === "shop/stock"
      ? rejection("lost", { reason: "superseded" })
      : ok({ leaseDurationMs: 9000, renewAfterMs: 300 });
  expect([await run.ended, locks("release")]).toEqual([122, ["shop/orders"]]);
});

it("reports a nested exec of a held lock, but replaces an inherited token that is stale", async () => {
  coordinator.on[""] = () => ok({ highestToken: "7", holder: "user:abc/outer" });
  const nested = (tokens: string) =>
    exec(coordinator, print, [], ["env", `FENCELINE_TOKENS=${tokens}`, "FENCELINE_KEY=a"]);
  const held = nested("shop/orders:7");
  expect([await held.ended, locks("acquire")]).toEqual([121, []]);
  expect(held.stderr()).toContain("shop/orders: an enclosing exec or pod already holds this lock (token 7)");
  const stale = nested("shop/orders:6,shop/accounts:7:61");
  expect([await stale.ended, stale.stdout()]).toEqual([
    0,
    "shop/orders||1|shop/accounts:7:61,shop/orders:1|\n",
  ]);
});

it("explains Transactional, and runs nothing if the resource would ignore --connection-tokens", async () => {
  coordinator.on["acquire"] = () => granted("1", { guarantee: "Transactional", fencedTransactions: true });
  const run = exec(coordinator, print, ["--connection-tokens", "PGOPTIONS"]);
  expect([await run.ended, run.stdout(), locks("release")]).toEqual([120, "", ["shop/orders"]]);
  expect(run.stderr()).toMatch(/writes without a token are not[^]+would not fence shop\/orders/);
});

it("rejects --connection-tokens for an Advisory grant with fenced transactions, although another lock accepts them", async () => {
  coordinator.on["acquire"] = () =>
    granted(
      "1",
      coordinator.count("acquire") === 1 ? { connectionTokens: true } : { fencedTransactions: true },
    );
  const run = exec(coordinator, print, [...stock, "--connection-tokens", "PGOPTIONS"]);
  expect([await run.ended, run.stdout()]).toEqual([120, ""]);
  expect(run.stderr()).toContain("would not fence shop/stock");
});

it.each([
  [[...stock, "--key", ""], "--key: use 1 to 256 bytes"],
  [["--task", "shop/import", "--key", "a"], "omit --key"],
  [[...stock, "--connection-tokens", "DATABASE_URL"], "DATABASE_URL is not set"],
  [[...stock, "--connection-tokens", "postgres://u:secret@h"], "names of environment variables"],
])("rejects %j before acquiring", async (flags, message) => {
  const { server, tokenFile } = coordinator;
  const run = await cli(["exec", "--server", server, "--token-file", tokenFile, ...flags, "--", "true"]);
  expect(run).toMatchObject({ code: 120, stderr: expect.stringContaining(message) });
  expect(coordinator.calls).toEqual([]);
});
