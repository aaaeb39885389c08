/** The files that `fenceline init` writes, and the commands that it prints. */
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { promisify } from "node:util";
import { afterAll, expect, inject, onTestFinished, test } from "vitest";
import { migrations } from "../../src/postgres/migrations.ts";
import { guardFunctions } from "../../src/postgres/schema/functions.ts";
import { migrate } from "../../src/postgres/schema.ts";
import { serverEnvironment } from "../harness/postgres-servers/lab.ts";
import { startServer } from "../harness/postgres-servers/server.ts";
import { initDatabase } from "../support/postgres/init.ts";
import { openServer } from "../support/postgres/world.ts";

const lab = inject("postgres");
const server = await startServer(lab);
afterAll(() => server[Symbol.asyncDispose]());

const create = () =>
  initDatabase(
    server,
    lab.folder,
    "set role @owner; create table orders (id int); create table items (id int)",
  );
const second = { table: "items", job: "@second" };
const read = ({ directory }: { directory: string }, name: string) =>
  readFileSync(path.join(directory, name), "utf8");

/** Runs a shell command away from the generated files. */
const shell = (command: string, env: Record<string, string>) =>
  promisify(execFile)("/bin/sh", ["-c", command], {
    cwd: "/",
    env: { ...serverEnvironment(), PATH: `${server.clients}:${process.env["PATH"]}`, ...env },
  });

test("a piped setup.sql does everything and prints nothing, with or without an installed schema", async () => {
  const db = await create();
  const env = { URL: server.url("postgres", db.name) };
  for (const { table, job } of [{ table: "orders", job: "@job" }, second]) {
    const { directory } = await db.init("", "postgres", { table, job });
    const output = await shell(`cat ${directory}/setup.sql | psql -Xq "$URL"`, env);
    expect({ ...output }).toEqual({ stdout: "", stderr: "" });
    expect(await db.query(job, `delete from ${table}`)).toBe("FNC02");
  }
});

test("setup.sql consists of a shared schema that defines each function once, and of the user's guard.sql", async () => {
  const db = await create();
  const files = await db.init();
  const body = (name: string) => read(files, name).split("\n\n-- ").slice(1).join("\n\n-- ");
  expect(body("setup.sql")).toBe(`${body("schema.sql").replace(/commit;\n$/, "")}\n-- ${body("guard.sql")}`);
  const defined = [
    ...read(files, "schema.sql").matchAll(/^create (?:or replace )?function fenceline\.(\w+)/gm),
  ];
  expect(defined.map(([, name]) => String(name)).toSorted()).toEqual(
    guardFunctions(migrations)
      .map(({ name }) => name)
      .toSorted(),
  );

  await shell(`cd ${files.directory} && psql -Xq "$URL" -f schema.sql -f guard.sql`, {
    URL: server.url("postgres", db.name),
  });
  expect(await db.query("@job", "delete from orders")).toBe("FNC02");
  expect(read(await db.init("--all-roles", "postgres", second), "schema.sql")).toBe(
    read(files, "schema.sql"),
  );
});

test.each([0, 1, 4, 7])(
  "schema.sql turns version %i into the schema that the migrations create",
  async (version) => {
    const describeSchema = async (install: "script" | "migrations") => {
      const db = await create();
      const installer = openServer(server, "postgres", db.name);
      onTestFinished(() => installer.end());
      const env = { URL: server.url("postgres", db.name) };
      if (version > 0) await migrate(installer, migrations.slice(0, version));
      // Only fenced transactions need a schema above version 5.
      const flags = version < 5 ? "" : "--transaction-role @web";
      if (install === "migrations") await migrate(installer);
      else await shell(`psql -Xq "$URL" -f ${(await db.init(flags)).directory}/schema.sql`, env);
      const { stdout } = await shell('pg_dump --schema-only --exclude-table="public.*" "$URL"', env);
      return {
        dump: stdout.replaceAll(/^\\(un)?restrict.*\n/gm, ""),
        privileges: await db.query(
          "postgres",
          "select proname, array(select unnest(proacl)::text order by 1) from pg_proc where pronamespace = 'fenceline'::regnamespace order by 1",
        ),
        recorded: await db.query(
          "postgres",
          "select version, name, checksum, breaking from fenceline.migration order by 1",
        ),
        pending: await migrate(installer),
      };
    };
    const expected = await describeSchema("migrations");
    expect(expected.dump).toContain("GRANT ALL ON FUNCTION fenceline.enter(");
    expect(await describeSchema("script")).toEqual(expected);
  },
);

test.each([3, 4])(
  "setup.sql keeps an administrator's changes to the privileges of version %i",
  async (version) => {
    const db = await create();
    const installer = openServer(server, "postgres", db.name);
    onTestFinished(() => installer.end());
    await migrate(installer, migrations.slice(0, version));
    const env = { URL: server.url("postgres", db.name) };
    const changes = `grant execute on function fenceline.enter to public;
    revoke execute on function fenceline.effect_claim from fenceline_worker`;
    await shell(`psql -Xq "$URL" -c "${changes}" -f ${(await db.init()).directory}/setup.sql`, env);
    const privileges = `select has_function_privilege('public', 'fenceline.enter'::regproc, 'execute'),
    has_function_privilege('fenceline_worker', 'fenceline.effect_claim'::regproc, 'execute'),
    has_function_privilege('public', 'fenceline.enter_key'::regproc, 'execute')`;
    expect((await shell(`psql -XAt "$URL" -c "${privileges}"`, env)).stdout).toBe("t|f|f\n");
  },
);

test.each(["the environment", "a file"])(
  "the printed psql command works with a URL from %s",
  async (source) => {
    const db = await create();
    const url = server.url("postgres", db.name);
    const file = path.join(lab.folder, "admin's.url");
    writeFileSync(file, `${url}\n`);
    const { output } = await db.init(source === "a file" ? `--database-url-file ${file}` : "");
    expect(output).not.toContain("postgres://");
    await shell(
      /^ {2}(psql .*)/m.exec(output)?.[1] ?? "false",
      source === "a file" ? {} : { FENCELINE_DATABASE_URL: url },
    );
    expect(await db.query("@job", "delete from orders")).toBe("FNC02");
  },
);

test("reports the outage tolerance, which a flag changes or removes", async () => {
  const db = await create();
  for (const [flags, seconds] of [
    ["", "600"],
    ["--outage-tolerance 45", "45"],
    ["--outage-tolerance 0", undefined],
  ]) {
    const files = await db.init(flags);
    expect(/outageToleranceSeconds: (\d+)/.exec(read(files, "resource.yaml"))?.[1]).toBe(seconds);
    expect(/keeps running for up to (\d+) s/.exec(files.output)?.[1]).toBe(seconds);
  }
  for (const value of ["86401", "10m"])
    await expect(db.init(`--outage-tolerance ${value}`)).rejects.toThrow("expected 0 to 86400 seconds");
});
