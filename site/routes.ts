/** Decides which files of the repository the site contains, and at which paths. */
import { execFileSync } from "node:child_process";
import { existsSync, globSync, readFileSync, readdirSync, statSync } from "node:fs";
import path from "node:path";

export const root = path.join(import.meta.dirname, "..");

/** The path of a file's page in the site, without an extension. Files other than Markdown are below `source`. */
export const toRoute = (file: string): string => {
  // GitHub Pages omits hidden files.
  if (!file.endsWith(".md")) return `source/${file.replaceAll(/(?<=^|\/)\./g, "dot-")}`;
  if (file === "README.md") return "overview";
  return file
    .replace(/^docs\//, "")
    .replace(/(?<=^|\/)README\.md$/, "index")
    .replace(/\.md$/, "");
};

/** The target of a relative link in `file`, as a path from the repository's root. */
export const resolveLink = (file: string, link: string): string =>
  path.posix.join(path.posix.dirname(file), link).replace(/\/$/, "");

/** An export of the source has only tracked files. In a checkout, others could contain a user's credentials. */
const listTracked = (directory: string): string[] => {
  const cwd = path.join(root, directory);
  if (!existsSync(path.join(root, ".git"))) return readdirSync(cwd);
  const files = execFileSync("git", ["ls-files", "-z"], { cwd, encoding: "utf8" }).split("\0");
  const tracked = new Set(files.map((file) => file.split("/")[0]));
  return readdirSync(cwd).filter((name) => tracked.has(name));
};

/** The entries of a directory, as paths from the repository's root. */
export const listDirectory = (directory: string): string[] =>
  listTracked(directory)
    .filter((name) => !/^(\.|node_modules$|__pycache__$)/.test(name))
    .map((name) => `${directory}/${name}`);

const listTargets = (file: string): string[] => {
  if (statSync(path.join(root, file)).isDirectory()) return listDirectory(file);
  if (!file.endsWith(".md")) return [];
  // Vite copies the images.
  const text = readFileSync(path.join(root, file), "utf8").replaceAll(/!\[[^\]]*\]\([^)]*\)/g, "");
  return (text.match(/(?<=\]\()(?![a-z]+:)[^)#\s]+/g) ?? [])
    .map((link) => resolveLink(file, link))
    .filter(
      (target) => !target.startsWith("..") && statSync(path.join(root, target), { throwIfNoEntry: false }),
    );
};

/** Every Markdown file that matches `pattern`, as a path from the repository's root. */
export const findMarkdown = (pattern: string): string[] =>
  globSync(pattern, { cwd: root, exclude: ["**/node_modules"] }).map((file) =>
    file.replaceAll(path.sep, "/"),
  );

/** The pages of `docs`, and every file or directory that their links lead to, directly or through other pages. */
export const listSiteFiles = (): string[] => {
  const files = new Set(findMarkdown("docs/**/*.md"));
  for (const file of files) for (const target of listTargets(file)) files.add(target);
  return [...files];
};
