// Selects the WebAssembly schema engine, because the native one is not published on npm.
const { PrismaPg } = require("@prisma/adapter-pg");
const { defineConfig } = require("prisma/config");

module.exports = defineConfig({
  experimental: { adapter: true },
  engine: "js",
  adapter: async () => new PrismaPg({ connectionString: process.env.DATABASE_URL }),
  schema: "schema.prisma",
  migrations: { path: process.env.MIGRATIONS },
});
