import { makeMemoryStore, type MemoryRows } from "../harness/in-memory/sequence-store.ts";
import { storeContract } from "./store.ts";

storeContract("memory", () => {
  const rows: MemoryRows = new Map();
  return {
    issuer: "this-cluster",
    store: (issuer = "this-cluster") => makeMemoryStore(issuer, rows),
    async remove(resource) {
      rows.delete(resource);
    },
  };
});
