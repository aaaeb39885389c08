// Selects the WebAssembly schema engine, because the native one is not published on npm.
import { PrismaPg } from "@prisma/adapter-pg";
import { defineConfig } from "prisma/config";

export default defineConfig({
  experimental: { adapter: true },
  engine: "js",
  // Uses the PG* environment variables. A connection string would override the name of the shadow database.
  adapter: async () => new PrismaPg({}),
  schema: "schema.prisma",
  migrations: { path: process.env.MIGRATIONS },
});
