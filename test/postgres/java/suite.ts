/** Runs the JUnit tests in `src` outside the checkout, against `fenceline dev`, PostgreSQL and PgBouncer. */
import { globSync } from "node:fs";
import { cp, mkdtemp, readFile, writeFile } from "node:fs/promises";
import path from "node:path";
import { Agent, request } from "undici";
import { beforeAll, describe, expect, inject, test } from "vitest";
import { serve } from "../../../examples/demo/http.ts";
import { javaFlags, runMaven } from "../../../examples/demo/java.ts";
import { cli, start } from "../../../examples/demo/programs.ts";
import { startBouncer } from "../../harness/postgres-servers/pgbouncer.ts";
import { startServer } from "../../harness/postgres-servers/server.ts";
import { root } from "../../harness/runner/levels.ts";

const setupSql = `
  create role fenceline_worker;
  create role worker login in role fenceline_worker;
  create role app login;
  create role auditor login in role fenceline_worker;
  create table entries (id text, item text, primary key (id, item));
  alter table entries owner to app;
  create table audits (item text);
  create table stock (id text, item text, primary key (id, item));
  create table reports (item text);
  grant select, insert, update, delete on stock, reports to worker`;

const managed = "secretRef: { name: database }, adminSecretRef: { name: database }, manage: true";

const renderResources = (upstream: string) => `
apiVersion: fenceline.dev/v1alpha1
kind: FencedResource
metadata: { name: payments, namespace: shop }
spec:
  lease: { durationSeconds: 600 }
  boundary: { type: Gateway, gateway: { upstream: "${upstream}" } }
---
apiVersion: fenceline.dev/v1alpha1
kind: FencedResource
metadata: { name: unguarded, namespace: shop }
spec:
  lease: { durationSeconds: 600 }
  boundary: { type: None }
---
apiVersion: fenceline.dev/v1alpha1
kind: FencedResource
metadata: { name: entries, namespace: shop }
spec:
  keys: {}
  lease: { durationSeconds: 600 }
  boundary: { type: PostgreSQL, postgresql: { ${managed}, transactionRoles: [app] } }
---
apiVersion: fenceline.dev/v1alpha1
kind: FencedResource
metadata: { name: audits, namespace: shop }
spec:
  lease: { durationSeconds: 600 }
  boundary: { type: PostgreSQL, postgresql: { ${managed}, tables: [{ name: audits }], roles: [auditor] } }`;

/** Expires the lease of a key without notifying its holder, as if the whole pod were frozen. */
const expireLease = async (devDirectory: string, name: string, key: string): Promise<void> => {
  const read = (file: string) => readFile(path.join(devDirectory, file), "utf8");
  const { server } = JSON.parse(await read("dev.json"));
  const dispatcher = new Agent({ connect: { ca: await read("ca.crt") } });
  for (const fault of ["pause", "expire"]) {
    const { statusCode, body } = await request(`${server}/dev/faults/${fault}`, {
      dispatcher,
      method: "POST",
      headers: { authorization: `Bearer ${await read("token")}`, "content-type": "application/json" },
      body: JSON.stringify({ holder: `shop/${name}`, key }),
    });
    expect([statusCode, await body.text()]).toEqual([200, expect.stringContaining(key)]);
  }
  await dispatcher.close();
};

const runJUnit = async (directory: string): Promise<void> => {
  const lab = inject("postgres");
  const file = (name: string) => path.join(directory, name);
  await using database = await startServer(lab);
  await database.admin((client) => client.query(setupSql));
  await using bouncer = await startBouncer(lab, database, 2);
  using control = await serve(async ({ url = "" }, _body, response) => {
    const [, action, name = "", key = ""] = url.split("/");
    if (action === "expire") await expireLease(file("dev"), name, key);
    if (action === "restart") await database.restart();
    response.end(action);
  });
  await writeFile(file("url"), database.url());
  await writeFile(file("resources.yaml"), renderResources(control.url));
  const options = ["--lease=600", `--database-url-file=${file("url")}`, "-f", file("resources.yaml")];
  await using dev = start(".", [...cli, "dev", ...options], { FENCELINE_DEV: file("dev") }, "SIGINT");
  await dev.waitFor(/In other terminals/);
  for (const name of ["pom.xml", "src"])
    await cp(path.join(import.meta.dirname, name), file(name), { recursive: true });
  await cp(path.join(root, "examples/helpers/FencelineLock.java"), file("src/FencelineLock.java"));
  const flags = ["-Dmaven.test.failure.ignore", `-DargLine=${javaFlags.join(" ")}`];
  await runMaven(directory, [...flags, "compiler:testCompile", "surefire:test"], {
    FENCELINE_LOCKS_URL: (await readFile(file("dev/locks-url"), "utf8")).trim(),
    CHECKOUT: root,
    CONTROL_URL: control.url,
    DIRECT_PORT: String(database.port),
    PGBOUNCER_PORT: String(bouncer.port),
  });
};

/** Declares one test for each JUnit class. The caller installs the package first. */
export const describeJavaPackage = (): void => {
  describe("the Java package", () => {
    let directory: string;
    beforeAll(async () => {
      directory = await mkdtemp(path.join(inject("postgres").folder, "java-"));
      await runJUnit(directory);
    }, 900_000);

    const classes = globSync("src/*Test.java", { cwd: import.meta.dirname }).map(
      (file) => path.parse(file).name,
    );
    test.each(classes)("passes %s", async (name) => {
      const report = await readFile(path.join(directory, `target/surefire-reports/${name}.txt`), "utf8");
      expect(report).toMatch(/^Tests run: [1-9]\d*, Failures: 0, Errors: 0,/m);
    });
  });
};
