/** Runs `fenceline dev` as a process with its own home directory. */
import { chmod, mkdtemp, readFile } from "node:fs/promises";
import path from "node:path";
import { Client } from "pg";
import { expect, inject } from "vitest";
import { acquire, connect } from "../../../src/client/holding.ts";
import { findDev } from "../../../src/holder/dev-discovery.ts";
import { until } from "../../harness/local-cluster/process.ts";
import { fenceline } from "../cli/process.ts";

export const makeHome = async (): Promise<string> => {
  const home = await mkdtemp(path.join(inject("postgres").folder, "home-"));
  await chmod(home, 0o755);
  return home;
};

export const openSession = async (url: string) => {
  const client = new Client(url).on("error", () => {});
  await client.connect();
  return Object.assign(client, { [Symbol.asyncDispose]: () => client.end() });
};

/** Disposal stops the server, and expects exit code 0 and `stderr`. */
export const startDev = async (home: string, flags: string[], stdin = "", stderr: unknown = "") => {
  const run = fenceline(["dev", ...flags], { HOME: home }, ["env"]);
  run.child.stdin?.end(stdin);
  const isSettled = () => run.child.exitCode !== null || run.stdout().includes("In other terminals");
  await until("fenceline dev to start", 60_000, isSettled);
  const found = findDev({ HOME: home });
  if (found === undefined) throw new Error(run.stderr());
  const client = connect(found);
  return {
    banner: run.stdout(),
    run,
    readUrl: () => readFile(found.databaseUrlFile ?? "", "utf8"),
    readAdminUrl: () => readFile(found.adminDatabaseUrlFile ?? "", "utf8"),
    readWebUrl: () => readFile(found.webDatabaseUrlFile ?? "", "utf8"),
    acquire: (resource: string, key?: string) =>
      acquire(client, resource, { waitMs: 40_000, ...(key !== undefined && { key }) }),
    async [Symbol.asyncDispose]() {
      client.close();
      run.child.kill("SIGINT");
      expect([await run.ended, run.stderr()]).toEqual([0, stderr]);
    },
  };
};
