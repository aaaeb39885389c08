/** `fenceline runbook`: prints the meaning, impact and fix of an alert, condition or event. */
import { checkList } from "../../../api/doctor-checks.ts";
import { alertList } from "../../../manifests/alerts.ts";
import { CliError } from "../../errors.ts";
import { readPage } from "../../manual.ts";
import { columns } from "../../output/text.ts";

const index = (width: number | undefined): string =>
  columns(
    [
      ["CODE", "ALERT", "PASSES WHEN"],
      ...checkList.map(([code, { title }]) => [
        code,
        alertList
          .filter(([, { checks }]) => checks.includes(code))
          .map(([name]) => name)
          .join(", "),
        title,
      ]),
    ],
    "",
    width,
  );

/** @param word An alert name or a `fenceline doctor` code. If undefined, returns an index of both. */
export const runbook = (word: string | undefined, width: number | undefined): string => {
  if (word === undefined) return index(width);
  const check = checkList.find(([code]) => code === word.toUpperCase());
  const alerts = alertList.filter(
    ([name, { checks }]) => name === word || checks.some((code) => code === check?.[0]),
  );
  if (check === undefined && alerts.length === 0)
    throw new CliError("usage", `runbook page ${word} not found: run fenceline runbook to list the pages`);
  return [
    ...(check === undefined
      ? []
      : [
          `${check[0]} passes when ${check[1].title}.\nfenceline doctor runs this check and suggests a fix if it fails.\n`,
        ]),
    ...alerts.map(([name]) => readPage(`runbook/${name}`)),
  ].join("\n");
};
