import { randomBytes } from "node:crypto";
import { beforeAll, beforeEach, describe, expect, test } from "vitest";
import { confirmDelete, sequenceName } from "../../../src/api/names.ts";
import { sharedCluster } from "../../harness/local-cluster/shared.ts";
import {
  kubectlWith,
  patchStatus,
  expectRejection,
  resource as fencedResource,
  asFenceline,
} from "../crds/support.ts";
import { installAndEnforcePolicies, lease, sequence, waitForPermission } from "./support.ts";

const cluster = sharedCluster();
let resource: `${string}/${string}`;
let name: string;

beforeAll(() => installAndEnforcePolicies(cluster));
beforeEach(() => {
  resource = `shop/orders-${randomBytes(4).toString("hex")}`;
  name = sequenceName(resource);
});

const create = (as: readonly string[] = asFenceline) =>
  kubectlWith(cluster, ["create", "-f", "-", ...as], sequence(resource));
const uid = () => cluster.kubectl(["get", "fs", name, "--output=jsonpath={.metadata.uid}"]);
const remove = (as: readonly string[] = []) => cluster.kubectl(["delete", "fs", name, ...as]);
const confirm = (as: readonly string[] = []) =>
  cluster.kubectl(["annotate", "fs", name, `${confirmDelete}=${resource}`, ...as]);

/** Creates a user with full access to FencedSequences but without the `force` verb on FencedResources. */
const createSequenceAdmin = async (): Promise<string[]> => {
  const user = `keeper-${randomBytes(4).toString("hex")}`;
  const kinds = "fencedsequences.fenceline.dev,fencedsequences.fenceline.dev/status";
  await cluster.kubectl(["create", "clusterrole", user, "--verb=*", `--resource=${kinds}`]);
  await cluster.kubectl(["create", "clusterrolebinding", user, `--clusterrole=${user}`, `--user=${user}`]);
  const as = [`--as=${user}`];
  await waitForPermission(cluster, as, "update", "fencedsequences.fenceline.dev", "--subresource=status");
  return as;
};

test("only Fenceline may create a FencedSequence", async () => {
  expect(await expectRejection(create([]))).toContain(
    "sequences are created only by Fenceline: create a FencedResource instead",
  );
  await create();
});

describe("deleting a FencedSequence", () => {
  test("requires the confirmation printed in the error, even for Fenceline", async () => {
    await create();
    const command = `kubectl annotate fencedsequence ${name} ${confirmDelete}=${resource}`;
    for (const as of [[], asFenceline])
      expect(await expectRejection(remove(as))).toContain(
        `tokens of ${resource} may be reissued without this sequence. To confirm: ${command}`,
      );
    await cluster.kubectl(command.split(" ").slice(1));
    await remove();
    expect(await expectRejection(uid())).toContain("NotFound");
  });

  test("is denied with the confirmation for another resource", async () => {
    await create();
    await cluster.kubectl(["annotate", "fs", name, `${confirmDelete}=shop/other`]);
    expect(await expectRejection(remove())).toContain("may be reissued without this sequence");
  });

  test("is allowed for Fenceline after it adds the confirmation", async () => {
    await create();
    await confirm(asFenceline);
    expect(await remove(asFenceline)).toContain("deleted");
  });

  test("requires the force verb", async () => {
    await create();
    await confirm();
    const as = await createSequenceAdmin();
    expect(await expectRejection(remove(as))).toContain(
      `may not delete the sequence of ${resource}: it needs the verb force on this FencedResource`,
    );
  });

  test("is denied for an unconfirmed collection delete", async () => {
    await create();
    await cluster.kubectl(["label", "fs", name, `test=${name.slice(0, 40)}`]);
    const path = `/apis/fenceline.dev/v1alpha1/fencedsequences?labelSelector=test%3D${name.slice(0, 40)}`;
    for (const as of [[], asFenceline])
      expect(await expectRejection(cluster.kubectl(["delete", "--raw", path, ...as]))).toContain(
        "may be reissued without this sequence",
      );
    expect(await uid()).not.toBe("");
  });

  test("is denied for the garbage collector", async () => {
    await create();
    const owner = { apiVersion: "v1", kind: "ConfigMap", name: "gone", uid: crypto.randomUUID() };
    const owned = JSON.stringify({ metadata: { ownerReferences: [owner] } });
    await cluster.kubectl(["patch", "fs", name, "--type=merge", "-p", owned]);
    const collector = ["--as=system:serviceaccount:kube-system:generic-garbage-collector"];
    expect(await expectRejection(remove(collector))).toContain("may not delete the sequence of");
  });
});

