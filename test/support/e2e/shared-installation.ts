import { afterAll, beforeAll, inject } from "vitest";
import type { NodesLab } from "../../harness/local-cluster/nodes.ts";
import type { PostgresServer } from "../../harness/postgres-servers/server.ts";
import { ensureInstalled } from "./installation.ts";
import { openShops, type Shop, startReachable } from "./shop.ts";

/** Ensures that Fenceline is installed and starts one PostgreSQL server for the test file. */
export const sharedInstallation = (lab: NodesLab) => {
  let server: PostgresServer;
  beforeAll(async () => {
    server = await startReachable(inject("postgres"));
    await ensureInstalled(lab);
  });
  afterAll(() => server?.[Symbol.asyncDispose]());
  const shops = (count: number, lease?: object): Promise<Shop[]> => openShops(lab, server, count, lease);
  return {
    openShops: shops,
    openShop: async (lease?: object): Promise<Shop> => {
      const [shop] = await shops(1, lease);
      if (shop === undefined) throw new Error("no shop was opened");
      return shop;
    },
  };
};
