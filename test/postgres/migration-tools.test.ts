import { cp, mkdtemp } from "node:fs/promises";
import path from "node:path";
import { afterAll, expect, inject, test } from "vitest";
import { applicationBinary, applicationFile, python, pythonEnvironment } from "../applications/installed.ts";
import { exec } from "../harness/local-cluster/exec.ts";
import { startServer } from "../harness/postgres-servers/server.ts";
import { applicationDatabase } from "../support/postgres/application.ts";
import { stateOf } from "../support/postgres/world.ts";

const lab = inject("postgres");
const server = await startServer(lab);
afterAll(() => server[Symbol.asyncDispose]());

const run = (tool: string, database: string, [file = "", ...args]: string[], env = {}) =>
  exec(file, args, {
    cwd: applicationFile(`migrations/${tool}`),
    env: {
      ...pythonEnvironment,
      ...env,
      HOME: lab.folder,
      PGHOST: "127.0.0.1",
      PGPORT: String(server.port),
      PGUSER: database,
      PGDATABASE: database,
      DATABASE_URL: server.url(database, database),
    },
  });

const django = (database: string, ...args: string[]) =>
  run("django", database, [python, "-m", "django", "migrate", "--settings=settings", ...args]);
const alembic = (database: string, ...args: string[]) =>
  run("alembic", database, [python, "-m", "alembic", ...args]);

const prisma = async (database: string, command: string[], without?: string) => {
  const directory = await mkdtemp(path.join(lab.folder, "prisma-"));
  await cp(applicationFile("migrations/prisma/migrations"), directory, {
    recursive: true,
    filter: (file) => path.basename(file) !== without,
  });
  return run("prisma", database, [process.execPath, applicationBinary("prisma"), "migrate", ...command], {
    MIGRATIONS: directory,
    // Prisma must neither check for updates nor download an engine.
    CHECKPOINT_DISABLE: "1",
    PRISMA_ENGINES_MIRROR: `http://127.0.0.1:${server.port}`,
  });
};

interface MigrationTool {
  name: string;
  tables: string[];
  create(database: string): Promise<unknown>;
  change(database: string): Promise<unknown>;
  /** Fails unless the database matches the migrations. */
  check(database: string): Promise<unknown>;
}

const tools: MigrationTool[] = [
  {
    name: "Django",
    // Django's own migrations alter these two tables, and fill them afterwards.
    tables: ["orders", "auth_permission", "django_content_type"],
    create: (database) => django(database, "shop", "0001").then(() => django(database, "auth", "0001")),
    change: (database) => django(database),
    check: (database) => django(database, "--check"),
  },
  {
    name: "Alembic",
    tables: ["orders"],
    create: (database) => alembic(database, "upgrade", "create"),
    change: (database) => alembic(database, "upgrade", "head"),
    check: (database) => alembic(database, "check"),
  },
  {
    name: "Prisma",
    tables: ["orders"],
    create: (database) => prisma(database, ["deploy"], "2_change"),
    change: (database) => prisma(database, ["deploy"]),
    check: (database) => prisma(database, ["status"]),
  },
];

test.for(tools)(
  "$name backfills and changes column types beside the holder, and no other write gets through",
  { timeout: 180_000 },
  async (tool) => {
    const db = await applicationDatabase(server);
    await tool.create(db.name);
    await db.fence(...tool.tables);
    await db.admin.query(`grant fenceline_migrator to ${db.name}`);
    const insert = (writer: string) => `insert into orders (cents, writer) select 1, '${writer}'`;
    const write = async (writer: string, condition: string) => {
      const client = await db.connect(db.jobRole);
      return stateOf(client.query(`${insert(writer)} where ${condition}`));
    };

    // The migration queues behind the holder's transaction, and three more writers queue behind the migration.
    await db.job.query(`begin; select fenceline.enter('shop/orders', 42); ${insert("before")}`);
    const migration = tool.change(db.name);
    await Promise.race([db.blocked(1), migration]);
    const writes = Promise.all([
      write("during", "fenceline.enter('shop/orders', 42)"),
      write("stale", "fenceline.enter('shop/orders', 41)"),
      write("tokenless", "true"),
    ]);
    await db.blocked(4);
    await db.job.query("commit");
    await migration;

    expect(await writes).toEqual(["00000", "FNC01", "FNC02"]);
    const { rows } = await db.admin.query(
      "select writer, currency, pg_typeof(cents)::text as type from orders order by id",
    );
    expect(rows).toMatchObject([{ writer: "before", currency: "EUR", type: "bigint" }, { writer: "during" }]);
    await tool.check(db.name);
    expect(await db.guard("verify", "--table", ...tool.tables)).toMatchObject({ code: 0 });
  },
);
