/** Checks the links of a built site. VitePress checks neither anchors nor the sidebar. */
import { globSync, readFileSync } from "node:fs";
import path from "node:path";

/** The values of an attribute. Text cannot match, because its `<` is escaped. */
const readAttributes = (html: string, name: string): string[] =>
  (html.match(/<[a-z][^<>]*>/g) ?? []).flatMap(
    (tag) => new RegExp(`\\s(?:${name})="([^"]*)"`).exec(tag)?.[1] ?? [],
  );

/** Returns `page: link` for each link, image or script that a static server at `base` could not resolve. */
export const findBrokenLinks = (directory: string, base: string): string[] => {
  const files = new Map(
    globSync("**/*.*", { cwd: directory, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => {
        const file = path.resolve(directory, entry.parentPath, entry.name);
        const html = file.endsWith(".html") ? readFileSync(file, "utf8") : "";
        return [
          base + path.relative(directory, file).replaceAll(path.sep, "/"),
          { ids: new Set(readAttributes(html, "id")), links: new Set(readAttributes(html, "href|src")) },
        ];
      }),
  );
  return [...files].flatMap(([page, { links }]) =>
    [...links]
      .filter((link) => {
        const { protocol, pathname, hash } = new URL(link, `site:${page}`);
        if (protocol !== "site:") return false;
        const target = files.get(decodeURIComponent(pathname).replace(/\/$/, "/index.html"));
        return !target || (hash !== "" && !target.ids.has(decodeURIComponent(hash.slice(1))));
      })
      .map((link) => `${page}: ${link}`),
  );
};
