import { globSync } from "node:fs";
import { expect, it } from "vitest";
import { levels, listFiles, root } from "../../harness/runner/levels.ts";

const files = levels.filter((level) => level.files === undefined).flatMap(listFiles);

it("every test file belongs to exactly one level", () => {
  const all = globSync("**/*.{test,spec}.{ts,mts,cts,js,mjs,cjs}", {
    cwd: root,
    exclude: ["**/node_modules"],
  });
  expect(files.toSorted()).toEqual(all.toSorted());
});

it.each(levels)("the $name level has test files, including those that it names", (level) => {
  expect(listFiles(level)).not.toEqual([]);
  expect(listFiles(level)).toEqual(
    expect.arrayContaining([
      ...(level.files ?? []),
      ...(level.longRunOnly ?? []),
      ...(level.startFirst ?? []),
      ...(level.startLast ?? []),
    ]),
  );
});
