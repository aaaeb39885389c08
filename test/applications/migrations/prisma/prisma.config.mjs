// Selects the WebAssembly schema engine, because the native one is not published on npm.
import { PrismaPg } from "@prisma/adapter-pg";
import { defineConfig } from "prisma/config";

export default defineConfig({
  experimental: { adapter: true },
  engine: "js",
  adapter: async () => new PrismaPg({ connectionString: process.env.DATABASE_URL }),
  schema: "schema.prisma",
  migrations: { path: process.env.MIGRATIONS },
});
