import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { prunableFields } from "../../../src/api/crds/lost-fields.ts";

interface Schema {
  properties?: Record<string, Schema>;
  items?: Schema;
  default?: unknown;
}

/** The optional fields without a default that `older` lacks, except those inside a missing section. */
const listPruned = (current: Schema, older: Schema, path: string): string[] => [
  ...(current.items && older.items ? listPruned(current.items, older.items, `${path}.*`) : []),
  ...Object.entries(current.properties ?? {}).flatMap(([name, child]) => {
    const known = older.properties?.[name];
    if (known !== undefined) return listPruned(child, known, `${path}.${name}`);
    return child.default === undefined ? [`${path}.${name}`] : [];
  }),
];

const readSpec = (text: string): Schema =>
  parse(text).spec.versions[0].schema.openAPIV3Schema.properties.spec;

test.each([
  ["FencedResource", "dc53770"],
  ["FencedResource", "158f451"],
  ["FencedResource", "388092f"],
  ["FencedResource", "3850b29e"],
  ["FencedResource", "45b9972f"],
  ["FencedTask", "158f451"],
  ["FencedTask", "388092f"],
  ["FencedTask", "3850b29e"],
  ["FencedTask", "45b9972f"],
] as const)("every field of a %s that the CRD of %s prunes is checked for loss", (kind, commit) => {
  const file = `crds/fenceline.dev_${kind.toLowerCase()}s.yaml`;
  const older = readSpec(execFileSync("git", ["show", `${commit}:${file}`], { encoding: "utf8" }));
  expect(prunableFields[kind].map(({ path }) => path)).toEqual(
    expect.arrayContaining(listPruned(readSpec(readFileSync(file, "utf8")), older, "spec")),
  );
});
