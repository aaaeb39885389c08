/** `fenceline guard verify`: probes the guard and lists its bypasses. */
import { canBypassEnter, isEnterProbe } from "../../../boundary/postgres/transactions.ts";
import { type Examination, examine, suggestRepair } from "../../../boundary/postgres/verification.ts";
import { shellWord } from "../../../core/shell.ts";
import type { Bypass } from "../../../postgres/statements/bypasses.ts";
import { type GuardFlags, parseResource, parseTables } from "../../args/guard.ts";
import { withDatabase } from "../../connect/database.ts";
import type { CliDeps } from "../../deps.ts";
import { CliError } from "../../errors.ts";
import { wantsJson } from "../../output/format.ts";
import { columns, printable } from "../../output/text.ts";
import { readGuarded } from "./resources.ts";

const flag = (name: string, value: string | undefined): string =>
  value === undefined ? "" : ` ${name} ${shellWord(value)}`;

/** Builds a shell-quoted `guard install` command for the same database. */
const installCommand = ({ databaseUrlFile, caFile }: GuardFlags, guarded = ""): string =>
  `fenceline guard install${guarded}${flag("--database-url-file", databaseUrlFile)}${flag("--ca-file", caFile)}`;

type ShownBypass = Pick<Bypass, "door" | "state" | "closeWith" | "consequence">;

const isOpen = ({ state }: ShownBypass): boolean => state === "open";

const isFixedByInstall = ({ closeWith }: ShownBypass): boolean =>
  closeWith === "-- run fenceline guard install";

/** Renders runnable SQL that closes the given bypasses. */
const renderRepairSql = (bypasses: readonly ShownBypass[]): string => {
  const fixes = Map.groupBy(bypasses, ({ closeWith }) => printable(closeWith));
  return [...fixes]
    .map(([text, found]) => {
      const afterwards = found.flatMap(({ consequence }) =>
        consequence ? [`Afterwards, ${consequence}`] : [],
      );
      const comments = [...new Set([...found.map(({ door }) => door), ...afterwards])];
      return `${comments.map((line) => `-- ${printable(line)}\n`).join("")}${text.startsWith("--") ? text : `${text};`}\n`;
    })
    .join("\n");
};

/** The result of `verify` for one resource. */
interface Report {
  resource: string;
  mode: string;
  advance: string;
  policy: Examination["policy"];
  roles: Examination["scope"];
  /** The guarantee that the controller can report, if the spec has the same settings. */
  guarantee: "Fenced" | "Transactional" | "Advisory";
  /** Whether every table passed the probe, and the guard is enforced. */
  refuses: boolean;
  probed: Examination["probed"];
  doors: ShownBypass[];
}

const buildReport = (
  resource: string,
  { probed, bypasses, mode, advance, policy, scope }: Examination,
): Report => {
  const unproven = probed
    .filter(({ proven }) => !proven)
    .map((one) => ({
      door: `${one.relation} accepts invalid writes or rejects valid ones (no token ${one.missing}, stale token ${one.stale}, current token ${one.current})`,
      state: "open" as const,
      closeWith: suggestRepair(one, resource, bypasses),
    }));
  const doors = [...unproven, ...bypasses];
  const hasTables = probed.some((one) => !isEnterProbe(one));
  const rejects = hasTables && unproven.length === 0 && policy?.enforcement !== "Audit";
  const entered = probed.filter(isEnterProbe);
  const isTransactional = entered.every(({ proven }) => proven) && !canBypassEnter(advance, bypasses);
  const isFenced = rejects && !doors.some(isOpen);
  return {
    resource,
    mode,
    advance,
    policy,
    roles: scope,
    guarantee:
      entered.length > 0
        ? isTransactional
          ? "Transactional"
          : "Advisory"
        : isFenced
          ? "Fenced"
          : "Advisory",
    refuses: rejects,
    probed,
    doors,
  };
};

