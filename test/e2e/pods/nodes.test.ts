/** Tests takeover by another node when a holder's node fails. Results are checked against database rows. */
import { expect, test } from "vitest";
import type { Node } from "../../harness/local-cluster/node.ts";
import { sharedNodes } from "../../harness/local-cluster/shared.ts";
import { sharedInstallation } from "../../support/e2e/shared-installation.ts";
import { isLongRun } from "../../support/long-run.ts";

const lab = sharedNodes();
const { openShop } = sharedInstallation(lab);
const slowly = { timeout: 120_000, interval: 250 };

const faults = {
  "cut off": (node: Node) => node.cut(),
  ...(isLongRun && { frozen: (node: Node) => node.freeze(), "powered off": (node: Node) => node.powerOff() }),
};

test.for(Object.entries(faults))(
  "node %s: a pod on another node takes over, and no later write of the old holder is accepted",
  async ([, fault]) => {
    const shop = await openShop();
    const onNode = (number: number) => ({ spec: { nodeName: `node${number}` } });
    await shop.job("old", onNode(2));
    expect(await shop.writes("old")).toBe("1");
    // The second Job is already waiting when the node fails.
    await shop.job("new", { ...onNode(1), steps: 5 });
    await expect.poll(() => shop.container("new", "fenceline-gate"), slowly).toHaveProperty("state.running");
    await using lost = await fault(lab.node(2));
    await shop.completes("new");
    await lost.heal();
    await lab.node(2).untilReady();
    await expect.poll(() => shop.phase("old"), slowly).not.toBe("Running");
    const turns = await shop.turns();
    expect(turns).toMatchObject([
      { job: "old", token: "1" },
      { job: "new", rows: 5 },
    ]);
    expect(BigInt(turns[1]?.token ?? "0")).toBeGreaterThan(1n);
    await expect.poll(() => shop.holder(), slowly).toBeUndefined();
  },
);
