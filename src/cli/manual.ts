/** Reads the Markdown manual, which has the same paths in a checkout, the npm package and the image. */
import { globSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";
import { CliError } from "./errors.ts";

/** `files` in package.json, .dockerignore and the Dockerfile ship these files. */
const pagePatterns = [
  "docs/**/*.md",
  "docs/reference/schema.sql",
  "examples/README.md",
  "examples/*/README.md",
  "charts/fenceline/README.md",
  "CHANGELOG.md",
];

// This module is at a different depth in the bundle, so the package resolves its own name.
const root = path.dirname(createRequire(import.meta.url).resolve("fenceline/package.json"));

/** `docs/guides/keys.md` is `guides/keys`, and `examples/celery/README.md` is `examples/celery`. */
const toPageName = (file: string): string =>
  file
    .replace(/^(\.{1,2}\/)+/, "")
    .replace(/^docs\//, "")
    .replace(/\.md$/, "")
    .replace(/\/(README)?$/, "");

/** The file of each page, by page name. */
const findPages = (): Map<string, string> =>
  new Map(
    globSync(pagePatterns, { cwd: root })
      .map((file) => file.replaceAll(path.sep, "/"))
      .map((file) => [toPageName(file), file]),
  );

/** GitHub's anchor for a heading. */
export const toAnchor = (heading: string): string =>
  heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N} _-]/gu, "")
    .replaceAll(" ", "-");

interface Line {
  text: string;
  inCodeBlock: boolean;
  heading?: { level: number; title: string };
}

const readLines = (file: string): Line[] => {
  let fence: string | undefined;
  return readFileSync(path.join(root, file), "utf8")
    .split(/\r?\n/)
    .map((text) => {
      const marker = /^\s*(`{3,})[^`]*$/.exec(text)?.[1];
      const inCodeBlock = fence !== undefined || !file.endsWith(".md");
      if (fence === undefined) fence = marker;
      else if (marker?.startsWith(fence)) fence = undefined;
      const [, hashes, title = ""] = /^(#+) (.+)$/.exec(text) ?? [];
      return inCodeBlock || hashes === undefined
        ? { text, inCodeBlock }
        : { text, inCodeBlock, heading: { level: hashes.length, title } };
    });
};

/** A heading and everything up to the next heading of the same or a higher level. */
const selectSection = (lines: Line[], name: string, anchor: string): Line[] => {
  const anchors = lines.map(({ heading }) => heading && toAnchor(heading.title));
  const start = anchors.indexOf(anchor);
  const level = lines[start]?.heading?.level;
  if (level === undefined)
    throw new CliError(
      "usage",
      `section ${anchor} not found in page ${name}, which has: ${anchors.filter(Boolean).join(", ") || "no sections"}`,
    );
  const end = lines.findIndex(({ heading }, at) => at > start && heading && heading.level <= level);
  return lines.slice(start, end === -1 ? undefined : end);
};

/** Rewrites relative links as arguments of `fenceline docs`, or as paths in the source tree if they are not pages. */
const rewriteLinks = (text: string, file: string): string =>
  text.replaceAll(/\]\((?![a-z]+:)([^)#\s]*)(#[^)\s]*)?\)/g, (_link, to: string, anchor: string = "") => {
    const target = to === "" ? file : path.posix.join(path.posix.dirname(file), to);
    return `](${toPageName(target)}${anchor})`;
  });

/** The name and title of each page, sorted by name. Decision records have their own index. */
export const listPages = (): [name: string, title: string][] =>
  [...findPages()]
    .filter(([name]) => !name.startsWith("development/decisions/"))
    .toSorted(([a], [b]) => a.localeCompare(b, "en"))
    .map(([name, file]) => [name, readLines(file).find(({ heading }) => heading)?.heading?.title ?? ""]);

/**
 * Returns the Markdown of a page or of one section.
 *
 * @param reference `guides/keys#limits`, or the same as a path or relative link. Leading directories are optional.
 * @throws CliError if no page or several pages match, or if the page has no such section.
 */
export const readPage = (reference: string): string => {
  const [page = "", anchor = ""] = reference.split("#");
  const wanted = toPageName(page);
  const pages = [...findPages()];
  const exact = pages.filter(([name]) => name === wanted);
  const matches = exact.length > 0 ? exact : pages.filter(([name]) => name.endsWith(`/${wanted}`));
  const [match] = matches;
  if (match === undefined)
    throw new CliError("usage", `page ${page || reference} not found: run fenceline docs to list the pages`);
  if (matches.length > 1) {
    const names = matches.map(([name]) => name).toSorted();
    throw new CliError("usage", `page ${page} is ambiguous: use one of ${names.join(", ")}`);
  }
  const [name, file] = match;
  const lines = readLines(file);
  return `${(anchor === "" ? lines : selectSection(lines, name, anchor))
    .map(({ text, inCodeBlock }) => (inCodeBlock ? text : rewriteLinks(text, file)))
    .join("\n")
    .trimEnd()}\n`;
};
