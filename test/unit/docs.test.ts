/** What the guides show has to be taken as it stands. */
import { existsSync, globSync, readFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { allowedImports } from "../../oxlint.config.ts";
import { metricsText } from "../../src/agent/metrics.ts";
import { controllerConfig } from "../../src/api/config.ts";
import { conditionReasons } from "../../src/api/names.ts";
import { checkList } from "../../src/api/checks.ts";
import { runbook } from "../../src/cli/commands/runbook.ts";
import { alertList, alertRules } from "../../src/manifests/alerts.ts";
import { dashboard } from "../../src/manifests/dashboard.ts";
import { makeGatewayMetrics, makeMetrics } from "../../src/runtime/metrics.ts";
import { makeProcessMetrics } from "../../src/runtime/process-metrics.ts";

const root = path.join(import.meta.dirname, "../..");
const docs = path.join(root, "docs");

test("the controller takes the configuration of the guide", () => {
  const [, example = ""] =
    /```yaml\n([^]*?)```/.exec(readFileSync(path.join(docs, "reference/configuration.md"), "utf8")) ?? [];
  expect(controllerConfig.parse(parse(example))).toMatchObject({ watchNamespaces: ["shop", "depot"] });
});

test("each page that a message or a manifest names is there", () => {
  const files = globSync(["src/**/*.ts", "charts/**/*.{yaml,txt,tpl}", "deploy/**/*.yaml"], { cwd: root });
  const named = files.flatMap((file) =>
    [...readFileSync(path.join(root, file), "utf8").matchAll(/\bdocs\/[\w/-]+\.md\b/g)].map(([page]) => page),
  );
  expect(named).not.toEqual([]);
  expect(named.filter((page) => !existsSync(path.join(root, page)))).toEqual([]);
});

test("no guide watches several kinds at once: kubectl refuses it", () => {
  const files = globSync(["*.md", "docs/**/*.md", "deploy/**/*.{md,yaml}", "charts/**/*.txt"], { cwd: root });
  const watched = files.flatMap(
    (file) => readFileSync(path.join(root, file), "utf8").match(/kubectl .*--watch\b/g) ?? [],
  );
  expect(watched).not.toEqual([]);
  expect(watched.filter((command) => /\bget \S+,/.test(command))).toEqual([]);
});

/** The first cells of the tables below a heading of docs/operations/monitoring.md, up to the next heading. */
const rowsBelow = (heading: string): string[] => {
  const [, below = ""] = readFileSync(path.join(docs, "operations/monitoring.md"), "utf8").split(
    `\n${heading}\n`,
  );
  const [section = ""] = below.split(/\n#+ /);
  return [...section.matchAll(/^\| `(\w+)[^|]* \| [^|]+ \| [^|]+ \|$/gm)].map(([, name = ""]) => name);
};

test.each(Object.entries(conditionReasons))(
  "docs/operations/monitoring.md explains each reason of %s",
  (type, reasons) => {
    expect(rowsBelow(`### \`${type}\``)).toEqual(reasons);
  },
);

test("docs/operations/monitoring.md explains each metric, and no other", () => {
  const registries = [makeMetrics({ perResource: true }).registry, makeGatewayMetrics().registry];
  const ofAgents = [
    ...metricsText({ holds: [], workAfterLossMs: () => 0 } as never).matchAll(/^# TYPE (\w+)/gm),
  ];
  const names = [
    ...new Set(registries.flatMap((registry) => registry.getMetricsAsArray().map(({ name }) => name))),
    ...ofAgents.map(([, name = ""]) => name),
  ];
  expect(rowsBelow("## Metrics").toSorted()).toEqual(names.toSorted());
});

test("alerts and dashboard ask for metrics that are there, also without those of each resource", () => {
  const registries = [
    makeMetrics({ perResource: false }).registry,
    makeGatewayMetrics().registry,
    makeProcessMetrics("1.0.0"),
  ];
  const names = new Set<string>(
    registries.flatMap((registry) => registry.getMetricsAsArray().map(({ name }) => name)),
  );
  for (const asked of [alertRules(), dashboard()]) {
    const named = [...asked.matchAll(/\bfenceline_\w+/g)].map(([name]) => name);
    expect(named).not.toEqual([]);
    expect(named.filter((name) => !names.has(name.replace(/_bucket$/, "")))).toEqual([]);
  }
});

test("each alert opens a page of the runbook that says what it means, whom it hurts, how to look and what to do", () => {
  const opened = [...alertRules().matchAll(/runbook: kubectl fence runbook (\w+)$/gm)].map(
    ([, alert]) => `docs/runbook/${alert}.md`,
  );
  const pages = globSync("docs/runbook/*.md", { cwd: root, exclude: ["**/README.md"] });
  expect(pages.toSorted()).toEqual(opened.toSorted());
  for (const page of pages) {
    const text = readFileSync(path.join(root, page), "utf8");
    expect(text).toMatch(new RegExp(`^# ${path.basename(page, ".md")}\n`));
    expect([...text.matchAll(/^## (.+)$/gm)].map(([, heading]) => heading)).toEqual([
      "Meaning",
      "Impact",
      "Diagnosis",
      "Remedy",
    ]);
  }
});

test("each code that is named anywhere is one of the list, and opens a page or says what is looked at", () => {
  const files = globSync(["*.md", "{docs,src,charts,deploy,test}/**/*.{ts,md,yaml,txt}"], {
    cwd: root,
    exclude: ["**/node_modules/**"],
  });
  const named = files.flatMap(
    (file) => readFileSync(path.join(root, file), "utf8").match(/\bFL\d{3}\b/g) ?? [],
  );
  expect([...new Set(named)].toSorted()).toEqual(checkList.map(([code]) => code).toSorted());
  for (const [code, { title }] of checkList) expect(runbook(code, undefined)).toContain(title);
  for (const [alert] of alertList) expect(runbook(alert, undefined)).toMatch(new RegExp(`^# ${alert}\n`));
  expect(runbook("fl018", undefined)).toContain("\n# FencelineBoundaryClosed\n");
  expect(() => runbook("FL1", undefined)).toThrow("runbook page FL1 not found: run fenceline runbook");
});

/** Anchor of a heading, as GitHub makes it. */
const anchorOf = (heading: string): string =>
  heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N} _-]/gu, "")
    .replaceAll(" ", "-");

test("each link in the docs leads somewhere", () => {
  const files = globSync(["*.md", "{docs,test,deploy,charts}/**/*.md"], {
    cwd: root,
    exclude: ["**/node_modules/**"],
  });
  const broken = files.flatMap((file) =>
    [...readFileSync(path.join(root, file), "utf8").matchAll(/\]\((?!https?:)([^)#\s]*)#?([^)\s]*)\)/g)]
      .filter(([, to = "", anchor = ""]) => {
        const target = path.join(root, to === "" ? file : path.join(path.dirname(file), to));
        if (!existsSync(target)) return true;
        if (anchor === "") return false;
        const headings = readFileSync(target, "utf8").matchAll(/^#+ (.+)$/gm);
        return ![...headings].some(([, heading = ""]) => anchorOf(heading) === anchor);
      })
      .map(([link]) => `${file}: ${link}`),
  );
  expect(broken).toEqual([]);
});

test("docs/development/architecture.md has each folder of src, with what it may import", () => {
  const page = readFileSync(path.join(docs, "development/architecture.md"), "utf8");
  const rows = new Map(
    [...page.matchAll(/^\| `src\/([\w-]+)` \| .+ \| (.+) \|$/gm)].map(([, folder = "", imports = ""]) => [
      folder,
      imports === "nothing" ? [] : imports.split(", "),
    ]),
  );
  const folders = globSync("src/*/", { cwd: root }).map((folder) => path.basename(folder));
  expect([...rows.keys()].toSorted()).toEqual(folders.toSorted());
  // The one folder that may import nearly all of them says which it may not.
  rows.delete("dev");
  expect(Object.fromEntries(rows)).toEqual(
    Object.fromEntries([...rows.keys()].map((folder) => [folder, allowedImports[folder]])),
  );
});

test("docs/development/architecture.md names files that are there", () => {
  const page = readFileSync(path.join(docs, "development/architecture.md"), "utf8");
  const named = [...page.matchAll(/`((?:src|test)\/[\w./-]+|[a-z-]+\.(?:ts|sql))`/g)].map(
    ([, file = ""]) => file,
  );
  expect(
    named.filter(
      (file) => globSync(file.includes("/") ? file : `src/**/${file}`, { cwd: root }).length === 0,
    ),
  ).toEqual([]);
});
