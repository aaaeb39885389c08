/** Workloads that were not written for Fenceline, on real kubelets. matrix.test.ts covers every combination. */
import { beforeAll, describe, test } from "vitest";
import { sharedNodes } from "../../harness/local-cluster/shared.ts";
import { ensureInstalled } from "../../support/e2e/installation.ts";
import {
  logStart,
  openWorkloads,
  probedApp,
  shell,
  sidecar,
  withNewToken,
  work,
} from "../../support/e2e/workloads.ts";
import { isLongRun } from "../../support/long-run.ts";

const lab = sharedNodes({ concurrent: true });
beforeAll(() => ensureInstalled(lab));
const slowly = { timeout: 150_000, interval: 1000 };
const agent = "fenceline-agent";

describe.concurrent("pod lifecycle", { timeout: 300_000 }, () => {
  test("a replica with its own probes is stopped on loss and restarts only with the lease", async ({
    expect,
  }) => {
    await using ns = await openWorkloads(lab);
    await ns.create("Deployment", "web", {}, { containers: [probedApp] });
    const token = await ns.token("web");
    await expect.poll(() => ns.log("web"), slowly).toContain(`start ${token}\n`);
    await ns.suspend(true);
    await ns.loseLease();
    await expect
      .poll(() => ns.states("web"), { ...slowly, interval: 250 })
      .toMatchObject([{ state: "Gated" }]);
    await expect.poll(() => ns.log("web", agent), slowly).toContain("contending for the lease again");
    expect(await ns.states("web")).toMatchObject([{ running: [] }]);
    await ns.suspend(false);
    await expect.poll(() => ns.log("web"), slowly).toMatch(withNewToken("start", token));
    expect(await ns.states("web")).toMatchObject([{ running: ["app/1"] }]);
    expect(await ns.log("web", agent)).not.toContain("HTTP status");
  });

  test("a holder with a missing image is reported, yields, and runs once the image is fixed", async ({
    expect,
  }) => {
    await using ns = await openWorkloads(lab);
    const containers = [shell("app", logStart, { image: "busybox:typo", imagePullPolicy: "Never" })];
    await ns.create("Job", "typo", { "yield-after": "15" }, { containers });
    const token = await ns.token("typo");
    const stuck = "Stuck (container app: ErrImageNeverPull)";
    await expect.poll(() => ns.fenceline("why", "r"), slowly).toContain(`Its pod is ${stuck}.`);
    await expect.poll(() => ns.get("events"), slowly).toContain(`was ${stuck} for 15 s`);
    await expect.poll(() => ns.log("typo", agent), slowly).toContain('"reason":"forced"');
    await ns.kubectl("set", "image", `pod/${await ns.podName("typo")}`, "app=busybox:1");
    await expect.poll(() => ns.log("typo"), slowly).toMatch(withNewToken("start", token));
  });

  if (isLongRun)
    test("a crash-looping holder is reported by doctor and yields to a waiter", async ({ expect }) => {
      await using ns = await openWorkloads(lab);
      await ns.create(
        "StatefulSet",
        "broken",
        { "yield-after": "5" },
        { containers: [shell("app", "exit 1")] },
      );
      await expect.poll(() => ns.states("broken"), slowly).toMatchObject([{ state: "Stuck" }]);
      await expect
        .poll(() => ns.fenceline("doctor", "-o", "json"), slowly)
        .toContain("held by pod broken-0, which is Stuck (container app: CrashLoopBackOff)");
      const token = await ns.token("broken");
      await ns.create("Deployment", "standby", { wait: "Start" });
      await expect.poll(() => ns.log("standby"), slowly).toMatch(withNewToken("held", token));
    });

  if (isLongRun)
    test("a pod with a missing Secret yields its turn, a standby with a missing image takes none, and both run once repaired", async ({
      expect,
    }) => {
      await using ns = await openWorkloads(lab);
      await ns.suspend(true);
      const envFrom = [{ secretRef: { name: "late" } }];
      await ns.create("Job", "secret", {}, { containers: [shell("app", logStart, { envFrom })] });
      const containers = [shell("app", work, { image: "busybox:typo", imagePullPolicy: "Never" })];
      await ns.create("Job", "standby", { wait: "Start", "on-loss": "Report" }, { containers });
      await expect.poll(() => ns.log("standby", agent), slowly).toContain("leaving the queue");
      await ns.suspend(false);
      const token = await ns.token("secret");
      await ns.create("Job", "healthy", {}, { containers: [shell("app", logStart)] });
      await expect.poll(() => ns.log("healthy"), slowly).toMatch(withNewToken("start", token));
      await expect.poll(() => ns.get("events"), slowly).toContain("CreateContainerConfigError) for 5 s");
      expect(await ns.log("standby", agent)).not.toContain('"msg":"granted"');
      expect(await ns.fenceline("why", "r")).toContain("needs it but cannot run");

      await ns.kubectl("create", "secret", "generic", "late");
      await expect.poll(() => ns.log("secret"), slowly).toMatch(withNewToken("start", token));
      await ns.kubectl("set", "image", `pod/${await ns.podName("standby")}`, "app=busybox:1");
      await expect.poll(() => ns.log("standby"), slowly).toMatch(withNewToken("held", token));
    });

  test("the lease is released when the token holders have exited, and the other containers finish", async ({
    expect,
  }) => {
    await using ns = await openWorkloads(lab);
    await ns.kubectl("patch", "fr/r", "--type=merge", "-p", '{"spec":{"lease":{"durationSeconds":60}}}');
    const upload = shell("upload", "until [ -e /tmp/go ]; do sleep 1; done");
    await ns.create(
      "FencedTask",
      "pay",
      { containers: "app" },
      { containers: [shell("app", logStart), upload], nodeName: lab.node(2).name },
    );
    const token = await ns.token("pay");
    await ns.create(
      "Deployment",
      "web",
      { containers: "migrate" },
      {
        initContainers: [shell("migrate", logStart)],
        containers: [shell("app", "sleep 900")],
        terminationGracePeriodSeconds: 1,
        nodeName: lab.node(1).name,
      },
    );
    await expect.poll(() => ns.log("web", "migrate"), slowly).toMatch(withNewToken("start", token));
    for (const name of ["pay", "web"])
      await expect.poll(() => ns.log(name, agent), slowly).toContain("the pod no longer needs the lease");
    expect(await ns.log("pay", agent)).toContain('"reason":"released"');
    expect(await ns.fenceline("why", "r")).toMatch(/is not held[^]*no longer needs it[^]*remaining: upload/);
    expect(await ns.pods("web")).toMatchObject([
      { status: { containerStatuses: [{ restartCount: 0, state: { running: {} } }] } },
    ]);
    await ns.kubectl("exec", await ns.podName("pay"), "-c", "upload", "--", "touch", "/tmp/go");
    await expect
      .poll(() => ns.status("fencedtasks/pay"), slowly)
      .toMatchObject({ state: "Succeeded", attemptsStarted: 1 });

    const earlier = await ns.token("web");
    await lab.node(1).killSandboxes(ns.namespace);
    await expect.poll(() => ns.log("web", "migrate"), slowly).toMatch(withNewToken("start", earlier));
  });

  if (isLongRun)
    test("a loss during an init container delays the application until the lease is held again", async ({
      expect,
    }) => {
      await using ns = await openWorkloads(lab);
      const migrate = shell("migrate", `${logStart}; while [ -e $FENCELINE_DIR/r/token ]; do sleep 1; done`);
      await ns.create(
        "Job",
        "job",
        { containers: "migrate,app" },
        { initContainers: [migrate], containers: [shell("app", logStart)] },
      );
      const token = await ns.token("job");
      await expect.poll(() => ns.log("job", "migrate"), slowly).toBe(`start ${token}\n`);
      await ns.loseLease();
      await expect.poll(() => ns.states("job"), slowly).toMatchObject([{ outcome: "Succeeded" }]);
      expect(await ns.log("job")).toMatch(withNewToken("start", token));
    });

  if (isLongRun)
    test("a task with a mesh proxy and a slowly draining sidecar succeeds in one attempt", async ({
      expect,
    }) => {
      await using ns = await openWorkloads(lab);
      const drain = shell("drain", `trap 'sleep 6; ${logStart}; exit 0' TERM; sleep 900 & wait`, {
        restartPolicy: "Always",
      });
      await ns.create(
        "FencedTask",
        "pay",
        { containers: "drain,app" },
        { initContainers: [drain, sidecar("linkerd-proxy")], containers: [shell("app", "sleep 2")] },
      );
      await expect.poll(() => ns.status("fencedtasks/pay"), slowly).toMatchObject({ state: "Succeeded" });
      await expect.poll(() => ns.pods("pay"), slowly).toMatchObject([{ status: { phase: "Succeeded" } }]);
      expect(await ns.log("pay", "drain")).toBe(`start ${await ns.token("pay")}\n`);
      expect(await ns.log("pay", agent)).toContain("released the lease");
    });

  if (isLongRun)
    test("a Guaranteed pod keeps its QoS class and survives an agent crash", async ({ expect }) => {
      await using ns = await openWorkloads(lab);
      const resources = { limits: { cpu: "200m", memory: "32Mi" } };
      await ns.create("Job", "job", {}, { containers: [shell("app", work, { resources })] });
      await expect.poll(() => ns.log("job"), slowly).toMatch(/^held \d+$/m);
      const name = await ns.podName("job");
      expect(JSON.parse(await ns.get(`pods/${name}`)).status.qosClass).toBe("Guaranteed");
      await lab.pod(ns.namespace, name).kill(agent);
      await expect
        .poll(() => ns.pods("job"), slowly)
        .toMatchObject([
          { status: { initContainerStatuses: [{ restartCount: 1, started: true }, { restartCount: 0 }] } },
        ]);
      expect(await ns.states("job")).toMatchObject([{ running: ["app/0"] }]);
    });

  if (isLongRun)
    test("a pod runs under a LimitRange, and its kubectl debug copy does not acquire", async ({ expect }) => {
      await using ns = await openWorkloads(lab);
      const limit = {
        type: "Container",
        max: { cpu: "400m", "ephemeral-storage": "10Mi" },
        min: { cpu: "50m" },
        defaultRequest: { cpu: "100m" },
        maxLimitRequestRatio: { cpu: "4" },
      };
      await lab.apply({
        apiVersion: "v1",
        kind: "LimitRange",
        metadata: { name: "limits", namespace: ns.namespace },
        spec: { limits: [limit] },
      });
      await ns.create("CronJob", "job", {}, { containers: [shell("app", logStart)] });
      await expect.poll(() => ns.log("job"), slowly).toBe(`start ${await ns.token("job")}\n`);
      await ns.kubectl(
        "debug",
        await ns.podName("job"),
        "--copy-to=copy",
        "--container=app",
        "--",
        "sh",
        "-c",
        logStart,
      );
      await expect.poll(() => ns.get("pods/copy/log?container=app").catch(String), slowly).toBe("start \n");
      expect(await ns.get(`pods/copy/log?container=${agent}`)).not.toContain('"msg":"granted"');
    });
});
