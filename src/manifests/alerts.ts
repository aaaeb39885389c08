/** What Prometheus watches for: the chart's rules and the index of the runbook are made of this list. Each has a page there. */
import { stringify } from "yaml";
import type { CheckCode } from "../api/checks.ts";
import type { ProblemCode } from "../api/problem.ts";
import { notice } from "./manifests.ts";

interface Alert {
  /** What is so when it fires, in one sentence. */
  summary: string;
  /** `critical`: somebody has to look now. */
  severity: "critical" | "warning";
  expr: string;
  /** For how long it has to be so. */
  for: string;
  /** The checks of `fenceline doctor` that find the cause: their codes lead to its page. */
  checks: readonly CheckCode[];
}

/** Answers to acquire that stay the same until somebody does something. */
const stuck = [
  "boundary_closed",
  "forbidden",
  "issuer_mismatch",
  "not_ready",
  "outcome_unknown",
  "overloaded",
  "store_unavailable",
  "tokens_exhausted",
  "unknown_resource",
] as const satisfies readonly ProblemCode[];

/** Writes a second that boundaries refused. */
const refused = (window: string): string =>
  ["stale", "missing_token"]
    .map((why) => `sum(rate(fenceline_${why}_rejections_total[${window}]))`)
    .join(" + ");

/** Resources whose boundary is not in order, by reason: each replica counts all of them. */
const unguarded = (reason: string): string =>
  `max by (reason) (fenceline_unmet_conditions{type="BoundaryGuarded",reason${reason}}) > 0`;

const alerts = {
  FencelineNobodyGranted: {
    summary:
      "Somebody wants a resource and is not granted it, though it is free or for a reason that waiting does not end.",
    severity: "critical",
    expr: `sum(rate(fenceline_acquire_total{outcome=~"${stuck.join("|")}"}[5m])) > 0 or max(fenceline_unserved_resources) > 0`,
    for: "15m",
    checks: ["FL009", "FL010", "FL011", "FL012", "FL013"],
  },
  FencelineGuaranteeLost: {
    summary: "A resource names a boundary, and stale writes may get past it.",
    severity: "critical",
    expr: unguarded('!~"NoBoundary|BoundaryClosed"'),
    for: "5m",
    checks: ["FL018"],
  },
  FencelineBoundaryClosed: {
    summary: "A boundary was restarted, restored or replaced, and refuses all writes since.",
    severity: "critical",
    expr: unguarded('="BoundaryClosed"'),
    for: "5m",
    checks: ["FL018"],
  },
  FencelineRefusalsRise: {
    summary: "Boundaries refuse many more writes than they did over the last day.",
    severity: "warning",
    // More than ten in 15 minutes, and three times the day's average.
    expr: `(${refused("15m")}) > 10 / 900 and (${refused("15m")}) > 3 * (${refused("1d")})`,
    for: "5m",
    checks: ["FL019"],
  },
  FencelineNeedsReconciliation: {
    summary: "Nobody knows what became of an effect outside, or of a task: a person has to look.",
    severity: "warning",
    expr: 'max(fenceline_reconciliation_pending) > 0 or max(fenceline_tasks{state="NeedsReconciliation"}) > 0',
    for: "15m",
    checks: ["FL014"],
  },
  FencelineCertificateExpires: {
    summary: "The coordinator's certificate ends in less than a week, and was not renewed.",
    severity: "warning",
    expr: "min(fenceline_certificate_expiry_timestamp_seconds) - time() < 7 * 86400",
    for: "1h",
    checks: ["FL008"],
  },
  FencelineMetricsMissing: {
    summary: "Prometheus has no metrics of Fenceline: no other alert can fire.",
    severity: "warning",
    expr: "absent(fenceline_acquire_total)",
    for: "10m",
    checks: ["FL007"],
  },
} as const satisfies Record<string, Alert>;

export type AlertName = keyof typeof alerts;

/** What there is to fire, with the checks that find why. */
export const alertList = Object.entries(alerts) as [AlertName, Alert][];

/** Rules as Prometheus reads them from a file, and a PrometheusRule has them in its spec. */
export const alertRules = (): string => {
  const rules = alertList.map(([alert, { summary, severity, expr, for: time, checks }]) => ({
    alert,
    expr,
    for: time,
    labels: { severity },
    annotations: {
      summary,
      doctor: checks.join(", "),
      // The chart makes a link of it by its value `runbookUrl`.
      runbook: `kubectl fence runbook ${alert}`,
    },
  }));
  return `# ${notice}\n${stringify({ groups: [{ name: "fenceline", rules }] }, { lineWidth: 0 })}`;
};

export const runbookIndex = (): string =>
  [
    "# Runbook",
    "One page for each [alert](../operations/monitoring.md#alerts): what it means, whom it hurts, how to find the cause, and what to do. `kubectl fence runbook` prints it, by the name of the alert or by a code of `doctor` that a condition or an event begins with.",
    [
      "| alert | fires when | after | severity | [doctor](../reference/doctor.md) |",
      "| --- | --- | --- | --- | --- |",
      ...alertList.map(
        ([name, { summary, severity, for: time, checks }]) =>
          `| [${name}](${name}.md) | ${summary} | ${time} | ${severity} | ${checks.join(", ")} |`,
      ),
    ].join("\n"),
  ].join("\n\n");
