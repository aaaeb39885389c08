/** `fenceline init`: generates the SQL and manifests that fence an existing application. */
import { mkdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import path from "node:path";
import { messageOf } from "../../../core/message.ts";
import { shellWord } from "../../../core/shell.ts";
import { urlVariable, withDatabase } from "../../connect/database.ts";
import type { CliDeps } from "../../deps.ts";
import { CliError } from "../../errors.ts";
import type { InitFlags } from "./flags.ts";
import { renderResource, renderSecrets } from "./manifests.ts";
import { planInit } from "./plan.ts";
import { parseInitFlags } from "./request.ts";
import { renderScripts } from "./setup-sql.ts";
import { describeWorkload } from "./steps.ts";
import { printable } from "../../output/text.ts";

/** kubectl applies a directory in alphabetical order, so the Secrets exist before the FencedResource. */
const secretsFile = "credentials.yaml";

/** Never overwrites, because existing files may hold the only copy of passwords that are in use. */
const writeFiles = (directory: string, files: Readonly<Record<string, string>>): void => {
  const written: string[] = [];
  try {
    mkdirSync(directory, { recursive: true });
    for (const [name, text] of Object.entries(files)) {
      const file = path.join(directory, name);
      writeFileSync(file, text, { flag: "wx", mode: name === secretsFile ? 0o600 : 0o644 });
      written.push(file);
    }
  } catch (error) {
    for (const file of written) rmSync(file);
    throw new CliError(
      "usage",
      `--output-dir ${directory}: ${messageOf(error)}: choose a new, writable directory`,
    );
  }
};

/** psql for the database that this command read. The URL is not printed, because it can contain a password. */
const psqlCommand = ({ databaseUrlFile: file, caFile }: InitFlags, env: CliDeps["env"]): string => {
  const psql = `${caFile === undefined ? "" : `PGSSLROOTCERT=${shellWord(caFile)} `}psql`;
  if (file === undefined) return env[urlVariable] ? `${psql} "$${urlVariable}"` : psql;
  // A pipe cannot be read again.
  const isFile = file !== "-" && statSync(file, { throwIfNoEntry: false })?.isFile();
  return `${psql} "${isFile ? `$(cat ${shellWord(file)})` : `\${${urlVariable}:?set it to the database URL}`}"`;
};

export const init = async (flags: InitFlags, deps: CliDeps): Promise<void> => {
  const request = parseInitFlags(flags);
  const plan = await withDatabase(flags, deps, (database) => planInit(database, request, deps.random));
  const secrets = renderSecrets(plan);
  const files = {
    ...renderScripts(plan),
    ...(secrets !== "" && { [secretsFile]: secrets }),
    "resource.yaml": renderResource(plan),
  };
  const { outputDir } = flags;
  if (outputDir !== undefined) writeFiles(outputDir, files);
  else
    for (const [name, text] of Object.entries(files))
      if (name !== "schema.sql") deps.stdout.write(`==> ${name} <==\n${text}\n`);
  const directory = outputDir ?? "fence";
  const tolerance = plan.outageToleranceSeconds;
  const lines = [
    outputDir === undefined
      ? "==> Next steps <==\nSave these files in the directory fence, or run this command with --output-dir."
      : `Wrote ${Object.keys(files).join(", ")} to ${printable(outputDir)}.`,
    ...(secrets === "" ? [] : [`${secretsFile} contains new passwords: do not commit it.`]),
    ...plan.notes.map((note) => `${printable(note)}.`),
    ...(tolerance > 0
      ? [
          `resource.yaml sets outageToleranceSeconds: a worker that is cut off keeps running for up to ${tolerance} s, even beside its successor.`,
          "Only its guarded writes are rejected. To stop it at its deadline instead, use --outage-tolerance 0.",
        ]
      : []),
    "",
    "Review guard.sql and resource.yaml. setup.sql contains guard.sql and the schema, which is the same for everyone. Then run:",
    "",
    `  ${psqlCommand(flags, deps.env)} -q -f ${shellWord(path.join(directory, "setup.sql"))}`,
    `  kubectl apply -f ${shellWord(directory)}`,
    "",
    ...describeWorkload(plan),
  ];
  deps.stdout.write(lines.join("\n"));
};
