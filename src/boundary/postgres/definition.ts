import { shellWord } from "../../core/shell.ts";
import { keyColumnFlag } from "./key-columns.ts";
import { tableText } from "../../postgres/statements/guard.ts";
import type { BoundaryDefinition } from "../definition.ts";
import { makePostgresDriver } from "./driver.ts";
import { policyFlags } from "./policy.ts";

export const postgresDefinition: BoundaryDefinition = {
  start: makePostgresDriver,
  hasLedger: true,
  metricLabel: "PostgreSQL",
  verifyCommand: (resource) => `fenceline guard verify --resource ${resource}`,
  installHint: "run fenceline guard install, or set manage: true and adminSecretRef",
  installCommand(resource, { advance, postgresql }) {
    if (postgresql === undefined || postgresql.manage) return undefined;
    const tables = (postgresql.tables ?? []).map(
      (table) => `--table ${shellWord(tableText(table))}${keyColumnFlag(table)}`,
    );
    return `fenceline guard install --resource ${resource} ${[...tables, ...policyFlags(postgresql)].join(" ")} --mode ${postgresql.mode} --advance ${advance}`;
  },
};
