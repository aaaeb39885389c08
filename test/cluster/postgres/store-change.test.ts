/** Kills the leader at each step of a change of token store, while a released replica keeps granting. */
import path from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { leaderLease, systemNamespace } from "../../../src/api/names.ts";
import { type Controller, killAll, startController } from "../../support/fenceline/install.ts";
import { installRelease } from "../../support/fenceline/released.ts";
import { behindProxy } from "../coordinator/support.ts";
import { createMovableResource, eventually, startLoad } from "./store-load.ts";
import { startWorld, type World } from "./support.ts";

let world: World;
let program: string;
beforeAll(async () => {
  world = await startWorld();
  program = await installRelease("158f451", world.cluster.access.cache);
}, 400_000);
afterAll(() => world?.[Symbol.asyncDispose]());

const config = () => ({ database: { urlFile: path.join(world.cluster.access.cache, "central.url") } });
const awaitLeader = ({ replica }: Controller) =>
  expect
    .poll(
      () =>
        world.cluster.kubectl([
          "get",
          "lease",
          leaderLease,
          "-n",
          systemNamespace,
          "-o",
          "jsonpath={.spec.holderIdentity}",
        ]),
      eventually,
    )
    .toContain(`${replica}/`);

// The leader reads the FencedSequence before each step, before writing it, and after the last step.
const readsSequence = { verb: "get", resource: "fencedsequences" } as const;
const writesSequence = { verb: "update", resource: "fencedsequences/status" } as const;
const steps = [
  ["PostgreSQL", "before sealing", writesSequence, { at: "request" }],
  ["PostgreSQL", "after sealing", writesSequence, { at: "answer" }],
  ["PostgreSQL", "after unsealing", readsSequence, { skip: 3 }],
  ["Status", "before sealing", readsSequence, {}],
  ["Status", "after sealing", writesSequence, { at: "request" }],
  ["Status", "after unsealing", writesSequence, { at: "answer" }],
] as const;

it.for(steps)(
  "tokens increase if the leader is killed while moving to %s, %s",
  { timeout: 400_000 },
  async ([target, , match, options]) => {
    await killAll(world.cluster, world.controllers.splice(0));
    const leader = await behindProxy(world.cluster, "leader", { config: config() });
    await using proxy = leader.proxy;
    world.controllers.push(leader.controller);
    const { namespace, resource, setStore, awaitStore } = await createMovableResource(world, 3);
    const released = await startController(world.cluster, { replica: "released", program, config: config() });
    world.controllers.push(released);
    const callers = [await world.caller(namespace, "worker", released)];
    await using load = startLoad(resource, callers);
    await load.expectProgress();
    if (target === "Status") {
      await setStore("PostgreSQL");
      await awaitStore("PostgreSQL");
      await load.expectProgress();
    }

    const barrier = proxy.hold(match, options);
    await setStore(target);
    await barrier.arrived();
    await killAll(world.cluster, [leader.controller]);
    await awaitLeader(released);
    // Without the Lease's last token, only the stores prevent a repeated token.
    await world.cluster.kubectl(["delete", "lease/fenceline-orders", "-n", namespace]);
    callers.push(await world.caller(namespace, "worker", await world.startController()));
    await released.stop();

    await awaitStore(target);
    expect(await world.condition(resource, "TokensConsistent")).toMatchObject({ status: "True" });
    barrier.heal();
    await load.expectProgress();
    await world.cluster.kubectl(["delete", "fr/orders", "-n", namespace]);
  },
);
