/**
 * Runs the commands of docs/operations/upgrade.md against the chart, image and guard of each released commit, while
 * pods of that commit write. The images are built beforehand, because the sandbox has no network: run this file with
 * `npm run test:long -- --level e2e --filter installation/upgrade`.
 */
import { rename, symlink, writeFile } from "node:fs/promises";
import path from "node:path";
import { afterAll, beforeAll, expect, inject, test } from "vitest";
import { chart } from "../../../deploy/render.ts";
import { systemNamespace } from "../../../src/api/names.ts";
import { releaseVersion } from "../../../src/api/release.ts";
import { migrations } from "../../../src/postgres/migrations.ts";
import { repository } from "../../harness/local-cluster/image.ts";
import { sandboxAddress } from "../../harness/local-cluster/node.ts";
import { until } from "../../harness/local-cluster/process.ts";
import {
  buildReleasedImage,
  releasedCommits,
  releasedRepository,
} from "../../harness/local-cluster/released-image.ts";
import { sharedNodes } from "../../harness/local-cluster/shared.ts";
import type { PostgresServer } from "../../harness/postgres-servers/server.ts";
import { openGuideShell } from "../../support/e2e/guide-shell.ts";
import { deleteTestNamespaces, helm, loadImage, release } from "../../support/e2e/installation.ts";
import { bundleScript, declareResources, Shop, startReachable } from "../../support/e2e/shop.ts";
import { extractChart } from "../../support/fenceline/helm.ts";
import { createLogins, FencedDatabase } from "../../support/postgres/world.ts";

const lab = sharedNodes();
const guide = "docs/operations/upgrade.md";
const slowly = { timeout: 120_000, interval: 500 };
const lease = { durationSeconds: 30, renewIntervalSeconds: 3 };
const noTimeouts = { NO_TIMEOUTS: "1" };
const keysWorker = await bundleScript("keys.mjs");
const resumable = await bundleScript("resumable.mjs");
const currentImage = `${repository}:${releaseVersion}`;
let shell: Awaited<ReturnType<typeof openGuideShell>>;

/** Follows the guide, so that a released chart, or the next test file, starts on a cluster without Fenceline. */
const uninstall = async () => {
  // An earlier file can leave the CRDs without a Helm release.
  const crds = await lab.kubectl(["get", "crd", "-l=app.kubernetes.io/name=fenceline", "-o=name"]);
  if (crds.trim() === "") return;
  await deleteTestNamespaces(lab);
  if ((await helm(lab, ["list", "--short"])).trim() !== "") await shell.run(guide, "helm uninstall");
  // The API server stops enforcing the policy that protects the CRDs asynchronously.
  const dryRun = ["delete", "crd", "-l=app.kubernetes.io/name=fenceline", "--dry-run=server"];
  await until("the CRDs to be deletable", slowly.timeout, () => lab.kubectl(dryRun).catch(() => undefined));
  await shell.run(guide, "kubectl delete crd");
};

beforeAll(async () => {
  await loadImage(lab, releaseVersion);
  shell = await openGuideShell(lab, "upgrade");
  await helm(lab, ["package", chart, "--destination", shell.directory]);
  const archive = (name: string) => path.join(shell.directory, `${name}-${releaseVersion}.tgz`);
  await rename(archive("fenceline"), archive("fenceline-chart"));
  await symlink(path.dirname(chart), path.join(shell.directory, "charts"));
}, 900_000);
afterAll(uninstall);

const installChart = async (commit: string) => {
  const archive = await buildReleasedImage(commit);
  for (const node of lab.nodes) await node.load(archive);
  const image = `--set=image.repository=${releasedRepository},image.tag=${commit}`;
  const from = await extractChart(commit, lab.folder);
  await helm(lab, ["install", release, from, image, "--create-namespace", "--wait"]);
};

/** Guards a table with the CLI in `image`. */
const openShop = async (
  namespace: string,
  db: FencedDatabase,
  name: string,
  image: string,
  keyColumn?: "key",
): Promise<Shop> => {
  const shop = new Shop(lab, namespace, db, name, await db.as("postgres"));
  await db.admin.query(
    `create table ${shop.table} (id bigint generated always as identity, token bigint, pod text, step int, key text)`,
  );
  const url = `postgres://postgres@${sandboxAddress}:${db.server.port}/${db.name}?sslmode=disable`;
  const command = ["node", "/app/bin/fenceline.js", "guard", "install"];
  const args = ["--table", shop.table, "--resource", shop.resource];
  if (keyColumn !== undefined) args.push("--key-column", keyColumn);
  await shop.job(`guard-${name}`, {
    labels: {},
    container: { image, command, args },
    env: { FENCELINE_DATABASE_URL: url },
  });
  await shop.completes(`guard-${name}`);
  await db.admin.query(`${createLogins}; grant select, insert on ${shop.table} to worker`);
  await declareResources(lab, namespace, db, [shop], lease, keyColumn);
  return shop;
};

