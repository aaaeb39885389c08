import { expect, test } from "vitest";
import { z } from "zod";
import { makeIdleQueue } from "../../../../src/boundary/postgres/idle-queue.ts";
import { makeFakeClock, settle } from "../../../support/clock.ts";

const statement = { text: "select", row: z.unknown() };

/** Records where each statement starts. No statement gets a response. */
const makeSilentServer = (resources = 1) => {
  const clock = makeFakeClock();
  const queue = makeIdleQueue(clock, () => resources);
  const started: string[] = [];
  const pool = (name: string) => ({
    run: () => new Promise<never>(() => void started.push(name)),
    closeUnused: async () => {},
  });
  const login = (name: string) => {
    const pools = { active: pool(`${name} active`), idle: pool(name) };
    return (isActive = () => false) => void queue.open(pools, isActive).run(statement);
  };
  return { clock, queue, started, login };
};

test.for([
  [50, 3],
  [200, 10],
] as const)("%i resources run %i turns at a time", async ([resources, turns]) => {
  const { started, login } = makeSilentServer(resources);
  for (let index = 0; index < resources; index += 1) login(`job${index}`)();
  await settle();
  expect(started).toHaveLength(turns);
});

test("100 resources whose database does not respond delay another by one second", async () => {
  const { clock, started, login } = makeSilentServer(101);
  const silent = login("silent");
  for (let index = 0; index < 100; index += 1) silent();
  login("healthy")();
  await clock.advance(999);
  expect(started).not.toContain("healthy");
  await clock.advance(1);
  expect(started).toContain("healthy");
});

/** One host and port with 100 sets of credentials whose statements time out after 5 s. */
const makeSharedServer = () => {
  const clock = makeFakeClock();
  const queue = makeIdleQueue(clock, () => 101);
  const open = (responseMs: number) => {
    const run = () => new Promise<never[]>((resolve) => clock.timer(responseMs, () => resolve([])));
    const pool = { run, closeUnused: async () => {} };
    return queue.open({ active: pool, idle: pool }, () => false);
  };
  const silent = Array.from({ length: 100 }, () => open(5_000));
  return {
    clock,
    open,
    checkSilent: () => silent.forEach((runner) => void runner.run(statement)),
    finishesWithin: async (ms: number, runner: ReturnType<typeof open>) => {
      const finished = runner.run(statement).then(() => true);
      await clock.advance(ms);
      return Promise.race([finished, settle().then(() => false)]);
    },
  };
};

test("each turn of a new resource goes before 100 sets of credentials that stop responding", async () => {
  const { clock, open, checkSilent, finishesWithin } = makeSharedServer();
  checkSilent();
  await clock.advance(100);
  const added = open(5);
  for (let turn = 0; turn < 3; turn += 1) expect(await finishesWithin(1_100, added)).toBe(true);
});

test("100 sets of credentials that stalled in their last turn delay no other, and still get turns", async () => {
  const { clock, open, checkSilent, finishesWithin } = makeSharedServer();
  const healthy = open(5);
  const slow = open(1_500);
  void slow.run(statement);
  checkSilent();
  await clock.advance(30_000);
  checkSilent();
  for (let turn = 0; turn < 3; turn += 1) expect(await finishesWithin(100, healthy)).toBe(true);
  expect(await finishesWithin(30_000, slow)).toBe(true);
});

test("a resource that becomes active leaves the queue", async () => {
  const { queue, started, login } = makeSilentServer();
  for (const name of ["a", "b", "c", "d"]) login(name)();
  let isActive = false;
  login("orders")(() => isActive);
  isActive = true;
  queue.promote();
  await settle();
  expect(started.toSorted()).toEqual(["a", "b", "c", "orders active"]);
});
