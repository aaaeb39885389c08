/** Bound keys beside replicas and clients of the last 0.1.0 build, and through a rollback to it. */
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { connect as connectTcp, createServer, type Socket } from "node:net";
import { pipeline } from "node:stream";
import { expect, onTestFinished, test } from "vitest";
import { z } from "zod";
import { boundToLabel } from "../../../src/api/names.ts";
import { acquire, connect } from "../../../src/client/index.ts";
import { startApi } from "../../harness/local-cluster/api.ts";
import { fenceline } from "../../support/cli/process.ts";
import { heldBy, makeCaller } from "../../support/fenceline/caller.ts";
import { extractChart, rollBackChart, upgradeChart } from "../../support/fenceline/helm.ts";
import {
  type Controller,
  coordinatorCertificate,
  startController,
  workerToken,
} from "../../support/fenceline/install.ts";
import { installRelease } from "../../support/fenceline/released.ts";
import { accessFlags, holdKeys, leasesOf } from "../coordinator/bound-keys.ts";
import { readyResource } from "../coordinator/support.ts";

const release = "388092f";
const lease = { durationSeconds: 21, renewIntervalSeconds: 3, lockDelaySeconds: 0 };
/** A waiter that is still rejected after this time has outlasted the lease duration. */
const waitMs = 26_000;

/** A subprocess, because loading the CLI would stall the holder in this one. */
const cli = async (words: string[]) => {
  const run = fenceline(words);
  return { code: await run.ended, stdout: run.stdout(), stderr: run.stderr() };
};

/** Sends each new connection to the next replica, as a Service does. */
const startService = async () => {
  const sockets = new Set<Socket>();
  let replicas: Controller[] = [];
  let accepted = 0;
  const listener = createServer((socket) => {
    const { port } = new URL(replicas[accepted++ % replicas.length]?.server ?? "");
    sockets.add(socket);
    pipeline(socket, connectTcp(Number(port), "127.0.0.1"), socket, () => sockets.delete(socket));
  });
  await once(listener.listen(0, "127.0.0.1"), "listening");
  /** Also closes the open connections. */
  const route = (...to: Controller[]): void => {
    replicas = to;
    for (const socket of sockets) socket.destroy();
  };
  onTestFinished(() => {
    listener.close();
    route();
  });
  return {
    server: `https://127.0.0.1:${z.object({ port: z.number() }).parse(listener.address()).port}`,
    route,
  };
};