describe("CRD deletion", () => {
  const dryRun = ["--dry-run=server"];
  const everyDefinition =
    "/apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All&labelSelector=app.kubernetes.io%2Fname%3Dfenceline";

  test.each([
    ["fencedresources.fenceline.dev", "ends all leases"],
    ["fencedsequences.fenceline.dev", "tokens of every resource may be reissued without their sequences"],
    ["fencedtasks.fenceline.dev", "with its result and checkpoint"],
  ])("%s is deleted only when confirmed, by name or as part of a collection", async (kind, risk) => {
    const message = `${risk}. To confirm: kubectl annotate crd ${kind} ${confirmDelete}=${kind}`;
    expect(await expectRejection(cluster.kubectl(["delete", "crd", kind, ...dryRun]))).toContain(message);
    expect(
      await expectRejection(
        cluster.kubectl(["delete", "--raw", `${everyDefinition}&fieldSelector=metadata.name%3D${kind}`]),
      ),
    ).toContain(message);
    await cluster.kubectl(["annotate", "crd", kind, `${confirmDelete}=${kind}`]);
    try {
      await cluster.kubectl(["delete", "crd", kind, ...dryRun]);
    } finally {
      await cluster.kubectl(["annotate", "crd", kind, `${confirmDelete}-`]);
    }
  });

  test("does not restrict unrelated CRDs", async () => {
    const version = {
      name: "v1",
      served: true,
      storage: true,
      schema: { openAPIV3Schema: { type: "object" } },
    };
    await cluster.apply({
      apiVersion: "apiextensions.k8s.io/v1",
      kind: "CustomResourceDefinition",
      metadata: { name: "widgets.example.com" },
      spec: {
        group: "example.com",
        scope: "Cluster",
        names: { kind: "Widget", plural: "widgets" },
        versions: [version],
      },
    });
    expect(await cluster.kubectl(["delete", "crd", "widgets.example.com"])).toContain("deleted");
  });
});

const status = async () => ({ base: "0", ceiling: "64", uid: await uid(), issuer: "a" });

describe("status", () => {
  const message = "status is written only by Fenceline: change spec instead";
  test("only Fenceline may write the status of a FencedSequence", async () => {
    await create();
    for (const as of [[], await createSequenceAdmin()])
      expect(await expectRejection(patchStatus(cluster, ["fs", name], await status(), as))).toContain(
        message,
      );
    await patchStatus(cluster, ["fs", name], await status());
  });

  test("only Fenceline may write the status of a FencedResource", async () => {
    const ns = await cluster.namespace("shop");
    await kubectlWith(cluster, ["create", "-f", "-"], fencedResource(ns, "orders"));
    const target = ["fr", "orders", "-n", ns];
    expect(await expectRejection(patchStatus(cluster, target, { guarantee: "Fenced" }, []))).toContain(
      message,
    );
    await patchStatus(cluster, target, { guarantee: "Fenced" });
  });

  test("rejects a sequence status with another object's UID, as in a restored backup", async () => {
    await create();
    expect(
      await expectRejection(
        patchStatus(cluster, ["fs", name], { ...(await status()), uid: crypto.randomUUID() }),
      ),
    ).toContain("status.uid must be the object's own metadata.uid");
  });
});

test("deleting a namespace removes its resources and Leases but keeps the sequence", async () => {
  const ns = await cluster.namespace("shop");
  resource = `${ns}/orders`;
  name = sequenceName(resource);
  await create();
  await kubectlWith(cluster, ["create", "-f", "-"], fencedResource(ns, "orders"));
  await kubectlWith(cluster, ["create", "-f", "-", ...asFenceline], lease(ns, "orders"));
  await cluster.kubectl(["delete", "namespace", ns, "--timeout=60s"]);
  expect(await expectRejection(cluster.kubectl(["get", "namespace", ns]))).toContain("NotFound");
  expect(await uid()).not.toBe("");
});
