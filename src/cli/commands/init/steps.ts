/** Renders the instructions that `fenceline init` prints after its files. Pure. */
import { podAnnotations } from "../../../api/injection.ts";
import { shellWord } from "../../../core/shell.ts";
import { printable } from "../../output/text.ts";
import { renderPodTemplate } from "./manifests.ts";
import type { InitPlan } from "./plan.ts";

/** A `fenceline guard` command for the database that `init` read. */
const guardCommand = ({ databaseUrlFile, caFile }: InitPlan, words: string): string =>
  [
    `fenceline guard ${words}`,
    ...(databaseUrlFile === undefined ? [] : [`--database-url-file ${shellWord(databaseUrlFile)}`]),
    ...(caFile === undefined ? [] : [`--ca-file ${shellWord(caFile)}`]),
  ].join(" ");

const describeTransactions = (plan: InitPlan): string[] => [
  `Add this to the pod template. The application keeps its database URL, and connects as ${printable(plan.transactionRoles.join(" or "))}.`,
  "",
  renderPodTemplate(plan),
  `The program locks ${plan.keyed ? "a key of " : ""}${plan.resource} for each job, and begins each transaction with its token: see fenceline docs guides/on-demand.`,
  "The guarantee is Transactional: a stale token is rejected, but a write without a token is accepted.",
  "To reject those writes too, run this command again later with --table and --enforcement Audit.",
  "",
];

const describeWorker = (plan: InitPlan, workerRole: string): string[] => {
  const { connectionTokens, name } = plan;
  const lines = [
    `Add this to the pod template. Its containers ${connectionTokens ? "need a command, and " : ""}must connect as ${workerRole}.`,
    ...(plan.keyed && connectionTokens
      ? [
          "Replace KEY with the pod's key, or use fenceline.dev/key-from instead.",
          "If the program locks a key for each job, as with the Python or Java package, replace all three annotations with",
          `${podAnnotations.onDemand}: "${name}".`,
        ]
      : []),
    ...(plan.worker === undefined
      ? [
          `In a pod that already connects as ${workerRole}, only add ${name} to the comma-separated resources in its annotation.`,
        ]
      : []),
    "",
    renderPodTemplate(plan, "libpq"),
  ];
  if (plan.workerSecret === undefined && !connectionTokens) return lines;
  return [
    ...lines,
    "A JDBC program ignores those variables, and would keep its old role. Use this instead; outside Spring Boot, replace",
    `the three names with those that it reads.${connectionTokens ? " The URL's options replace any set in code: move those to PGOPTIONS." : ""}`,
    "",
    renderPodTemplate(plan, "jdbc"),
  ];
};

/** The steps from fenced transactions with guarded tables to the guarantee Fenced. */
const describeCompletion = (plan: InitPlan, workerRole: string): string[] => {
  const isAudit = plan.enforcement === "Audit";
  const resource = `--resource ${plan.resource}`;
  const steps = [
    `Roll out the pod template, so that every job connects as ${workerRole}.`,
    ...(isAudit
      ? [`Fix the writes that this command lists:\n     ${guardCommand(plan, `audit ${resource}`)}`]
      : []),
    `Run:\n     ${guardCommand(plan, `install ${resource}${isAudit ? " --enforcement Enforce" : ""} --no-transaction-role`)}`,
    `In resource.yaml, ${isAudit ? "set enforcement to Enforce and " : ""}remove transactionRoles, and apply it again.`,
  ];
  return [
    "The guarantee stays Transactional while the resource has transaction roles. To make it Fenced:",
    "",
    ...steps.map((step, index) => `  ${index + 1}. ${step}`),
    "",
  ];
};

/** The lines that follow the commands that apply the files. */
export const describeWorkload = (plan: InitPlan): string[] => {
  const { workerRole } = plan;
  if (workerRole === undefined) return describeTransactions(plan);
  return [
    ...describeWorker(plan, workerRole),
    ...(plan.transactionRoles.length > 0 ? describeCompletion(plan, workerRole) : []),
    ...(plan.lacksDdlGuard
      ? [
          "setup.sql adds no DDL guard, so the owner of a table can still disable its guard. Once the role that runs migrations",
          "has fenceline_migrator, add the DDL guard as a superuser, or as the main user of a managed service:",
          "",
          `  ${guardCommand(plan, "install --ddl-guard")}`,
          "",
        ]
      : []),
  ];
};
