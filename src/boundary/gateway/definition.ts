import type { BoundaryDefinition, BoundaryDriver } from "../definition.ts";
import { makeGatewayDriver } from "./boundary.ts";

const withoutLedger: BoundaryDriver = async () => ({
  kind: "unready",
  reason: "BoundaryNotSupported",
  message: "this installation has no database for the gateway's ledger: set database in its configuration",
});

export const gatewayDefinition: BoundaryDefinition = {
  start: ({ database, issuer, clock, metrics }) => ({
    driver:
      database === undefined
        ? withoutLedger
        : makeGatewayDriver({ database, issuer, clock, onEvicted: () => metrics.evictionsTotal.inc() }),
  }),
  hasLedger: true,
  metricLabel: undefined,
  installHint: "install the schema in the ledger's database (see fenceline docs guides/gateway)",
  installCommand: () => undefined,
};
