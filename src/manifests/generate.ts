/**
 * Writes what is generated from the schemas: `crds/`, `deploy/policies/`, `deploy/webhook/`, `docs/reference/`, parts of
 * the chart and the runbook, and the picture of a task's states.
 *
 * With `--check` it writes nothing, names each file that differs, and exits 1 if there is one.
 */
import { readFileSync } from "node:fs";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { z } from "zod";
import { customResourceDefinition, type JsonSchema } from "./definition.ts";
import { definitionFiles, definitions, notice, policyFiles, yaml } from "./manifests.ts";
import { systemAccount, systemNamespace, systemService } from "../api/names.ts";
import { alertRules, runbookIndex } from "./alerts.ts";
import { dashboard } from "./dashboard.ts";
import { policies } from "./policies.ts";
import { injectionWebhook } from "./webhook.ts";
import { taskStatesPicture } from "./task-states.ts";
import { chartValues } from "./values.ts";
import { checksPage, customResourcesPage, httpApiPage } from "./reference.ts";

/** What the chart fills in. The objects themselves are the same as in the plain manifests. */
const inChart = {
  systemNamespace: "{{ .Release.Namespace }}",
  agentRepository: "{{ .Values.image.repository }}",
};

const kept = (definition: JsonSchema): JsonSchema => ({
  ...definition,
  metadata: {
    ...(definition["metadata"] as object),
    // Uninstalling takes no resource and no sequence of tokens away.
    annotations: { "helm.sh/resource-policy": "keep" },
  },
});

/** With cert-manager, it and not the controller says whom the API server trusts. What is not served is not asked about. */
const chosen = (text: string): string =>
  `${text.replace(
    "metadata:\n",
    `metadata:
  {{- if .Values.certManager.enabled }}
  annotations:
    cert-manager.io/inject-ca-from: {{ .Release.Namespace }}/fenceline
  {{- end }}
`,
  )}        {{- with .Values.watchNamespaces }}
        - key: kubernetes.io/metadata.name
          operator: In
          values: {{ toJson . }}
        {{- end }}
`;

/** The manifests of the roles, as the chart has them: the namespace is Helm's, and so is where it is. */
const roles = (text: string): string =>
  `# ${notice.replace("src/api and src/manifests", "deploy/rbac")}\n${text
    .split(/^---\n/m)
    .filter((part) => !part.includes("kind: Namespace\n"))
    .map((part) => part.replaceAll(systemNamespace, inChart.systemNamespace))
    .map((part) => (part.includes("  name: fenceline-resources\n") ? inServed(part) : `---\n${part}`))
    .join("")}`;

/**
 * Rights in the namespaces that are served: with `watchNamespaces` each of those has a Role of its own. Without tasks nobody
 * has to make Jobs.
 */
const inServed = (
  part: string,
): string => `{{- range $served := .Values.watchNamespaces | default (list "") | uniq }}
---
${part
  .replaceAll(/kind: Cluster(Role(?:Binding)?)$/gm, "kind: {{ if not $served }}Cluster{{ end }}$1")
  .replace(
    / {2}# The attempts at FencedTasks[^]*?verbs: .*\n/,
    (rule) => `  {{- if ne (toString (.Values.tasks).enabled) "false" }}\n${rule}  {{- end }}\n`,
  )
  .replace(/^metadata:\n/m, "metadata:\n  {{- with $served }}\n  namespace: {{ . }}\n  {{- end }}\n")
  .replaceAll(/\.(Release|Values\.tasks)/g, "$$.$1")}{{- end }}
`;

const readRoles = (name: string): string =>
  readFileSync(new URL(`../../deploy/rbac/${name}.yaml`, import.meta.url), "utf8");

const chart = (): [string, string][] =>
  [
    ["crds.yaml", yaml(definitions.map((definition) => kept(customResourceDefinition(definition))))],
    [
      "policies.yaml",
      yaml(policies({ ...inChart, accounts: [systemAccount] }).flatMap(({ objects }) => objects)),
    ],
    ["webhook.yaml", chosen(yaml([injectionWebhook({ ...inChart, service: systemService })]))],
    ["rbac-controller.yaml", roles(readRoles("controller"))],
    ["rbac-people.yaml", roles(readRoles("people"))],
  ].map(([name = "", text = ""]) => [`charts/fenceline/templates/${name}`, text]);

const guide = readFileSync(new URL("../../docs/guides/tasks.md", import.meta.url), "utf8");

const page = (text: string): string => `<!-- ${notice} -->\n\n${text}\n`;

/** Every generated file: its path from the root of the checkout, and its whole text. */
export const generated = (): Map<string, string> =>
  new Map([
    ...definitionFiles(),
    ...policyFiles(),
    ["deploy/webhook/injection.yaml", yaml([injectionWebhook({ systemNamespace, service: systemService })])],
    ...chart(),
    [
      "charts/fenceline/values.schema.json",
      `${JSON.stringify(z.toJSONSchema(chartValues, { target: "draft-7", io: "input" }), null, 2)}\n`,
    ],
    ["charts/fenceline/alerts.yaml", alertRules()],
    ["charts/fenceline/dashboard.json", dashboard()],
    ["docs/runbook/README.md", page(runbookIndex())],
    ["docs/guides/tasks.md", guide.replace(/```mermaid\n[^]*?```/, taskStatesPicture())],
    ["docs/reference/crds.md", page(customResourcesPage(definitions))],
    ["docs/reference/http-api.md", page(httpApiPage())],
    ["docs/reference/doctor.md", page(checksPage())],
  ]);

/** Paths of the files below `root` that are not what they should be. */
export const outdated = async (root: string): Promise<string[]> => {
  const differing: string[] = [];
  for (const [path, text] of generated()) {
    const found = await readFile(join(root, path), "utf8").catch(() => undefined);
    if (found !== text) differing.push(path);
  }
  return differing;
};

/** Writes every generated file below `root`. */
export const generate = async (root: string): Promise<void> => {
  for (const [path, text] of generated()) {
    await mkdir(dirname(join(root, path)), { recursive: true });
    await writeFile(join(root, path), text);
  }
};

if (import.meta.main) {
  const root = fileURLToPath(new URL("../..", import.meta.url));
  const [option, ...more] = process.argv.slice(2);
  if (more.length > 0 || (option !== undefined && option !== "--check")) {
    console.error("usage: npm run generate [-- --check]");
    process.exitCode = 2;
  } else if (option === "--check") {
    const differing = await outdated(root);
    for (const path of differing) console.error(`${path} differs from src/api: run npm run generate`);
    process.exitCode = differing.length === 0 ? 0 : 1;
  } else {
    await generate(root);
  }
}