const conclude = ({ resource, guarantee, policy }: Report): string =>
  ({
    Fenced: `${resource} is fenced${(policy?.roles.length ?? 0) > 0 ? " for the fenced roles" : ""}: every table rejected invalid writes (tested in a transaction that was rolled back)`,
    Transactional: `${resource} has fenced transactions: a transaction that presents a stale token is rejected, and a write without a token can succeed`,
    Advisory: `${resource} is not fenced: a write without a valid token can succeed`,
  })[guarantee];

const show = (report: Report, flags: GuardFlags, { stdout }: CliDeps): void => {
  const { probed, doors, roles, policy } = report;
  if (policy?.enforcement === "Audit")
    stdout.write("Audit mode is on. With enforcement, the results would be:\n\n");
  if (probed.length > 0)
    stdout.write(
      columns([
        [probed.some(isEnterProbe) ? "TARGET" : "TABLE", "NO TOKEN", "STALE TOKEN", "CURRENT TOKEN"],
        ...probed.map(({ relation, missing, stale, current }) => [
          printable(relation),
          missing,
          stale,
          current,
        ]),
      ]),
    );
  if (roles !== undefined)
    stdout.write(
      `\n${columns([
        ["Fenced roles:", printable(roles.fenced.join(", ")) || "none"],
        ["Exempt roles:", printable(roles.exempt.join(", ")) || "none"],
      ])}`,
    );
  const open = doors.filter(isOpen);
  const own = open.filter(isFixedByInstall);
  if (own.length > 0)
    stdout.write(
      `\nThe guard is damaged. To repair it, run in a shell:\n\n${own.map(({ door }) => `# ${printable(door)}\n`).join("")}${installCommand(flags)}\n`,
    );
  if (open.length > own.length)
    stdout.write(
      `\nThe guard can be bypassed. To fix this, run as an administrator in psql:\n\n${renderRepairSql(open.filter((one) => !isFixedByInstall(one)))}`,
    );
  const warnings = doors.filter(({ state }) => state === "warning");
  if (warnings.length > 0)
    stdout.write(
      `\n${columns([
        ["WARNING", "FIX"],
        ...warnings.map(({ door, closeWith }) => [door, closeWith.replace(/^-- /, "")].map(printable)),
      ])}`,
    );
  stdout.write(`\n${conclude(report)}\n`);
};

/** Verifies one resource, or all guarded resources. Returns exit code 1 if a bypass is open. */
export const verify = async (flags: GuardFlags, deps: CliDeps): Promise<number> => {
  const named = flags.resource === undefined ? undefined : parseResource(flags);
  const tables = parseTables(flags);
  const json = wantsJson(flags);
  if (named === undefined && tables.length > 0)
    throw new CliError(
      "usage",
      "--resource is required with --table: specify the resource that guards the table",
    );
  const reports = await withDatabase(flags, deps, async (database) => {
    const resources = (await readGuarded(database)).filter((one) => one === (named ?? one));
    const notGuardedError = () => {
      const which = flags.table?.map((table) => flag("--table", table)).join("") ?? " --table [schema.]table";
      const keys = flags.keyColumn?.map((column) => flag("--key-column", column)).join("") ?? "";
      return new CliError(
        "failed",
        `${database.where}: nothing is guarded${named === undefined ? "" : ` for ${named}`}: run ${installCommand(flags, `${flag("--resource", named ?? "ns/name")}${which}${keys}`)}`,
      );
    };
    if (resources.length === 0) throw notGuardedError();
    const found: Report[] = [];
    for (const resource of resources) {
      const examined = await examine(database, resource, tables);
      if (examined === undefined) throw notGuardedError();
      found.push(buildReport(resource, examined));
    }
    return found;
  });
  if (json) {
    const items = reports.map(({ doors, ...report }) => ({
      ...report,
      doors: doors.map(({ door, state, closeWith, consequence }) => ({
        door,
        state,
        closeWith,
        consequence,
      })),
    }));
    deps.stdout.write(`${JSON.stringify(named === undefined ? { items } : items[0], null, 2)}\n`);
  } else
    for (const [index, report] of reports.entries()) {
      if (index > 0) deps.stdout.write("\n");
      show(report, flags, deps);
    }
  return reports.every(({ guarantee, doors }) => guarantee !== "Advisory" && !doors.some(isOpen)) ? 0 : 1;
};
