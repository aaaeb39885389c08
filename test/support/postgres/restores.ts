/** Methods of restoring or migrating a database with guarded tables. */
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import path from "node:path";
import { promisify } from "node:util";
import { until } from "../../harness/local-cluster/process.ts";
import { serverEnvironment, serverUser } from "../../harness/postgres-servers/lab.ts";
import type { Major } from "../../harness/postgres-servers/majors.ts";
import type { PostgresServer } from "../../harness/postgres-servers/server.ts";

/** Runs a client program of the server's major version. Callers detect restore errors by inspecting the database. */
const client = async (server: PostgresServer, program: string, ...args: string[]): Promise<string> => {
  const options = { ...serverUser(), cwd: "/", env: serverEnvironment(), maxBuffer: 2 ** 26 };
  try {
    return (await promisify(execFile)(path.join(server.clients, program), args, options)).stdout;
  } catch (error) {
    // By default, psql and pg_restore continue after an error.
    if (program === "pg_dump" || program === "pg_dumpall") throw error;
    return "";
  }
};

export interface Place {
  server: PostgresServer;
  database: string;
  /** A directory that the PostgreSQL programs can read. */
  folder: string;
}

let files = 0;

const fileOf = ({ folder }: Place): string => path.join(folder, `restore-${process.pid}-${(files += 1)}`);

/** Uses the server's own programs, because older ones would dump a newer server's built-in objects. */
const dump = ({ server, database }: Place, program: "pg_dump" | "pg_dumpall", ...options: string[]) =>
  client(server, program, "-d", server.url("postgres", database), ...options);

/** Restores from a plain SQL dump created with the given pg_dump options. */
const plain =
  (...options: string[]) =>
  async (from: Place, to: Place, login: string): Promise<void> => {
    const file = fileOf(from);
    writeFileSync(file, await dump(from, "pg_dump", ...options), { mode: 0o644 });
    await client(to.server, "psql", "-X", "-q", "-f", file, to.server.url(login, to.database));
  };

/** Restores with pg_restore. */
const custom =
  (...options: string[]) =>
  async (from: Place, to: Place, login: string): Promise<void> => {
    const file = fileOf(from);
    await dump(from, "pg_dump", "-Fc", "-f", file);
    await client(to.server, "pg_restore", "-d", to.server.url(login, to.database), ...options, file);
  };

/** Restores, then dumps and restores again with the target version's programs. */
const twice = async (from: Place, to: Place, login: string): Promise<void> => {
  const between = { ...to, database: `between_${process.pid}_${(files += 1)}` };
  await to.server.admin((admin) => admin.query(`create database ${between.database}`));
  await plain()(from, between, login);
  await plain()(between, to, login);
};

const rolesFirst = async (from: Place, to: Place, login: string, ...options: string[]): Promise<void> => {
  const file = fileOf(from);
  writeFileSync(file, await dump(from, "pg_dumpall", "--roles-only"), { mode: 0o644 });
  await client(to.server, "psql", "-X", "-q", "-f", file, to.server.url("postgres"));
  await plain(...options)(from, to, login);
};

/** Restores the schema, then subscribes to all tables. The target is unguarded first, or it would reject the rows. */
const replicated = async (from: Place, to: Place, login: string): Promise<void> => {
  await rolesFirst(from, to, login, "--schema-only");
  const name = `move_${process.pid}_${(files += 1)}`;
  await from.server.admin(async (admin) => {
    await admin.query(`create publication ${name} for all tables`);
    await admin.query("select pg_create_logical_replication_slot($1, 'pgoutput')", [name]);
  }, from.database);
  await to.server.admin(async (admin) => {
    await admin.query("select fenceline.unguard('orders'), fenceline.unguard('items')");
    await admin.query(`create subscription ${name}
      connection 'host=127.0.0.1 port=${from.server.port} user=postgres dbname=${from.database}'
      publication ${name} with (create_slot = false, slot_name = '${name}')`);
    await until("all tables are copied", 60_000, async () => {
      const { rows } = await admin.query(
        "select bool_and(srsubstate = 'r') as done from pg_subscription_rel",
      );
      return rows[0]?.done === true;
    });
    await admin.query(`drop subscription ${name}`);
  }, to.database);
};

