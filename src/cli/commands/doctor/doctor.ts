/** `fenceline doctor`: checks the cluster, installation and resources, and suggests a fix for each problem. */
import { KubeError } from "../../../kube/errors.ts";
import { namespaceKind } from "../../../kube/kinds.ts";
import type { KubeClient } from "../../../kube/types.ts";
import { type ClusterFlags, connect } from "../../connect/cluster.ts";
import { type DatabaseFlags, withDatabase } from "../../connect/database.ts";
import type { CliDeps } from "../../deps.ts";
import { type CheckReport, diagnose, type Scope } from "./checks.ts";
import { makeCluster } from "./cluster.ts";
import { CliError, exitCode } from "../../errors.ts";
import { serialize, wantsJson } from "../../output/format.ts";
import { type Paint, paintFor, printable } from "../../output/text.ts";

export interface DoctorFlags extends ClusterFlags, DatabaseFlags {
  pre?: boolean;
  as?: string;
  wait?: string;
  output?: string;
}

const resultStyles = {
  ok: { word: "ok", style: "green" },
  warning: { word: "warning", style: "yellow" },
  error: { word: "error", style: "red" },
  unknown: { word: "not checked", style: "yellow" },
} as const;

const width = Math.max(...Object.values(resultStyles).map(({ word }) => word.length)) + 2;

/** A clone's chart and manifest default to an image that is never pulled, so neither replaces a release's file as is. */
const explainRelease = (hint: string): string =>
  `RELEASE is the URL or directory of a release's files. If you installed from a clone, ${
    hint.includes("$RELEASE/install.yaml")
      ? "set your image in deploy/install.yaml and apply the result"
      : "use charts/fenceline, and keep image.repository set to your image"
  } (see fenceline docs getting-started/installation#the-default-image).`;

/**
 * Renders the checks by group, each followed by its findings and fixes. Lines are not wrapped, so commands can be
 * copied.
 */
export const reportText = (reports: readonly CheckReport[], paint: Paint): string => {
  const indent = " ".repeat(width + 2);
  return [...Map.groupBy(reports, ({ group }) => group)]
    .map(([group, members]) => {
      const lines = members.flatMap(({ code, title, result, reason, details = [], findings }) => [
        `  ${paint(resultStyles[result].style, resultStyles[result].word.padEnd(width))}${code}  ${title}`,
        ...details.map((line) => `${indent}${printable(line)}`),
        ...(reason === undefined ? [] : [`${indent}${printable(reason)}`]),
        ...findings.flatMap(({ message, hint, accepted }) =>
          accepted
            ? [`${indent}accepted: ${printable(message)}`]
            : [
                `${indent}${printable(message)}`,
                `${indent}> ${printable(hint)}`,
                ...(hint.includes("$RELEASE") ? [`${indent}${explainRelease(hint)}`] : []),
              ],
        ),
      ]);
      return `${paint("bold", group)}\n${lines.join("\n")}\n`;
    })
    .join("\n");
};

const retryIntervalMs = 2_000;

const parseWaitSeconds = (text: string | undefined): number => {
  if (text === undefined) return 0;
  if (/^\d{1,6}$/.test(text)) return Number(text);
  throw new CliError("usage", `--wait ${text}: expected a number of seconds`);
};

const hasNoErrors = (reports: readonly CheckReport[]): boolean =>
  reports.every(({ result }) => result !== "error");

/** A misspelled namespace has no resources, so every check would wrongly pass. */
const mustExist = async (client: KubeClient, namespace: string): Promise<void> => {
  const found = await client.get(namespaceKind, { name: namespace }).catch((error: unknown) => {
    // Continue without permission to read namespaces: each check reports what it cannot read.
    if (error instanceof KubeError && error.code === "forbidden") return undefined;
    throw error;
  });
  if (found?.outcome === "absent")
    throw new CliError("failed", `there is no namespace ${namespace}: correct or omit -n`);
};

export const doctor = async (flags: DoctorFlags, deps: CliDeps): Promise<number> => {
  const { as: worker, pre = false } = flags;
  const json = wantsJson(flags);
  if (worker !== undefined && !/^[a-z0-9-]+\/[a-z0-9.-]+$/.test(worker))
    throw new CliError("usage", `--as ${worker}: use namespace/serviceaccount`);
  const { clock, stdout } = deps;
  const until = clock.mono() + parseWaitSeconds(flags.wait) * 1000;
  await using connection = connect(flags, deps);
  const { client, transport, local } = connection;
  if (local && (pre || worker !== undefined))
    throw new CliError(
      "usage",
      "--pre and --as require a cluster, but the target is the local fenceline dev: set --kubeconfig",
    );
  const inDatabase: Scope["inDatabase"] =
    flags.databaseUrlFile === undefined ? undefined : (read) => withDatabase(flags, deps, read);
  const build = { version: deps.version, revision: deps.readRevision() };
  const runChecks = () => {
    const cluster = makeCluster({ client, transport, namespace: flags.namespace, now: () => clock.wall() });
    return diagnose(cluster, { ...build, before: pre, worker, inDatabase, local });
  };
  if (flags.namespace !== undefined && !pre && !local) await mustExist(client, flags.namespace);
  let reports = await runChecks();
  while (!hasNoErrors(reports) && clock.mono() < until) {
    await clock.sleep(retryIntervalMs);
    reports = await runChecks();
  }
  stdout.write(
    json ? serialize({ checks: reports }, "json") : reportText(reports, paintFor(stdout, deps.env)),
  );
  return hasNoErrors(reports) ? 0 : exitCode("failed", false);
};
