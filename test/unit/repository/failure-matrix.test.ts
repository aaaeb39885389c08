/** Checks the rows and citations of test/failure-matrix.md. Its links are checked in docs.test.ts. */
import { existsSync, readFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { levels } from "../../harness/runner/levels.ts";

const root = path.join(import.meta.dirname, "../../..");
const read = (file: string) => readFileSync(path.join(root, file), "utf8");
const matrix = "test/failure-matrix.md";
const idPattern = /\b(?:FM|S1|S2)-\d+\b/;
const citationPattern = /^`([^`]+)`( \(long run\))?: (.+)$/;

const rows = read(matrix)
  .split("\n")
  .filter((line) => idPattern.test(line))
  .map((line) => /^\| (\S+) \| [^|]+ \| ([^|]+) \|$/.exec(line) ?? []);
const evidence = [...new Set(rows.flatMap(([, , cell = ""]) => cell.split("<br>")))];
const citations = evidence.flatMap((entry) => {
  const [, file, mark, title] = citationPattern.exec(entry) ?? [];
  return file === undefined ? [] : [{ file, title, isLong: mark !== undefined }];
});

test("has one row for every scenario and requirement", () => {
  const expected = Object.entries({ FM: 104, S1: 73, S2: 64 }).flatMap(([prefix, length]) =>
    Array.from({ length }, (_, index) => `${prefix}-${String(index + 1).padStart(2, "0")}`),
  );
  expect(rows.map(([, id]) => id)).toEqual(expected);
});

test("cites only tests that exist", () => {
  const missing = citations.filter(
    ({ file, title }) => !existsSync(path.join(root, file)) || !read(file).includes(`"${title}",`),
  );
  expect(missing).toEqual([]);
});

test("marks exactly the tests that the default run excludes", () => {
  const excluded = new Set(levels.flatMap(({ longRunOnly = [] }) => longRunOnly));
  const isConditional = (file: string, title = "") =>
    [...read(file).matchAll(/if \(isLong(?:Run)?\)\s+[\w.]+\(\s*"([^"]+)"/g)].some(
      ([, found]) => found === title,
    );
  expect(
    citations.filter(
      ({ file, title, isLong }) => isLong !== (excluded.has(file) || isConditional(file, title)),
    ),
  ).toEqual([]);
});
