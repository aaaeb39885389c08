/** An application whose one role owns its database and tables, and that has fenced transactions. */
import type { Client } from "pg";
import type { DesiredGuard } from "../../../src/boundary/postgres/install.ts";
import { verifyGuard } from "../../../src/boundary/postgres/verification.ts";
import type { PostgresServer } from "../../harness/postgres-servers/server.ts";
import { cli } from "../cli/in-process.ts";
import { createLogins, FencedDatabase, issuerName, stateOf } from "./world.ts";

let applications = 0;

/** `grant` and `enter` use this key, or the single lock if it is undefined. */
export const startApplication = async (server: PostgresServer, key?: string) => {
  applications += 1;
  const role = `App ${applications}`;
  const name = `application_${applications}`;
  const resource = "shop/orders";
  await server.admin(async (client) => {
    await client.query(`create role "${role}" login`);
    await client.query(`create database ${name} owner "${role}"`);
  });
  const db = new FencedDatabase(server, name, await server.connect(name));
  const app = await db.connect(role);
  await app.query("create table orders (id serial primary key, tenant text default 'a')");
  const env = { HOME: "/nonexistent", FENCELINE_DATABASE_URL: server.url("postgres", name) };
  const guard = (...args: string[]) => cli(["guard", ...args], { env });
  const installed = await guard("install", "--resource", resource, "--transaction-role", role);
  if (installed.code !== 0) throw new Error(installed.stderr);
  await db.admin.query(createLogins);
  const issuer = await db.as("issuer");
  if (key === undefined)
    await issuer.query("select fenceline.reopen($1, 0, null, null, $2)", [resource, issuerName]);
  else
    await issuer.query("select fenceline.reopen_keys($1, 0, '[]', 'unissued', $2)", [resource, issuerName]);

  const enter = (client: Client, token: number | null) =>
    key === undefined
      ? client.query("select fenceline.enter($1, $2)", [resource, token])
      : client.query("select fenceline.enter_key($1, $2, $3)", [resource, key, token]);
  return {
    db,
    app,
    role,
    resource,
    guard,
    enter,
    grant: (token: number) =>
      key === undefined
        ? issuer.query("select fenceline.advance($1, $2, 'pod:a/1', $3)", [resource, token, issuerName])
        : issuer.query("select fenceline.advance_key($1, $2, $3, 'pod:a/1', $4)", [
            resource,
            key,
            token,
            issuerName,
          ]),
    /** Inserts a row in a transaction that presents `token`. Returns the SQLSTATE. */
    async write(token: number | null, client = app) {
      await client.query("begin");
      const state = await stateOf(
        enter(client, token).then(() => client.query("insert into orders default values")),
      );
      await client.query("commit");
      return state;
    },
    countRows: async () => (await db.admin.query("select from orders")).rowCount,
    verify: (spec: Partial<DesiredGuard> = {}) =>
      verifyGuard(db.open(), resource, {
        mode: "Hold",
        advance: "OnGrant",
        tables: [],
        transactionRoles: [role],
        ...spec,
      }),
    [Symbol.asyncDispose]: () => db[Symbol.asyncDispose](),
  };
};
