import { expect, test } from "vitest";
import { listPages, readPage } from "../../../src/cli/manual.ts";

test("lists pages inside and outside docs with their titles", () => {
  expect(listPages()).toContainEqual(["reference/cli", "Command line"]);
  expect(listPages().map(([name]) => name)).toEqual(
    expect.arrayContaining(["runbook", "examples/celery", "charts/fenceline", "reference/schema.sql"]),
  );
  expect(listPages().filter(([name]) => name.includes("decisions"))).toHaveLength(1);
});

test.each(["reference/cli#docs", "docs/reference/cli.md#docs", "../reference/cli.md#docs", "cli.md#docs"])(
  "prints only the section %s",
  (reference) => {
    expect(readPage(reference).match(/^#+ .*/gm)).toEqual(["## docs"]);
  },
);

test("a section includes its subsections", () => {
  expect(readPage("reference/cli#command-line")).toBe(readPage("reference/cli"));
});

test("rewrites relative links as page names", () => {
  const page = readPage("reference/cli");
  expect(page).toContain("](guides/keys)");
  expect(page).toContain("](reference/cli#docs)");
});

test.each([
  ["guides/missing", "page guides/missing not found: run fenceline docs to list the pages"],
  ["../package.json", "page ../package.json not found"],
  ["#docs", "page #docs not found"],
  ["postgresql.md", "page postgresql.md is ambiguous: use one of guides/postgresql, operations/postgresql"],
  ["cli#missing", "section missing not found in page reference/cli, which has: command-line, commands, "],
])("rejects %s as a usage error", (reference, message) => {
  expect(() => readPage(reference)).toThrow(
    expect.objectContaining({ failure: "usage", message: expect.stringContaining(message) }),
  );
});
