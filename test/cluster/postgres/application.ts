/** An application whose one role owns a database in which nothing of Fenceline is installed yet. */
import { expect } from "vitest";
import { apiVersion } from "../../../src/api/names.ts";
import type { Guarantee } from "../../../src/core/resource.ts";
import type { Held } from "../../support/fenceline/caller.ts";
import { stateOf } from "../../support/postgres/world.ts";
import { buildSecret, type Resource, secretReaderRbac, type World } from "./support.ts";

/** Creates the role, its database with the table `orders`, and a namespace with the Secrets for `manage: true`. */
export const createApplication = async (world: World) => {
  const { cluster, server } = world;
  const namespace = await cluster.namespace("app");
  const database = namespace.replaceAll("-", "_");
  const owner = database;
  const runAs = async (role: string, text: string) => {
    const client = await server.connect(database, role);
    try {
      return await client.query(text);
    } finally {
      await client.end();
    }
  };
  await world.sql(`create role ${owner} login`);
  await world.sql(`create database ${database} owner ${owner}`);
  await runAs(owner, "create table orders (id serial primary key)");
  await cluster.apply(
    buildSecret(namespace, "db", server.url("issuer", database)),
    buildSecret(namespace, "admin", server.url("postgres", database)),
    ...secretReaderRbac(namespace, "db", "admin"),
  );
  const managed = { secretRef: { name: "db" }, manage: true, adminSecretRef: { name: "admin" } };

  return {
    namespace,
    database,
    role: owner,
    /** Runs SQL as the application's role. */
    sql: (text: string) => runAs(owner, text),

    /** Applies a FencedResource with `manage: true`. */
    apply: (name: string, postgresql: object, spec: object = {}) =>
      cluster.apply({
        apiVersion,
        kind: "FencedResource",
        metadata: { namespace, name },
        spec: { ...spec, boundary: { type: "PostgreSQL", postgresql: { ...managed, ...postgresql } } },
      }),

    /** Waits until the status describes the current spec, with this guarantee and a guarded boundary. */
    async untilGuarantee(resource: Resource, guarantee: Guarantee): Promise<void> {
      const path = `/apis/${apiVersion}/namespaces/${namespace}/fencedresources/${resource.split("/")[1]}`;
      const { generation } = JSON.parse(await cluster.get(path)).metadata;
      const read = async () => {
        const status = await world.status(resource);
        return { ...status, ...Object.fromEntries((status.conditions ?? []).map((one) => [one.type, one])) };
      };
      await expect.poll(read, { timeout: 60_000, interval: 200 }).toMatchObject({
        observedGeneration: generation,
        guarantee,
        Ready: { status: "True" },
        BoundaryGuarded: { status: "True", message: expect.any(String) },
      });
    },

    /** Inserts a row in a transaction that first presents the token of `held`, if given. Returns the SQLSTATE. */
    write(
      resource: Resource,
      held: Held | undefined,
      { role = owner, table = "orders" }: { role?: string | undefined; table?: string } = {},
    ): Promise<string> {
      const enter =
        held?.key === undefined
          ? `select fenceline.enter('${resource}', ${held?.token});`
          : `select fenceline.enter_key('${resource}', '${held.key}', ${held.token});`;
      return stateOf(runAs(role, `${held === undefined ? "" : enter} insert into ${table} default values`));
    },

    async countTriggers(): Promise<{ triggers: number; eventTriggers: number }> {
      const { rows } = await runAs(
        owner,
        `select (select count(*)::int from pg_trigger where tgrelid = 'orders'::regclass) as triggers,
          (select count(*)::int from pg_event_trigger) as "eventTriggers"`,
      );
      return rows[0];
    },
  };
};
