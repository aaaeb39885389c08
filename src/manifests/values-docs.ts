/** Documents the chart's values from their schema: the comments in `values.yaml` and the table in the README. */
import { parse, stringify } from "yaml";
import { z } from "zod";
import { chartValues } from "./values.ts";

/** A schema with a description is one documented value; one without is a group of values. */
const documented = z.object({
  description: z.string().optional(),
  properties: z.record(z.string(), z.unknown()).default({}),
});

interface ValueEntry {
  path: string[];
  description: string | undefined;
  defaultValue: unknown;
}

/** The JSON schema that Helm validates values against. */
export const valuesSchema = (): object => z.toJSONSchema(chartValues, { target: "draft-7", io: "input" });

const listEntries = (schema: unknown, defaults: unknown, parent: string[] = []): ValueEntry[] =>
  Object.entries(documented.parse(schema).properties).flatMap(([name, child]) => {
    const path = [...parent, name];
    const { description, properties } = documented.parse(child);
    const defaultValue = z.looseObject({}).optional().parse(defaults)?.[name];
    const entry = { path, description, defaultValue };
    if (description !== undefined) return [entry];
    if (Object.keys(properties).length === 0)
      throw new Error(`chart value ${path.join(".")} has no description: add one in src/manifests/values.ts`);
    return [entry, ...listEntries(child, defaultValue, path)];
  });

const readEntries = (valuesYaml: string): ValueEntry[] => {
  const defaults: unknown = parse(valuesYaml);
  // A default that the schema does not know would otherwise be dropped silently.
  chartValues.parse(defaults);
  return listEntries(valuesSchema(), defaults);
};

/**
 * `values.yaml` with the same defaults, each below its description.
 * @throws If a default does not match the schema or a value has no description.
 */
export const commentValues = (valuesYaml: string): string => {
  const lines = readEntries(valuesYaml).flatMap(({ path, description, defaultValue }) => {
    if (defaultValue === undefined) return [];
    const name = path.at(-1) ?? "";
    const comment = (description?.match(/\S.{0,108}(?= |$)/g) ?? []).map((line) => `# ${line}`);
    const value = description === undefined ? `${name}:` : stringify({ [name]: defaultValue }).trimEnd();
    const block = [...comment, ...value.split("\n")].map((line) => "  ".repeat(path.length - 1) + line);
    return path.length === 1 ? ["", ...block] : block;
  });
  const header = "# Default values. `npm run generate` writes the comments from src/manifests/values.ts.";
  return [header, ...lines, ""].join("\n");
};

/** The Markdown table of all values. */
export const valuesTable = (valuesYaml: string): string =>
  [
    "| Value | Default | Description |",
    "| --- | --- | --- |",
    ...readEntries(valuesYaml)
      .filter(({ description }) => description !== undefined)
      .map(({ path, description, defaultValue }) => {
        const shown = defaultValue === undefined ? "unset" : `\`${JSON.stringify(defaultValue)}\``;
        return `| \`${path.join(".")}\` | ${shown} | ${description} |`;
      }),
    "",
  ].join("\n");
