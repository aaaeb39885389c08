import path from "node:path";
import { expect, test } from "vitest";
import { parseOptions } from "../../../site/options.ts";

const cwd = import.meta.dirname;

test("resolves the output directory from the caller's directory", () => {
  expect(parseOptions(["--out", "new", "--base", "/a/b/"], cwd)).toEqual({
    outDir: path.join(cwd, "new"),
    base: "/a/b/",
  });
});

test.each([
  [["--out", "."], "whose files would be deleted"],
  [["--base", "manual"], "invalid --base manual"],
  [["--base", "/manual"], "invalid --base /manual"],
])("rejects the arguments %j", (args, message) => {
  expect(() => parseOptions(args, cwd)).toThrow(message);
});