export interface Restore {
  way: string;
  run: (from: Place, to: Place, login: string) => Promise<void>;
  from: "guarded by a superuser" | "guarded by an owner" | "guarded by version 1";
  /** The role that restores the database and reinstalls the guard if needed. */
  by: "postgres" | "dba" | "heir";
  into: readonly Major[];
  /** Whether the restored guard works immediately or needs `fenceline guard install`. */
  needs: "nothing" | "install";
  /** Restores on the source server, which already has the roles. */
  here?: true;
  /** Restores only `orders`, one of the two guarded tables. */
  alone?: true;
  /** The target already has the `fenceline` schema. */
  beside?: true;
}

/** Every major version is a target more than once. Each method runs on the versions where it is most likely to fail. */
export const restores: readonly Restore[] = [
  {
    way: "full dump, under another name",
    run: plain(),
    from: "guarded by a superuser",
    by: "postgres",
    into: [15],
    needs: "nothing",
    here: true,
  },
  {
    way: "full dump, on another server",
    run: plain(),
    from: "guarded by a superuser",
    by: "postgres",
    into: [14, 18],
    needs: "install",
  },
  {
    way: "full dump, into a guarded database",
    run: plain(),
    from: "guarded by a superuser",
    by: "postgres",
    into: [17],
    needs: "install",
    beside: true,
  },
  {
    way: "pg_restore --clean, over another copy",
    run: async (from, to, login) => {
      await plain()(from, to, login);
      await custom("--clean", "--if-exists")(from, to, login);
    },
    from: "guarded by a superuser",
    by: "postgres",
    into: [15],
    needs: "nothing",
    here: true,
  },
  {
    way: "full dump, by an owner",
    run: plain(),
    from: "guarded by a superuser",
    by: "dba",
    into: [15, 17],
    needs: "install",
  },
  {
    way: "full dump, under another name, by an owner who has no role of the guard",
    run: plain(),
    from: "guarded by a superuser",
    by: "heir",
    into: [15],
    needs: "install",
    here: true,
  },
  {
    way: "--no-owner",
    run: plain("--no-owner"),
    from: "guarded by a superuser",
    by: "postgres",
    into: [16],
    needs: "install",
  },
  {
    way: "--no-owner --no-privileges, by an owner",
    run: plain("--no-owner", "--no-privileges"),
    from: "guarded by an owner",
    by: "dba",
    into: [15, 18],
    needs: "install",
  },
  {
    way: "--no-privileges, under another name",
    run: plain("--no-privileges"),
    from: "guarded by a superuser",
    by: "postgres",
    into: [15],
    needs: "install",
    here: true,
  },
  {
    way: "one table, -t",
    run: plain("-t", "orders"),
    from: "guarded by a superuser",
    by: "postgres",
    into: [17],
    needs: "install",
    alone: true,
  },
  {
    way: "one table, -t, into a guarded database",
    run: plain("-t", "orders"),
    from: "guarded by a superuser",
    by: "postgres",
    into: [14],
    needs: "install",
    alone: true,
    beside: true,
  },
  {
    way: "roles first",
    run: rolesFirst,
    from: "guarded by an owner",
    by: "postgres",
    into: [16, 18],
    needs: "nothing",
  },
  {
    way: "pg_restore",
    run: custom(),
    from: "guarded by a superuser",
    by: "postgres",
    into: [17],
    needs: "install",
  },
  {
    way: "pg_restore --no-owner, by an owner",
    run: custom("--no-owner"),
    from: "guarded by an owner",
    by: "dba",
    into: [16],
    needs: "install",
  },
  {
    way: "logical replication",
    run: replicated,
    from: "guarded by a superuser",
    by: "postgres",
    into: [18],
    needs: "install",
  },
  {
    way: "full dump, dumped again and restored under another name",
    run: twice,
    from: "guarded by a superuser",
    by: "postgres",
    // The npm server builds lack pg_dump, and pg_dump 15 rejects newer servers.
    into: [16, 17, 18],
    needs: "install",
  },
  {
    way: "full dump, made by version 1",
    run: plain(),
    from: "guarded by version 1",
    by: "postgres",
    into: [15, 16],
    needs: "install",
  },
];
