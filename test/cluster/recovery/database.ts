/** A PostgreSQL database behind an address that follows its primary, with the ways to back it up and restore it. */
import { writeFile } from "node:fs/promises";
import path from "node:path";
import type { Client, ClientConfig } from "pg";
import { startTcpProxy } from "../../harness/fault-proxy/tcp.ts";
import { exec } from "../../harness/local-cluster/exec.ts";
import { type Lab, makeLab, serverEnvironment } from "../../harness/postgres-servers/lab.ts";
import { type PostgresServer, startServer } from "../../harness/postgres-servers/server.ts";
import { fencedDatabase } from "../../support/postgres/world.ts";
import { cli } from "../../support/cli/in-process.ts";

export const startDatabase = async (lab: Lab) => {
  let server = await startServer(lab);
  const created = await fencedDatabase(server);
  await created.admin.query("create role app login");
  await created[Symbol.asyncDispose]();
  const { name } = created;
  const target = { host: "127.0.0.1", port: server.port };
  const proxy = await startTcpProxy({ target });
  const leftovers = new AsyncDisposableStack();
  const runClient = (program: string, on: PostgresServer, args: string[], input = "") =>
    exec(path.join(on.clients, program), [`--dbname=${on.url("postgres", name)}`, ...args], {
      env: serverEnvironment(),
      input,
    });

  return {
    get server(): PostgresServer {
      return server;
    },
    url: (user: string): string => server.url(user, name).replace(/:\d+\//, `:${proxy.port}/`),

    /** Runs `run` on a new connection. */
    async connect<T>(user: string, run: (client: Client) => Promise<T>, more?: ClientConfig): Promise<T> {
      const client = await server.connect(name, user, more);
      try {
        return await run(client);
      } finally {
        await client.end();
      }
    },

    /** Deletes the current server and moves the address to `next`, which must be running. */
    async replaceWith(next: PostgresServer): Promise<void> {
      await server[Symbol.asyncDispose]();
      server = next;
      target.port = next.port;
    },

    /** Like `replaceWith`, but the current server keeps running. */
    moveAddress(next: PostgresServer): void {
      leftovers.use(server);
      server = next;
      target.port = next.port;
    },

    /** Returns the roles and the database as SQL. */
    async dump(): Promise<{ roles: string; database: string }> {
      const roles = await runClient("pg_dumpall", server, ["--roles-only"]);
      return {
        roles: roles.replace("CREATE ROLE postgres;", ""),
        database: await runClient("pg_dump", server, []),
      };
    },

    /** Loads a dump into a new server. A copy of the same template would look like an earlier timeline of this one. */
    async load(dump: { roles: string; database: string }): Promise<PostgresServer> {
      const next = await startServer(leftovers.use(await makeLab(lab.programs)));
      await next.admin((client) => client.query(`create database ${name}`));
      await runClient("psql", next, ["--no-psqlrc", "--set=ON_ERROR_STOP=1"], dump.roles + dump.database);
      return next;
    },

    /** Dumps the database, and returns a function that loads the dump over it. */
    async dumpInPlace(): Promise<() => Promise<unknown>> {
      const file = path.join(lab.folder, `${name}.dump`);
      await runClient("pg_dump", server, ["--format=custom", `--file=${file}`]);
      return () => runClient("pg_restore", server, ["--clean", "--if-exists", "--single-transaction", file]);
    },

    /** Runs `run` while `roles` have no session and cannot log in. */
    async withLoginsBlocked(roles: readonly string[], run: () => Promise<void>): Promise<void> {
      const alterRoles = (option: string) =>
        server.admin((client) => client.query(roles.map((role) => `alter role ${role} ${option}`).join(";")));
      await alterRoles("nologin");
      await server.admin((client) =>
        client.query("select pg_terminate_backend(pid) from pg_stat_activity where usename = any($1)", [
          roles,
        ]),
      );
      await run();
      await alterRoles("login");
    },

    /** Runs `fenceline guard install` as the superuser. */
    async installGuard() {
      const urlFile = path.join(lab.folder, `${name}.url`);
      await writeFile(urlFile, server.url("postgres", name), { mode: 0o600 });
      return cli(["guard", "install", "--database-url-file", urlFile]);
    },

    async [Symbol.asyncDispose](): Promise<void> {
      await proxy.close();
      await server[Symbol.asyncDispose]();
      await leftovers.disposeAsync();
    },
  };
};

export type MovableDatabase = Awaited<ReturnType<typeof startDatabase>>;
