import { beforeAll, describe, expect, it } from "vitest";
import { buildPeer, Candidate, takeover } from "../../bench/clientgo/peer.ts";
import { sharedCluster } from "../../harness/local-cluster/shared.ts";

const cluster = sharedCluster();
/** In seconds, shortened for the test. The benchmark uses the usual timings. */
const timings = { lease: 3, deadline: 2, retry: 0.5 };
let binary: string;

beforeAll(async () => {
  binary = await buildPeer();
}, 600_000);

const options = async () => ({
  binary,
  kubeconfig: cluster.kubeconfig,
  context: cluster.context,
  namespace: await cluster.namespace("peer"),
  timings,
});

describe("the client-go peer", () => {
  it("transfers leadership on SIGTERM", async () => {
    const { takeoverMs, workedOnMs } = await takeover("SIGTERM", await options(), 0);
    expect(takeoverMs).toBeGreaterThan(0);
    expect(workedOnMs).toBeUndefined();
  });

  it("replaces a killed leader after its lease expires", async () => {
    const { takeoverMs } = await takeover("SIGKILL", await options(), 0);
    expect(takeoverMs).toBeGreaterThan(0);
  });

  it("reports that a paused leader keeps working after it was replaced", async () => {
    const { takeoverMs, workedOnMs } = await takeover("SIGSTOP", await options(), 0);
    expect(takeoverMs).toBeGreaterThan(0);
    expect(workedOnMs).toBeGreaterThan(0);
  });

  it("reports the cause of a startup failure", async () => {
    await using candidate = new Candidate({
      ...(await options()),
      kubeconfig: "/nowhere",
      name: "a",
      id: "a",
    });
    await expect(candidate.event("leading")).rejects.toThrow("/nowhere");
  });
});
