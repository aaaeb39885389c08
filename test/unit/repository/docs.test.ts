/** Checks that the documentation matches the code. */
import { existsSync, globSync, readFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { allowedImports } from "../../../oxlint.config.ts";
import { toRoute } from "../../../site/routes.ts";
import { parseSidebar } from "../../../site/sidebar.ts";
import { metricsText } from "../../../src/agent/probes.ts";
import { agentEnv, probeVariable } from "../../../src/api/config/agent.ts";
import { controllerConfig } from "../../../src/api/config/controller.ts";
import { conditionReasons } from "../../../src/api/names.ts";
import { checkList } from "../../../src/api/doctor-checks.ts";
import { runbook } from "../../../src/cli/commands/runbook/runbook.ts";
import { readPage, toAnchor } from "../../../src/cli/manual.ts";
import { alertList, alertRules } from "../../../src/manifests/alerts.ts";
import { dashboard } from "../../../src/manifests/dashboard.ts";
import { makeGatewayMetrics, makeMetrics } from "../../../src/runtime/metrics.ts";
import { makeProcessMetrics } from "../../../src/runtime/process-metrics.ts";
import { listCitedPages, readShippedTexts } from "../../support/citations.ts";

const root = path.join(import.meta.dirname, "../../..");
const docs = path.join(root, "docs");

test("the controller accepts the documented example configuration", () => {
  const [, example = ""] =
    /```yaml\n([^]*?)```/.exec(readFileSync(path.join(docs, "reference/configuration.md"), "utf8")) ?? [];
  expect(controllerConfig.parse(parse(example))).toMatchObject({ watchNamespaces: ["shop", "depot"] });
});

test("every page referenced by a comment exists", () => {
  const files = globSync(["src/**/*.ts", "charts/**/*.{yaml,txt,tpl}", "deploy/**/*.yaml"], { cwd: root });
  const named = files.flatMap((file) =>
    [...readFileSync(path.join(root, file), "utf8").matchAll(/\bdocs\/[\w/-]+\.md\b/g)].map(([page]) => page),
  );
  expect(named).not.toEqual([]);
  expect(named.filter((page) => !existsSync(path.join(root, page)))).toEqual([]);
});

test.each(listCitedPages())("fenceline docs %s, which a message cites, prints", (reference) => {
  expect(readPage(reference)).toMatch(/^#+ /);
});

test("no message cites a page by its path, which a user without a checkout cannot open", () => {
  const lines = readShippedTexts().flatMap((text) => text.split("\n"));
  const comment = /^\s*(\/?\*|\/\/|--)/;
  expect(lines.filter((line) => /(?<![\w/])docs\/[\w/.-]+\.md/.test(line) && !comment.test(line))).toEqual(
    [],
  );
});

test("no guide watches several kinds at once, which kubectl rejects", () => {
  const files = globSync(["*.md", "docs/**/*.md", "deploy/**/*.{md,yaml}", "charts/**/*.txt"], { cwd: root });
  const watched = files.flatMap(
    (file) => readFileSync(path.join(root, file), "utf8").match(/kubectl .*--watch\b/g) ?? [],
  );
  expect(watched).not.toEqual([]);
  expect(watched.filter((command) => /\bget \S+,/.test(command))).toEqual([]);
});

/** The first cells of the tables below a heading of a page, up to the next heading. */
const rowsBelow = (page: string, heading: string): string[] => {
  const [, below = ""] = readFileSync(path.join(docs, page), "utf8").split(`\n${heading}\n`);
  const [section = ""] = below.split(/\n#+ /);
  return [...section.matchAll(/^\| `(\w+)[^|]* \| [^|]+ \| [^|]+ \|$/gm)].map(([, name = ""]) => name);
};

test.each(Object.entries(conditionReasons))(
  "docs/reference/conditions.md explains each reason of %s",
  (type, reasons) => {
    expect(rowsBelow("reference/conditions.md", `### \`${type}\``)).toEqual(reasons);
  },
);

test("docs/reference/agent-api.md lists exactly the agent's environment variables", () => {
  expect(rowsBelow("reference/agent-api.md", "## Environment variables").toSorted()).toEqual(
    [...Object.values(agentEnv), probeVariable("")].toSorted(),
  );
});

test("docs/reference/metrics.md lists exactly the exported metrics", () => {
  const registries = [makeMetrics({ perResource: true }).registry, makeGatewayMetrics().registry];
  const ofAgents = [
    ...metricsText({ holds: [], workAfterLossMs: () => 0 } as never).matchAll(/^# TYPE (\w+)/gm),
  ];
  const names = [
    ...new Set(registries.flatMap((registry) => registry.getMetricsAsArray().map(({ name }) => name))),
    ...ofAgents.map(([, name = ""]) => name),
  ];
  const documented = ["## Controller", "## Gateway", "## Agent"].flatMap((heading) =>
    rowsBelow("reference/metrics.md", heading),
  );
  expect(documented.toSorted()).toEqual(names.toSorted());
});

test("alerts and the dashboard use only metrics that exist with per-resource metrics disabled", () => {
  const registries = [
    makeMetrics({ perResource: false }).registry,
    makeGatewayMetrics().registry,
    makeProcessMetrics("1.0.0", "unknown"),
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

test("every alert has a runbook page", () => {
  const opened = [...alertRules().matchAll(/runbook: kubectl fence runbook (\w+)$/gm)].map(
    ([, alert]) => `docs/runbook/${alert}.md`,
  );
  const pages = globSync("docs/runbook/*.md", { cwd: root, exclude: ["**/README.md"] });
  expect(pages.toSorted()).toEqual(opened.toSorted());
});

test("every referenced doctor code is defined and has a runbook entry", () => {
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

test("every relative link in the docs resolves", () => {
  const files = globSync(["*.md", "{docs,test,deploy,charts,examples}/**/*.md"], {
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
        return ![...headings].some(([, heading = ""]) => toAnchor(heading) === anchor);
      })
      .map(([link]) => `${file}: ${link}`),
  );
  expect(broken).toEqual([]);
});

test("the sidebar, which comes from docs/contents.md, has every user page", () => {
  const sidebar = JSON.stringify(parseSidebar(readFileSync(path.join(docs, "contents.md"), "utf8")));
  const pages = globSync("{getting-started,concepts,guides,operations,reference,releases}/*.md", {
    cwd: docs,
  });
  expect(pages).not.toEqual([]);
  expect(pages.filter((page) => !sidebar.includes(`"/${toRoute(page)}.html"`))).toEqual([]);
});

test("docs/development/architecture.md lists each src directory and its allowed imports", () => {
  const page = readFileSync(path.join(docs, "development/architecture.md"), "utf8");
  const rows = new Map(
    [...page.matchAll(/^\| `src\/([\w-]+)` \| .+ \| (.+) \|$/gm)].map(([, folder = "", imports = ""]) => [
      folder,
      imports === "nothing" ? [] : imports.split(", "),
    ]),
  );
  const folders = globSync("src/*/", { cwd: root }).map((folder) => path.basename(folder));
  expect([...rows.keys()].toSorted()).toEqual(folders.toSorted());
  // The row for src/dev lists exclusions instead, because it may import almost everything.
  rows.delete("dev");
  expect(Object.fromEntries(rows)).toEqual(
    Object.fromEntries([...rows.keys()].map((folder) => [folder, allowedImports[folder]])),
  );
});

test("docs/development/architecture.md references only existing files", () => {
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

test("every decision record is indexed", () => {
  const directory = path.join(docs, "development/decisions");
  const records = globSync("[0-9]*.md", { cwd: directory }).toSorted();
  expect(readFileSync(path.join(directory, "README.md"), "utf8").match(/\d{3}-[\w-]+\.md/g)).toEqual(records);
});
