/** A Django application with one owner role uses fenced transactions in pods, set up as the guide says. */
import path from "node:path";
import { beforeAll, expect, inject, onTestFinished, test } from "vitest";
import { applicationFile } from "../../applications/installed.ts";
import { writePythonImage } from "../../harness/local-cluster/images.ts";
import { sandboxAddress } from "../../harness/local-cluster/node.ts";
import { sharedNodes } from "../../harness/local-cluster/shared.ts";
import { clientPrograms } from "../../harness/postgres-servers/installed.ts";
import {
  bankLibraries,
  bankVariables,
  connectBank,
  manage,
  slowly,
  useAdminPages,
} from "../../support/django-bank.ts";
import { openGuideShell } from "../../support/e2e/guide-shell.ts";
import { ensureInstalled } from "../../support/e2e/installation.ts";
import { startReachable } from "../../support/e2e/shop.ts";

const lab = sharedNodes({ concurrent: true });
const image = "localhost/django-bank:1";
const kubectl = (...args: string[]) => lab.kubectl(["-n", "bank", ...args]);

const loadImage = async () => {
  const archive = path.join(inject("postgres").folder, "django-bank.tar");
  const sources = [...bankLibraries.map((directory) => `${directory}/.`), applicationFile("bank")];
  await writePythonImage(archive, image, sources);
  await Promise.all(lab.nodes.map((node) => node.load(archive)));
};

beforeAll(() => Promise.all([ensureInstalled(lab), loadImage()]), 600_000);

const container = (name: string, ...args: string[]) => ({
  name,
  image,
  command: ["python3", "-m", "django", ...args],
  envFrom: [{ secretRef: { name: "bank" } }],
  volumeMounts: [{ name: "bytecode", mountPath: "/bytecode" }],
});

const volumes = [{ name: "bytecode", emptyDir: {} }];

/** The web tier has no label, annotation or permission of Fenceline. */
const webPod = {
  apiVersion: "v1",
  kind: "Pod",
  metadata: { name: "web", namespace: "bank" },
  spec: {
    volumes,
    initContainers: [container("migrate", "migrate"), container("user", "createsuperuser", "--noinput")],
    containers: [
      {
        ...container("web", "runserver", "--noreload", "0.0.0.0:8000"),
        readinessProbe: { tcpSocket: { port: 8000 }, periodSeconds: 1 },
      },
    ],
  },
};

const jobPod = (name: string, ...flags: string[]) => ({
  apiVersion: "v1",
  kind: "Pod",
  metadata: {
    name,
    namespace: "bank",
    labels: { "fenceline.dev/inject": "true" },
    annotations: { "fenceline.dev/on-demand": "accounts" },
  },
  spec: {
    volumes,
    serviceAccountName: "fenceline-accounts-worker",
    restartPolicy: "Never",
    containers: [container("job", "close_month", "1", name, ...flags)],
  },
});

const readResult = (pod: string) => kubectl("logs", pod, "-c", "job").catch(() => "");

test("a frozen Django job commits nothing, while the admin pages and migrations work unchanged", {
  timeout: 400_000,
}, async () => {
  await using server = await startReachable(inject("postgres"));
  await server.admin(async (client) => {
    await client.query("create role app login");
    await client.query("create database bank owner app");
  });
  const url = (role: string) => `postgres://${role}@${sandboxAddress}:${server.port}/bank?sslmode=disable`;
  const DATABASE_URL = url("app");
  await Promise.all([
    manage({ DATABASE_URL }, "migrate", "bank", "0001").succeeded(),
    kubectl("create", "namespace", "bank"),
  ]);
  onTestFinished(async () => void (await kubectl("delete", "namespace", "bank", "--wait=false")));

  const shell = await openGuideShell(lab, "bank", [clientPrograms()]);
  await shell.run("docs/guides/transactions.md", "--output-dir fence-accounts", {
    FENCELINE_DATABASE_URL: url("postgres"),
  });
  const stringData = { ...bankVariables, DATABASE_URL, PYTHONPYCACHEPREFIX: "/bytecode" };
  await lab.apply(
    { apiVersion: "v1", kind: "Secret", metadata: { name: "bank", namespace: "bank" }, stringData },
    webPod,
  );
  await kubectl("wait", "pod/web", "--for=condition=Ready", "--timeout=180s");
  expect(await kubectl("logs", "web", "-c", "migrate")).toContain("bank.0002_change... OK");
  await using bank = await connectBank(DATABASE_URL);
  await useAdminPages(`http://${await kubectl("get", "pod/web", "-o=jsonpath={.status.podIP}")}:8000`, bank);

  await bank.pauseJobs();
  await lab.apply(jobPod("stale", "--pause=during"));
  await expect.poll(bank.countPausedJobs, slowly).toBe(1);
  const stale = lab.pod("bank", "stale");
  await stale.freeze();
  // The successor deletes rows that the frozen job has locked, so it commits only if that session is terminated.
  await lab.apply(jobPod("new"));
  await expect.poll(bank.listStatements, slowly).toContain("alice/new/new");
  await bank.resumeJobs();
  await stale.thaw();

  await expect.poll(() => readResult("stale"), slowly).toMatch(/^lost: terminating connection/);
  expect(await bank.listStatements()).toEqual(["/summary of new/", "alice/new/new"]);
  expect(await kubectl("get", "fr/accounts", "-o=jsonpath={.status.guarantee}")).toBe("Transactional");
});
