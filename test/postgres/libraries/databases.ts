/** The main object of every library that `withFence` accepts. */
import { PrismaPg } from "@prisma/adapter-pg";
import { drizzle } from "drizzle-orm/node-postgres";
import { drizzle as drizzleOnPostgres } from "drizzle-orm/postgres-js";
import knexOf from "knex";
import { CamelCasePlugin, Kysely, ParseJSONResultsPlugin, PostgresDialect } from "kysely";
import type { Pool } from "pg";
import postgres from "postgres";
import { PrismaClient } from "./prisma/generated/client.ts";

interface Config {
  host: string;
  port: number;
  user: string;
  database: string;
}

export const databases: Record<
  string,
  (pool: Pool, config: Config) => { database: object; end?: () => Promise<void> }
> = {
  pg: (pool) => ({ database: pool }),
  Drizzle: (pool) => ({ database: drizzle(pool) }),
  "Drizzle on Postgres.js": (_pool, config) => {
    const sql = postgres(config);
    return { database: drizzleOnPostgres(sql), end: () => sql.end() };
  },
  "Postgres.js with camel-case columns": (_pool, config) => {
    const sql = postgres({ ...config, transform: postgres.camel });
    return { database: sql, end: () => sql.end() };
  },
  "Kysely with plugins that transform results": (pool) => {
    const plugins = [new ParseJSONResultsPlugin(), new CamelCasePlugin()];
    return { database: new Kysely({ dialect: new PostgresDialect({ pool }), plugins }) };
  },
  Knex: (_pool, config) => {
    const knex = knexOf({ client: "pg", connection: config });
    return { database: knex, end: () => knex.destroy() };
  },
  Prisma: (_pool, config) => {
    const prisma = new PrismaClient({ adapter: new PrismaPg(config) });
    return { database: prisma, end: () => prisma.$disconnect() };
  },
};