const createDatabase = async (server: PostgresServer) => {
  await server.admin((client) => client.query("create database shop"));
  await writeFile(path.join(shell.directory, "admin.url"), server.url("postgres", "shop"));
  return new FencedDatabase(server, "shop", await server.connect("shop"));
};

const readSchemaVersion = async ({ admin }: FencedDatabase): Promise<unknown> =>
  (await admin.query("select max(version) as version from fenceline.migration")).rows[0].version;

const expectFenced = (shop: Shop) =>
  expect
    .poll(() => shop.kubectl("get", `fr/${shop.name}`, "-o=jsonpath={.status.guarantee}"), slowly)
    .toBe("Fenced");

/** Asserts that the first holder renews and writes, and has been the only writer. */
const expectUndisturbed = async (shop: Shop, job: string) => {
  await shop.renews(2);
  const { length } = await shop.rows();
  await expect.poll(async () => (await shop.rows()).length, slowly).toBeGreaterThan(length);
  expect(await shop.turns()).toMatchObject([{ job, token: "1" }]);
  await expectFenced(shop);
};

const expectNoFailure = async (shop: Shop, job: string) => {
  expect(await shop.states(job)).not.toContain("lost");
  expect((await shop.log(job)).match(/^write \d+ \d+ (?!ok$).*/gm)).toBeNull();
};

/** Waits until the replicas of the previous revision have exited, so that none of them serves a request. */
const expectControllers = (image: string) => {
  const list = ["get", "pods", "-n", systemNamespace, "-o=jsonpath={.items[*].spec.containers[0].image}"];
  return expect.poll(() => lab.kubectl(list), slowly).toBe(`${image} ${image}`);
};

/** Freezes the released holder. The released waiter takes over, followed by a new pod. */
const expectTakeover = async (shop: Shop) => {
  await expectNoFailure(shop, "holder");
  await using frozen = await (await shop.handle("holder")).freeze();
  await shop.completes("waiter");
  await shop.job("next", { steps: 3 });
  await shop.completes("next");
  await frozen.heal();
  await expect.poll(() => shop.log("holder"), slowly).toContain("stale_fencing_token");
  const turns = await shop.turns();
  expect(turns).toMatchObject([{ job: "holder" }, { job: "waiter", rows: 3 }, { job: "next", rows: 3 }]);
  const [first = 0, second = 0, third = 0] = turns.map(({ token }) => Number(token));
  expect(second).toBeGreaterThan(first);
  expect(third).toBeGreaterThan(second);
};

/** Ends an attempt successfully, and asserts that the attempts together committed each step once. */
const finishTask = async (shop: Shop, task: string, attempts: number) => {
  await shop.writes(`${task}-${attempts}`);
  await (await shop.handle(`${task}-${attempts}`)).kill("worker", "SIGINT");
  await expect.poll(async () => (await shop.taskStatus(task))?.state, slowly).toBe("Succeeded");
  const steps = (await shop.rows()).map(({ step }) => step);
  expect(steps).toEqual(steps.map((_, index) => index + 1));
  expect(await shop.turns()).toHaveLength(attempts);
};

const expectTaskResumes = async (shop: Shop, task: string) => {
  const { metadata } = await shop.pod(`${task}-1`);
  await (await shop.handle(`${task}-1`)).kill("worker");
  await finishTask(shop, task, 2);
  expect(await shop.log(`${task}-2`)).toContain(`resumed after ${metadata.name}`);
};

test.each(releasedCommits)(
  "holders, waiters and tasks of %s continue through the documented upgrade",
  { timeout: 900_000 },
  async (commit) => {
    await uninstall();
    await installChart(commit);
    await using server = await startReachable(inject("postgres"));
    await using db = await createDatabase(server);
    const namespace = await lab.namespace("upgrade");

    const container = { image: `${releasedRepository}:${commit}` };
    const orders = await openShop(namespace, db, "orders", container.image);
    await orders.job("holder", {
      container,
      env: noTimeouts,
      annotations: { "fenceline.dev/on-loss": "Report" },
    });
    await orders.writes("holder");
    const releasedSchema = await readSchemaVersion(db);
    await orders.job("waiter", { container, steps: 3 });
    await expect
      .poll(() => orders.container("waiter", "fenceline-agent"), slowly)
      .toHaveProperty("state.running");
    // The first release has no tasks.
    const tasks: Shop[] = [];
    for (const name of commit === "dc53770" ? [] : ["finishes", "resumes"]) {
      const shop = await openShop(namespace, db, name, container.image);
      await shop.task(name, Infinity, { container: { ...container, command: resumable } });
      await shop.writes(`${name}-1`);
      tasks.push(shop);
    }
    const expectAllUndisturbed = () =>
      Promise.all([
        expectUndisturbed(orders, "holder"),
        ...tasks.map((shop) => expectUndisturbed(shop, `${shop.name}-1`)),
      ]);

    await shell.run(guide, "charts/fenceline", { IMAGE_REPOSITORY: repository, IMAGE_TAG: releaseVersion });
    await expectControllers(currentImage);
    await expectAllUndisturbed();
    expect(await readSchemaVersion(db)).toBe(releasedSchema);

    await shell.run(guide, "guard install");
    expect(await readSchemaVersion(db)).toBe(migrations.length);
    await expectAllUndisturbed();

    await Promise.all([
      expectTakeover(orders),
      ...tasks.map((shop) =>
        shop.name === "resumes" ? expectTaskResumes(shop, shop.name) : finishTask(shop, shop.name, 1),
      ),
    ]);
    await Promise.all([orders, ...tasks].map(expectFenced));
    expect(await shell.run(guide, "fenceline doctor\n")).not.toMatch(/^ {2}(error|not checked) /m);
  },
);

