/** Runs the pytest files of this directory against the installed package, PostgreSQL and PgBouncer. */
import { mkdtemp, writeFile } from "node:fs/promises";
import path from "node:path";
import { inject } from "vitest";
import { serve } from "../../../examples/demo/http.ts";
import { cli, start, type Variables } from "../../../examples/demo/programs.ts";
import { python, pythonVariables } from "../../../examples/demo/python.ts";
import { startBouncer } from "../../harness/postgres-servers/pgbouncer.ts";
import { startServer } from "../../harness/postgres-servers/server.ts";

/** Includes the installation of the packages. */
export const timeout = 900_000;

let installed: Promise<Variables> | undefined;

/** Runs in the repository's root, and returns the output. @throws Error unless the exit code is 0. */
export const runPython = async (args: string[], env: Variables = {}): Promise<string> => {
  installed ??= pythonVariables(import.meta.dirname, "celery", "langgraph");
  return start("..", [python, ...args], { ...(await installed), ...env }).succeeded();
};

export const pytest = [
  "-m",
  "pytest",
  "-q",
  "--tb=short",
  "-p",
  "no:cacheprovider",
  "-p",
  "no:langsmith_plugin",
];

const schema = `create role fenceline_worker;
  create role worker login in role fenceline_worker;
  create role auditor login in role fenceline_worker;
  create role app login;
  create role visitor login;
  alter default privileges grant all on tables to worker;
  create table audits (id text);
  create table entries (id text, item text);
  alter table entries owner to app;
  create table accounts (id text primary key, balance integer not null);
  create table reports (id text)`;

const managed = (fields: object) => {
  const secretRef = { name: "database" };
  return {
    type: "PostgreSQL",
    postgresql: { secretRef, adminSecretRef: secretRef, manage: true, ...fields },
  };
};

const postgresql = (...tables: object[]) => managed({ connectionTokens: true, tables });

const formatManifests = (upstream: string): string => {
  const checkpointTables = ["checkpoints", "checkpoint_blobs", "checkpoint_writes"];
  return Object.entries({
    accounts: { keys: {}, boundary: postgresql({ name: "accounts", keyColumn: "id" }) },
    reports: { boundary: postgresql({ name: "reports" }) },
    threads: {
      keys: {},
      boundary: postgresql(...checkpointTables.map((name) => ({ name, keyColumn: "thread_id" }))),
    },
    entries: { keys: {}, boundary: managed({ transactionRoles: ["app"] }) },
    audits: { boundary: managed({ tables: [{ name: "audits" }], roles: ["auditor"] }) },
    payments: { keys: {}, boundary: { type: "Gateway", gateway: { upstream, profile: "none" } } },
    advisory: { keys: {}, boundary: { type: "None" } },
  })
    .map(([name, spec]) =>
      JSON.stringify({
        apiVersion: "fenceline.dev/v1alpha1",
        kind: "FencedResource",
        metadata: { name, namespace: "shop" },
        spec: { ...spec, lease: { durationSeconds: 600 } },
      }),
    )
    .join("\n---\n");
};

export const runSuite = async (files: string[]): Promise<string> => {
  const lab = inject("postgres");
  await using server = await startServer(lab);
  await using bouncer = await startBouncer(lab, server, 10);
  using provider = await serve(({ url }, _body, response) => void response.end(url));
  using crash = await serve(async (_request, _body, response) => {
    await server.restart("immediate");
    response.end();
  });
  await server.admin((client) => client.query(schema));
  await runPython(["examples/langgraph/create_tables.py"], { DATABASE_URL: server.url() });
  const directory = await mkdtemp(path.join(lab.folder, "python-"));
  const [urlFile, manifests] = [path.join(directory, "url"), path.join(directory, "resources.yaml")];
  await writeFile(urlFile, server.url(), { mode: 0o600 });
  await writeFile(manifests, formatManifests(provider.url));
  const paths = files.map((file) => path.join(import.meta.dirname, file));
  return await runPython([...pytest, "-rfEP", "--durations=5", `--basetemp=${directory}/pytest`, ...paths], {
    DEV_COMMAND: JSON.stringify([...cli, "dev", "--database-url-file", urlFile, "-f", manifests]),
    DIRECT_URL: server.url("worker"),
    APP_URL: server.url("app"),
    PGBOUNCER_URL: server.url("worker").replace(`:${server.port}`, `:${bouncer.port}`),
    CRASH_URL: crash.url,
    PYTEST_ADDOPTS: process.env["PYTEST_ADDOPTS"],
  });
};
