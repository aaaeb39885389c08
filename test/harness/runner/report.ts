/** Test counts for one step of `npm test`. A step that is not a test level counts as one test. */
export interface Result {
  name: string;
  seconds: number;
  passed: number;
  failed: number;
  skipped: number;
  /** The reason that the step could not run. */
  notRun?: string;
  /** Informational message. */
  note?: string;
  /** When an earlier run recorded this result. Set only if `--resume` skipped the step. */
  recordedAt?: string;
  /** One line for each failed test. */
  failures?: string[];
}

/** The fields used from Vitest's JSON report. */
export interface VitestReport {
  numPassedTests: number;
  numFailedTests: number;
  numPendingTests: number;
  numTodoTests: number;
  testResults: {
    name?: string;
    status: string;
    /** An error outside the file's tests. */
    message?: string;
    assertionResults: { status: string; fullName?: string; failureMessages?: string[] | null }[];
  }[];
}

/** Names each failure with the start of its error, for the summary. CI hosts often keep only the end of a log. */
export const listFailures = (report: VitestReport | undefined, root: string): string[] =>
  (report?.testResults ?? [])
    .flatMap(({ name = "", message, assertionResults }) => [
      ...(message ? [`${name}: ${message}`] : []),
      ...assertionResults
        .filter(({ status }) => status !== "passed" && (status === "failed" || !message))
        .map(
          ({ status, fullName, failureMessages }) =>
            `${name} > ${fullName}: ${failureMessages?.[0] ?? status}`,
        ),
    ])
    .map((text) => text.replaceAll(`${root}/`, "").replaceAll(/\s+/g, " ").slice(0, 700));

/**
 * Counts one level's results. A file that fails before its first test counts as one failure. So does a non-zero exit
 * without failed tests, such as an unhandled error or a crash that leaves no report.
 */
export const countsOf = (
  report: VitestReport | undefined,
  exitCode: number | null,
): Pick<Result, "passed" | "failed" | "skipped"> => {
  const brokenFiles =
    report?.testResults.filter(
      (file) => file.status === "failed" && file.assertionResults.every(({ status }) => status !== "failed"),
    ).length ?? 0;
  const failed = (report?.numFailedTests ?? 0) + brokenFiles;
  return {
    passed: report?.numPassedTests ?? 0,
    failed: failed === 0 && exitCode !== 0 ? 1 : failed,
    skipped: (report?.numPendingTests ?? 0) + (report?.numTodoTests ?? 0),
  };
};

/** A skipped test and a step that could not run were both requested, so they count as failures. */
export const countFailures = ({ failed, skipped, notRun }: Result): number =>
  failed + skipped + (notRun === undefined ? 0 : 1);

const sum = (results: readonly Result[], count: (result: Result) => number) =>
  results.reduce((total, result) => total + count(result), 0);

/** The last line of every run. */
export const closingLine = (results: readonly Result[]): string =>
  `${sum(results, ({ passed }) => passed)} passed, ${sum(results, countFailures)} failed`;

/** 0 only if something ran and nothing failed. `levels` names the steps that are test levels. */
export const exitCode = (results: readonly Result[], levels: readonly string[]): 0 | 1 => {
  const tests = results.filter(({ name }) => levels.includes(name));
  const ran = tests.length === 0 || sum(tests, ({ passed, failed }) => passed + failed) > 0;
  return ran && results.length > 0 && sum(results, countFailures) === 0 ? 0 : 1;
};

/** Formats a step's result as one line. */
export const describeResult = (result: Result): string => {
  const { name, seconds, passed, failed, skipped, notRun, note, recordedAt } = result;
  const verdict = countFailures(result) > 0 ? "FAILED" : passed > 0 ? "ok" : "-";
  const counts = [
    passed + failed + skipped > 1 || skipped > 0 ? `${passed} passed` : "",
    failed > 0 && passed + failed > 1 ? `${failed} failed` : "",
    skipped > 0 ? `${skipped} skipped` : "",
    notRun === undefined ? "" : `not run: ${notRun}`,
    note ?? "",
    recordedAt === undefined ? "" : `from the earlier run at ${recordedAt}`,
  ].filter((text) => text !== "");
  return `${verdict.padEnd(6)}  ${name.padEnd(16)}${`${seconds.toFixed(1)} s`.padStart(8)}   ${counts.join(", ")}`.trimEnd();
};