/** Successive holders of one lock: a whole resource, or some of its keys. */
const createSuccession = (shop: Shop, keys?: readonly string[]) => {
  const jobs: string[] = [];
  const currentJob = () => jobs.at(-1) ?? "";

  /** Starts the next holder, and waits until it writes. Its library and its agent come from `image`. */
  const start = async (image: string) => {
    const job = [shop.name, ...(keys ?? []), jobs.length + 1].join("-");
    jobs.push(job);
    await shop.job(
      job,
      keys === undefined
        ? { container: { image }, env: noTimeouts, annotations: { "fenceline.dev/on-loss": "Report" } }
        : {
            container: { image, command: keysWorker },
            env: { KEYS: keys.join(",") },
            annotations: { "fenceline.dev/resources": undefined, "fenceline.dev/on-demand": shop.name },
          },
    );
    await shop.writes(job);
    const agent = '-o=jsonpath={.items[0].spec.initContainers[?(@.name=="fenceline-agent")].image}';
    expect(await shop.kubectl("get", "pods", `-l=job-name=${job}`, agent)).toBe(image);
  };

  /** Asserts that the holder still writes without a failure, and that the holders wrote in order of their tokens. */
  const expectWriting = async () => {
    for (const key of keys ?? [undefined]) {
      const { length } = await shop.rows(key);
      await expect.poll(async () => (await shop.rows(key)).length, slowly).toBeGreaterThan(length);
      const turns = await shop.turns(key);
      expect(turns.map(({ job }) => job)).toEqual(jobs);
      const tokens = turns.map(({ token }) => Number(token));
      expect(tokens).toEqual([...new Set(tokens)].toSorted((first, second) => first - second));
    }
    await expectNoFailure(shop, currentJob());
    await expectFenced(shop);
  };

  /** Freezes the holder until a successor writes, and asserts that its next write is rejected. */
  const takeOver = async (image: string) => {
    const stale = currentJob();
    await using frozen = await (await shop.handle(stale)).freeze();
    await start(image);
    await frozen.heal();
    await expect.poll(() => shop.log(stale), slowly).toContain("stale_fencing_token");
    await shop.kubectl("delete", `job/${stale}`);
  };

  return { start, expectWriting, takeOver };
};

test("holders of resources and keys write through an upgrade from 0.2.0 and a rollback to it", {
  timeout: 1_200_000,
}, async () => {
  const commit = "3850b29e";
  const releasedImage = `${releasedRepository}:${commit}`;
  await uninstall();
  await installChart(commit);
  await using server = await startReachable(inject("postgres"));
  await using db = await createDatabase(server);
  const namespace = await lab.namespace("rollback");
  const open = (name: string, keyColumn?: "key") => openShop(namespace, db, name, releasedImage, keyColumn);
  const accounts = await open("accounts", "key");
  // The first two keep their leases throughout. The others are taken over under each version.
  const steady = [createSuccession(await open("orders")), createSuccession(accounts, ["a", "b"])];
  const replaced = [createSuccession(await open("stock")), createSuccession(accounts, ["c", "d"])];
  const all = [...steady, ...replaced];
  const expectAllWriting = () => Promise.all(all.map((lock) => lock.expectWriting()));
  const takeOver = async (image: string) => {
    await expectAllWriting();
    // A takeover lasts a lease duration, so a steady holder that could not renew would lose its lease meanwhile.
    await Promise.all(replaced.map((lock) => lock.takeOver(image)));
    await expectAllWriting();
  };
  await Promise.all(all.map((lock) => lock.start(releasedImage)));
  const heartbeats = ["get", "leases", "-l=fenceline.dev/heartbeat-of", "-o=name"];
  await expect.poll(() => accounts.kubectl(...heartbeats), slowly).toMatch(/^lease/);
  expect(await readSchemaVersion(db)).toBe(6);

  await shell.run(guide, "$RELEASE");
  await expectControllers(currentImage);
  await expectAllWriting();
  await shell.run(guide, "guard install");
  await takeOver(currentImage);

  await shell.run(guide, "helm rollback", { REVISION: "1" });
  await expectControllers(releasedImage);
  await takeOver(releasedImage);
  expect(await readSchemaVersion(db)).toBe(migrations.length);
});
