import type { GuardFlags } from "../../args/guard.ts";

export interface InitFlags
  extends Pick<
    GuardFlags,
    "databaseUrlFile" | "caFile" | "table" | "keyColumn" | "resource" | "enforcement"
  > {
  transactionRole?: string[];
  keys?: boolean;
  workerRole?: string;
  issuerRole?: string;
  migrationRole?: string;
  copyPrivileges?: string;
  allRoles?: boolean;
  databaseHost?: string;
  serviceAccount?: string;
  controllerNamespace?: string;
  outageTolerance?: string;
  outputDir?: string;
}
