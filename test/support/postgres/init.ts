/** A database in which tests run `fenceline init` and apply its files. */
import { execFile } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync } from "node:fs";
import path from "node:path";
import { promisify } from "node:util";
import { parseAllDocuments } from "yaml";
import type { PostgresServer } from "../../harness/postgres-servers/server.ts";
import { cli } from "../cli/in-process.ts";

let databases = 0;

/**
 * Creates the roles `@owner`, which owns the database, `@web` and `@dba`, which has CREATEROLE and is a member of
 * `@owner`. Roles are server-wide, so `@` in every statement, argument and result stands for a unique prefix.
 */
export const initDatabase = async (server: PostgresServer, folder: string, setup: string) => {
  databases += 1;
  const prefix = `d${databases}_`;
  const expand = (text: string) => text.replaceAll("@", prefix);
  const shorten = (text: string) => text.replaceAll(prefix, "@");
  const name = expand("@shop");
  const url = (role: string) => server.url(expand(role), name);
  await server.admin(async (client) => {
    await client.query(
      expand(
        "create role @owner login; create role @web login; create role @dba login createrole in role @owner",
      ),
    );
    await client.query(expand("create database @shop owner @owner"));
  });

  /** Returns the rows of the last statement as text, or the SQLSTATE. */
  const query = async (role: string, text: string): Promise<string> => {
    const client = await server.connect(name, expand(role));
    try {
      const results = [await client.query({ text: expand(text), rowMode: "array" })].flat();
      return shorten(results.at(-1)?.rows.join(";") ?? "");
    } catch (error) {
      return (error as { code: string }).code;
    } finally {
      await client.end();
    }
  };
  const run = async (text: string) => void (await server.admin((client) => client.query(expand(text)), name));
  await run(setup);
  const fenceline = async (command: string, role = "postgres") => {
    const { code, stdout, stderr } = await cli(expand(command).split(" "), {
      env: { HOME: "/nonexistent", FENCELINE_DATABASE_URL: url(role) },
    });
    return { code, output: shorten(stdout + stderr) };
  };

  /** Runs `init` with exactly these flags. */
  const generate = async (flags: string, role = "postgres") => {
    const directory = mkdtempSync(path.join(folder, "init-"));
    const { code, output } = await fenceline(`init --output-dir ${directory} ${flags}`.trim(), role);
    if (code !== 0) throw new Error(output);
    const read = (file: string) => {
      const location = path.join(directory, file);
      return existsSync(location) ? parseAllDocuments(readFileSync(location, "utf8")) : [];
    };
    const objects = [...read("credentials.yaml"), ...read("resource.yaml")].map((document) =>
      JSON.parse(shorten(JSON.stringify(document))),
    );
    return {
      output,
      directory,
      /** The Kubernetes objects of one kind. */
      list: (kind: string) => objects.filter((object) => object.kind === kind),
      workerUrl: String(read("credentials.yaml").at(-1)?.getIn(["stringData", "url"])),
      /** Returns psql's messages. */
      async apply(applier = role) {
        const args = ["-Xq", url(applier), "-f", path.join(directory, "setup.sql")];
        return shorten((await promisify(execFile)(path.join(server.clients, "psql"), args)).stderr);
      },
    };
  };

  return {
    name,
    expand,
    query,
    run,
    fenceline,
    generate,
    /** Generates the files for `@job`, which writes to the table `orders` of the resource shop/orders. */
    init: (flags = "", role = "postgres", { table = "orders", job = "@job" } = {}) =>
      generate(
        `--resource shop/${table} --table ${table} --worker-role ${job} --issuer-role ${job}_issuer ${flags}`,
        role,
      ),
  };
};
