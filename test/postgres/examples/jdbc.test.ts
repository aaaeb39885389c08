import { expect, test } from "vitest";
import { examples } from "../../../examples/demo/catalog.ts";
import { javaFlags, repository } from "../../../examples/demo/java.ts";
import { copyClient, followGuide, prepareReader } from "../../support/cli/reader.ts";
import { listBlocks } from "../../support/markdown-commands.ts";
import { describeJavaPackage } from "../java/suite.ts";
import { isLongRun, prepareMatrix, runReadmeCommand, timeout } from "./matrix.ts";

const cases = prepareMatrix(examples.jdbc, {
  "fetching the stock": "provider",
  "presenting the token": "statement",
  "deleting the old rows": "statement",
  "inserting the first row": "statement",
  "inserting the second row": "statement",
  "the commit": "commit",
});

test.for(cases)("keeps the newer stock when %s", ([, read]) => {
  const { callers, firstOutcome, secondOutcome, isPaused, passed, rows, rowsAfterTakeover } = read();
  expect(rows).toEqual(rowsAfterTakeover);
  expect(rows).toMatchObject({ stock: [{ product: "bolts", quantity: 3 }] });
  expect(callers.filter((name) => name === "first")).toHaveLength(
    Number(isPaused || passed("fetching the stock")),
  );
  expect(callers).toContain("second");
  expect(secondOutcome).toBe("completed");
  const mustFail = isPaused && !passed("the commit");
  expect(firstOutcome ?? "killed").toMatch(mustFail ? /^failed: dev\.fenceline\.LockLostException/ : /./);
});

// In this file, because two Maven processes cannot safely share the repository with the installed package.
describeJavaPackage();

test("the Java guide's worker reaches a rejected write", { timeout }, async () => {
  const page = "docs/guides/java.md";
  const [program = ""] = listBlocks(page, "java");
  const reader = prepareReader(
    { "Worker.java": program },
    {
      JAVA_HOME: process.env["JAVA_HOME"],
      JDK_JAVA_OPTIONS: javaFlags.join(" "),
      MAVEN_OPTS: `${process.env["MAVEN_OPTS"] ?? ""} -Dmaven.repo.local=${repository}`,
    },
  );
  copyClient("java", reader.home);
  const output = await followGuide(page, reader);
  expect(output).toContain(listBlocks(page, "text").join(""));
});

if (isLongRun)
  test("the README's command shows the damage without Fenceline and none with it", { timeout }, async () => {
    expect(await runReadmeCommand(examples.jdbc)).toMatch(/Without Fenceline[^]+With Fenceline[^]+failed/);
  });
