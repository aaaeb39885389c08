/** Changes to a guard beside CREATE INDEX CONCURRENTLY, which holds its table while it waits for older transactions. */
import path from "node:path";
import { afterAll, expect, inject, test } from "vitest";
import { dropDdlGuard } from "../../src/postgres/schema/ddl-guard.ts";
import { exec } from "../harness/local-cluster/exec.ts";
import { serverPrograms } from "../harness/postgres-servers/installed.ts";
import { startServer } from "../harness/postgres-servers/server.ts";
import { applicationDatabase } from "../support/postgres/application.ts";
import { stateOf } from "../support/postgres/world.ts";

const lab = inject("postgres");
const server = await startServer(lab);
afterAll(() => server[Symbol.asyncDispose]());

type Application = Awaited<ReturnType<typeof applicationDatabase>>;

/** Each prepares a change that locks `items` and then `orders`. The change returns its error output. */
const changes: Record<string, (db: Application) => Promise<() => Promise<string>>> = {
  "guard install": async (db) => async () => (await db.guard("install", "--table", "items", "orders")).stderr,
  async "guard remove --all"(db) {
    await db.fence("items", "orders");
    return async () => (await db.guard("remove", "--all")).stderr;
  },
  async "the repair of a detached partition"(db) {
    await db.owner.query(`drop table items; create table items (id int) partition by list (id);
      alter table items attach partition orders default`);
    await db.fence("items");
    await db.admin.query(`${dropDdlGuard}; alter table items detach partition orders`);
    return async () => (await db.guard("install")).stderr;
  },
  async "setup.sql"(db) {
    const directory = path.join(lab.folder, db.name);
    const guard = ["--resource", "shop/orders", "--table", "items", "orders", "--all-roles"];
    await db.fenceline("init", ...guard, "--output-dir", directory);
    const args = ["-X", server.url("postgres", db.name), "-f", path.join(directory, "setup.sql")];
    return () =>
      exec(path.join(serverPrograms(), "psql"), args).then(
        () => "",
        (error: { stderr: string }) => error.stderr,
      );
  },
};

test.each(Object.entries(changes))(
  "%s yields to an index build, and succeeds after it",
  async (_, prepare) => {
    const db = await applicationDatabase(server, "create table items (id int); create table orders (id int)");
    const change = await prepare(db);
    const { pid } = (await db.owner.query("select pg_backend_pid() as pid")).rows[0];
    await db.job.query("begin; lock table items in row exclusive mode");
    const changed = change();
    await db.blocked(1);

    // The change holds a snapshot only between its lock waits, so an earlier build can finish without waiting for it.
    const caught = new AbortController();
    const build = async () => {
      while (!caught.signal.aborted) await db.owner.query("create index concurrently on orders (id)");
    };
    const built = stateOf(build());
    const waits =
      "select from pg_locks where pid = $1 and not granted and waitstart < now() - interval '200 ms'";
    await expect.poll(async () => (await db.admin.query(waits, [pid])).rowCount).toBe(1);
    caught.abort();
    await db.job.query("commit");

    const error = await changed;
    expect(await built).toBe("00000");
    expect(error).toContain(`session ${pid} is running a statement such as CREATE INDEX CONCURRENTLY`);
    expect(await change()).toBe("");
  },
);
