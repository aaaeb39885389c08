/** Tests platform behavior: node drains, firewalled ports and OpenShift-style assigned UIDs. */
import { expect, test } from "vitest";
import { chart } from "../../../deploy/render.ts";
import { systemNamespace } from "../../../src/api/names.ts";
import { releaseVersion } from "../../../src/api/release.ts";
import { crds } from "../../../src/cli/commands/crds/crds.ts";
import { sharedNodes } from "../../harness/local-cluster/shared.ts";
import { sharedInstallation } from "../../support/e2e/shared-installation.ts";
import { helm, roll, upgrade } from "../../support/e2e/installation.ts";
import { cli } from "../../support/cli/in-process.ts";
import { isLongRun } from "../../support/long-run.ts";

const lab = sharedNodes();
const { openShop } = sharedInstallation(lab);
const slowly = { timeout: 120_000, interval: 250 };
const deployment = ["deployment/fenceline", "-n", systemNamespace];

test("the image prints the CRDs", async () => {
  const printed = await lab.kubectl(["exec", ...deployment, "--", "node", "/app/bin/fenceline.js", "crds"]);
  expect(printed).toBe(crds(false));
});

test("kubectl drain requires --delete-emptydir-data, and the evicted pod releases its lease", async () => {
  const shop = await openShop({ durationSeconds: 3600, renewIntervalSeconds: 5 });
  await shop.job("drained", { spec: { nodeName: "node2" } });
  expect(await shop.writes("drained")).toBe("1");
  // The kubelet can report the phase after the first write.
  await expect.poll(() => shop.phase("drained"), { timeout: 60_000 }).toBe("Running");
  const drain = ["drain", "node2", "--pod-selector=job-name=drained", "--timeout=60s"];
  try {
    await expect(lab.kubectl(drain)).rejects.toThrow(
      "cannot delete Pods with local storage (use --delete-emptydir-data to override)",
    );
    expect(await shop.phase("drained")).toBe("Running");
    await lab.kubectl([...drain, "--delete-emptydir-data"]);
  } finally {
    await lab.kubectl(["uncordon", "node2"]);
  }
  // The lease lasts an hour, so this Job can run only if it was released.
  await shop.job("next", { steps: 1 });
  await shop.completes("next");
  expect(await shop.turns()).toMatchObject([{ job: "drained" }, { job: "next", token: "2" }]);
});

if (isLongRun)
  test("doctor detects a firewalled webhook port, and its command switches to port 10250", async () => {
    const namespace = await lab.namespace("firewall");
    const flags = ["-n", namespace, "--kubeconfig", lab.kubeconfig, "--context", lab.context];
    const doctor = (...more: string[]) => cli(["doctor", ...more, ...flags], { version: releaseVersion });
    // Services are reached through the first node.
    const firewall = await lab.node(1).closePort(8443);
    try {
      const { code, stdout } = await doctor();
      expect(code).toBe(1);
      const [, command = ""] =
        /^ {2}error +FL015 .*\n.*\(context deadline exceeded\).*\n +> helm (upgrade .* --set port=10250)$/m.exec(
          stdout,
        ) ?? [];
      expect(stdout).toContain("If you installed from a clone, use charts/fenceline");
      await helm(
        lab,
        command.split(" ").map((word) => (word.includes("$RELEASE") ? chart : word)),
      );
      expect((await doctor("--wait", "120")).stdout).not.toMatch(/^ {2}(error|not checked) /m);
    } finally {
      await firewall.heal();
      await upgrade(lab, releaseVersion);
    }
  });

if (isLongRun)
  test("controllers and agents run with a platform-assigned UID and group 0", async () => {
    const assigned = { runAsUser: 1_000_680_000, runAsGroup: 0, fsGroup: 1_000_680_000 };
    // Simulates the security context that OpenShift admission assigns.
    const setSecurityContext = (securityContext: Partial<Record<keyof typeof assigned, number | null>>) => {
      const patch = { spec: { template: { spec: { securityContext } } } };
      return lab.kubectl(["patch", ...deployment, "--patch", JSON.stringify(patch)]);
    };
    await upgrade(lab, releaseVersion, { openshift: true });
    try {
      await setSecurityContext(assigned);
      await roll(lab);
      const shop = await openShop();
      await shop.job("any-user", {
        steps: 2,
        spec: { securityContext: { runAsNonRoot: true, ...assigned } },
      });
      await shop.completes("any-user");
      expect(await shop.turns()).toEqual([{ job: "any-user", token: "1", rows: 2 }]);
      await expect.poll(() => shop.holder(), slowly).toBeUndefined();
    } finally {
      await setSecurityContext({ runAsUser: null, runAsGroup: null, fsGroup: null });
      await upgrade(lab, releaseVersion, { openshift: false });
    }
  });
