/** Runs CLI commands against the coordinator from outside the cluster, using only a kubeconfig. */
import { writeFileSync } from "node:fs";
import path from "node:path";
import { test } from "vitest";
import { sharedNodes } from "../../harness/local-cluster/shared.ts";
import { sharedInstallation } from "../../support/e2e/shared-installation.ts";
import { operatorKubeconfig } from "../../support/fenceline/operator.ts";
import { cli } from "../../support/cli/in-process.ts";

const lab = sharedNodes();
const { openShop } = sharedInstallation(lab);

test("an operator force-releases a pod's lease, and a local exec acquires it next", async ({
  expect,
  onTestFinished,
}) => {
  const shop = await openShop({ durationSeconds: 180, renewIntervalSeconds: 5 });
  await shop.job("import");
  expect(await shop.writes("import")).toBe("1");
  await shop.kubectl("create", "serviceaccount", "operator");
  const account = `--serviceaccount=${shop.namespace}:operator`;
  await shop.kubectl("create", "rolebinding", "operator", "--clusterrole=admin", account);
  const cluster = ["--kubeconfig", lab.kubeconfig, "--context", lab.context];
  const flags = [...cluster, "--service-account", "operator"];
  const { metadata } = await shop.pod("import");
  const alice = ["--kubeconfig", await operatorKubeconfig(lab, "alice", shop.namespace)];
  const taken = await cli(["release", shop.resource, "--force", "--reason", "the node is gone", ...alice]);
  expect(taken).toEqual({
    code: 0,
    stdout: `${shop.resource}: force-released from ${metadata.name} (token 1)\n`,
    stderr: "",
  });
  const history = async () => (await cli(["history", shop.resource, ...alice])).stdout;
  await expect.poll(history, { timeout: 30_000 }).toMatch(/alice.*the node is gone/);
  const done = path.join(lab.folder, `${shop.namespace}-done`);
  const finish = () => writeFileSync(done, "");
  onTestFinished(finish);
  const command = ["sh", "-c", 'until [ -e "$0" ]; do sleep 0.2; done', done];
  const running = cli(["exec", "--resource", shop.resource, ...flags, "--", ...command], { process });
  const state = async () => (await cli(["get", shop.resource, "-o", "json", ...cluster])).stdout;
  await expect.poll(state, { timeout: 30_000 }).toContain('"highestToken": "2"');
  // Replace the controller pods while the command is connected to one of them.
  const pods = ["pods", "-l", "app.kubernetes.io/name=fenceline", "-n", "fenceline-system"];
  await lab.kubectl(["delete", ...pods]);
  await lab.kubectl(["rollout", "status", "deployment/fenceline", "-n", "fenceline-system", "--timeout=90s"]);
  finish();
  const { code, stderr } = await running;
  expect(stderr).toContain(`fenceline: ${shop.resource}: granted token 2 (Fenced)\n`);
  expect(stderr).toContain(`fenceline: ${shop.resource}: released token 2\n`);
  expect(code).toBe(0);
});