test("bound keys survive mixed replicas, a rollback to 0.1.0 and another upgrade", {
  timeout: 1_500_000,
}, async () => {
  await using cluster = await startApi();
  const program = await installRelease(release, cluster.access.cache);
  await upgradeChart(cluster, await extractChart(release, cluster.access.cache));
  await upgradeChart(cluster);
  const certificate = coordinatorCertificate();
  const start = async (replica: string, build?: string) => {
    const controller = await startController(cluster, { replica, certificate, program: build });
    onTestFinished(() => controller.kill());
    return controller;
  };
  const current = await start("current");
  const resource = await readyResource(cluster, { keys: {}, lease });
  const old = await start("released", program);
  const leases = leasesOf(cluster, resource);
  const { namespace } = leases;
  const operator = ["--clusterrole=fenceline-admin", `--serviceaccount=${namespace}:worker`];
  await cluster.kubectl(["create", "rolebinding", "operator", "-n", namespace, ...operator]);
  const service = await startService();
  const access = {
    ...service,
    caFile: current.caFile,
    tokenFile: await workerToken(cluster, namespace, "worker"),
  };
  const bearer = await readFile(await workerToken(cluster, namespace, "waiter"), "utf8");
  const acquireAt = async (replica: Controller, key: string, wait = waitMs) => {
    const caller = makeCaller({ ...replica, bearer });
    try {
      return await caller.acquire(resource, { key, waitMs: wait });
    } finally {
      await caller.close();
    }
  };
  const expectHeld = async (replica: Controller, key: string) =>
    expect((await acquireAt(replica, key)).body).toMatchObject({ code: "busy" });

  service.route(current);
  const client = connect(access);
  onTestFinished(() => client.close());
  const hold = (key: string) => acquire(client, resource, { key });
  await using a = await hold("a");
  await using b = await hold("b");
  await using toRelease = await hold("released");
  await using toForce = await hold("forced");
  const keys = ["a", "b", "released", "forced"];
  const expectNoLoss = () => expect([a, b].map(({ lost }) => lost.reason)).toEqual([undefined, undefined]);

  // Each replica must respect renewals that only the other one receives. A released client renews each key.
  const releasedClient = await holdKeys({ ...access, server: current.server }, resource, ["x", "y"], program);
  await leases.expectRenewedTogether(keys);
  await Promise.all([expectHeld(old, "a"), expectHeld(current, "x")]);
  expect((await leases.ofKeys(["x", "y"])).map(({ metadata }) => metadata.labels?.[boundToLabel])).toEqual([
    undefined,
    undefined,
  ]);
  expect(releasedClient.child.exitCode).toBeNull();
  releasedClient.child.kill("SIGKILL");
  service.route(old);
  await expectHeld(current, "a");
  service.route(old, current);
  await Promise.all([expectHeld(old, "a"), expectHeld(current, "b")]);
  expectNoLoss();

  service.route(current);
  const doomed = await holdKeys(access, resource, ["dead", "dead-too"]);
  await leases.expectRenewedTogether([...keys, "dead", "dead-too"]);
  await rollBackChart(cluster);
  doomed.child.kill("SIGKILL");
  service.route(old);
  await current.stop();
  await Promise.all([expectHeld(old, "a"), expectHeld(old, "dead")]);
  expectNoLoss();

  // The documented procedure for a rollback to 0.1.0.
  const guide = await readFile(new URL("../../../docs/releases/0.2.0.md", import.meta.url), "utf8");
  const documented = (command: string): string[] => {
    expect(guide).toContain(`${command}\n`);
    return command.replace("shop/accounts", resource).split(" ").slice(1);
  };
  const target = ["--kubeconfig", cluster.kubeconfig, "--context", cluster.context];
  const { stdout } = await cli([...documented("fenceline get shop/accounts --keys"), ...target]);
  expectNoLoss();
  expect(stdout.match(/(?<=^")[^"xy]+(?=".*\(expired\))/gm)).toEqual(["dead", "dead-too"]);
  const force = documented("fenceline release shop/accounts --key 42 --force --reason rollback");
  const forceRelease = (key: string) =>
    cli([...force.map((word) => (word === "42" ? key : word)), ...target, ...accessFlags(access)]);
  expect(await Promise.all(["dead", "forced"].map(forceRelease))).toMatchObject([{ code: 0 }, { code: 0 }]);
  expect((await acquireAt(old, "dead", 30_000)).status).toBe(200);
  expect(toForce.lost.reason).toMatchObject({ reason: "forced" });
  await toRelease.release();
  expect(BigInt(heldBy(await acquireAt(old, "released", 0)).token)).toBeGreaterThan(toRelease.token);
  expect(await leases.heartbeats()).toHaveLength(2);
  await cluster.kubectl(documented("kubectl delete lease -A -l fenceline.dev/heartbeat-of"));
  expect(await leases.heartbeats()).toEqual([]);

  // The bindings that remain name deleted heartbeats.
  await upgradeChart(cluster);
  const upgraded = await start("upgraded");
  service.route(upgraded);
  await old.stop();
  await leases.expectRenewedTogether(["a", "b"]);
  expect((await acquireAt(upgraded, "dead-too", 30_000)).status).toBe(200);
  expect((await acquireAt(upgraded, "forced", 30_000)).status).toBe(200);
  await expectHeld(upgraded, "a");
  expectNoLoss();
});
