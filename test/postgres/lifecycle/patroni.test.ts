import { expect, inject, test } from "vitest";
import { startPatroni } from "../../harness/postgres-servers/patroni.ts";
import { fenceline, psql, rehearsalTimeout, startRehearsal } from "./rehearsal.ts";

test("holders resume after a switchover, and after the switch back", rehearsalTimeout, async () => {
  await using patroni = await startPatroni(inject("postgres"));
  const { first, second } = patroni;
  await using rehearsal = await startRehearsal(first);
  for (const [from, to] of [
    [first, second],
    [second, first],
  ] as const) {
    const resume = await rehearsal.pause();
    await patroni.switchOver(from, to);
    rehearsal.moveAddress(to);
    expect(await psql(to, "select pg_is_in_recovery()")).toBe("f");
    await resume();
    await rehearsal.expectFenced();
    await rehearsal.expectTakeover();
    await rehearsal.expectNoLostWrites();
  }
});

test("a failover that loses the last grants revives no token", rehearsalTimeout, async () => {
  await using patroni = await startPatroni(inject("postgres"));
  const { first, second } = patroni;
  await using rehearsal = await startRehearsal(first);
  const marks =
    "select granted from fenceline.mark where resource = 'shop/orders' union all select granted from fenceline.key_mark";
  const replicated = await psql(first, marks);
  await expect.poll(() => psql(second, marks), { timeout: 60_000 }).toBe(replicated);
  await psql(
    first,
    "alter role replicator nologin; select pg_terminate_backend(pid, 60000) from pg_stat_replication",
  );
  await rehearsal.expectTakeover();

  const resume = await rehearsal.pause();
  await first.crash();
  await second.waitFor("primary");
  expect(await psql(second, marks)).toBe(replicated);
  rehearsal.moveAddress(second);
  await resume();
  await rehearsal.expectFenced();
  await rehearsal.expectTakeover();
  await fenceline(second, "guard verify");
});
