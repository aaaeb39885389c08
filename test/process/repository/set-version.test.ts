import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { planVersion } from "../../../deploy/set-version.ts";
import { releaseVersion } from "../../../src/api/release.ts";

test("the package, the chart, the examples and the docs have the version of the source", () => {
  expect([...planVersion(releaseVersion).keys()]).toEqual([]);
});

test("a new version reaches the package, the chart, the examples and the docs, and no dependency", () => {
  const plan = planVersion("91.2.3-rc.1");
  const count = (file: string) => plan.get(file)?.match(/91\.2\.3-rc\.1/g)?.length;
  expect(count("package.json")).toBe(1);
  expect(count("package-lock.json")).toBe(2);
  expect(count("src/api/release.ts")).toBe(1);
  expect(count("charts/fenceline/Chart.yaml")).toBe(2);
  expect(count("clients/python/pyproject.toml")).toBe(1);
  for (const project of ["clients/java", "examples/jdbc", "test/postgres/java"])
    expect(count(`${project}/pom.xml`)).toBe(1);
  expect(plan.get("docs/guides/java.md")).toContain("<version>91.2.3-rc.1</version>");
  expect(plan.get("docs/getting-started/installation.md")).toContain("fenceline-91.2.3rc1-py3-none-any.whl");
  expect(count("deploy/examples/s3.yaml")).toBeGreaterThan(0);
  expect(plan.get("docs/getting-started/installation.md")).not.toContain(releaseVersion);
});

test("a new version leaves the release pages unchanged, although they name artifacts", () => {
  expect(readFileSync(new URL("../../../docs/releases/0.3.0.md", import.meta.url), "utf8")).toContain(
    "fenceline-0.3.0.jar",
  );
  expect([...planVersion("91.2.3").keys()].filter((file) => file.startsWith("docs/releases/"))).toEqual([]);
});

test.each(["", "v1.2.3", "1.2", "1.2.3+build", "1.2.3-nightly.1"])("rejects the version %j", (version) => {
  const script = path.join(import.meta.dirname, "../../../deploy/set-version.ts");
  expect(spawnSync(process.execPath, [script, version], { encoding: "utf8" })).toMatchObject({
    status: 2,
    stderr: expect.stringContaining("usage: npm run set-version -- VERSION"),
  });
});
