/** `npm run set-version -- VERSION`: sets the version in every file that repeats it. Uses `helm` from the PATH. */
import { execFileSync } from "node:child_process";
import { globSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";

const root = path.join(import.meta.dirname, "..");

/** A semantic version that is also a valid image tag, label value and Python version. */
const versionPattern = String.raw`(?:0|[1-9]\d*)\.(?:0|[1-9]\d*)\.(?:0|[1-9]\d*)(?:-(?:alpha|beta|rc|dev)\.(?:0|[1-9]\d*))?`;

/** The normal form of PEP 440, which names a wheel. */
export const toPythonVersion = (version: string): string =>
  version.replace("-alpha.", "a").replace("-beta.", "b").replace("-rc.", "rc").replace("-dev.", ".dev");

const mavenArtifact = String.raw`<artifactId>fenceline</artifactId>\s+<version>`;
const wheelVersion = /(?<=fenceline-)\d[\w.-]*(?=-py3-)/g;

/** The text that precedes the version, by file. Prose that names a release does not match. */
const places: [files: string[], before: string][] = [
  [["package.json", "package-lock.json"], String.raw`"name": "fenceline",\s+"version": "`],
  [["src/api/release.ts"], 'releaseVersion = "'],
  [["clients/python/pyproject.toml"], '^version = "'],
  [["{clients/java,examples/jdbc,test/postgres/java}/pom.xml"], mavenArtifact],
  [["Dockerfile"], "^ARG VERSION="],
  [["charts/fenceline/Chart.yaml"], "^(?:version|appVersion): "],
  [
    [
      "{README,SECURITY}.md",
      "{charts/fenceline,examples,examples/*}/README.md",
      // Not docs/releases, whose pages each describe a fixed version.
      "docs/{getting-started,guides,operations,reference,runbook}/*.md",
      "deploy/examples/**/*.yaml",
    ],
    String.raw`/fenceline:|\bfenceline-(?:chart-|docs-)?|IMAGE_REPOSITORY\}:|name: fenceline, version: |${mavenArtifact}`,
  ],
];

/** The new content of each hand-written file that has another version, by repository-relative path. */
export const planVersion = (version: string): Map<string, string> =>
  new Map(
    places.flatMap(([files, before]) =>
      globSync(files, { cwd: root }).flatMap((file): [string, string][] => {
        const text = readFileSync(path.join(root, file), "utf8");
        const changed = text
          .replaceAll(new RegExp(`(?<=${before})${versionPattern}`, "gm"), version)
          .replaceAll(wheelVersion, toPythonVersion(version));
        return changed === text ? [] : [[file, changed]];
      }),
    ),
  );

const setVersion = ([version = "", ...more]: string[]): string | undefined => {
  if (more.length > 0 || !new RegExp(`^${versionPattern}$`).test(version))
    return "usage: npm run set-version -- VERSION, such as 1.2.3 or 1.2.3-rc.1 (alpha, beta, rc or dev)";
  try {
    execFileSync("helm", ["version"], { stdio: "ignore" });
  } catch {
    return "cannot run helm, which renders deploy/install.yaml: add it to the PATH";
  }
  for (const [file, text] of planVersion(version)) writeFileSync(path.join(root, file), text);
  // New processes, because the generators import the version.
  for (const script of ["src/manifests/generate.ts", "deploy/render.ts"])
    execFileSync(process.execPath, [path.join(root, script)], { stdio: "inherit" });
  return undefined;
};

if (import.meta.main) {
  const problem = setVersion(process.argv.slice(2));
  if (problem !== undefined) {
    console.error(problem);
    process.exitCode = 2;
  }
}
