/** Derives the sidebar from docs/contents.md, so that the manual has one index. */
import type { DefaultTheme } from "vitepress";
import { resolveLink, toRoute } from "./routes.ts";

type Item = DefaultTheme.SidebarItem;

/** Each heading below the title is a group. Each list item that starts with a link is an entry, nested as in the list. */
export const parseSidebar = (contents: string): Item[] => {
  const top: Item = {};
  const ancestors = [{ depth: 0, item: top }];
  const add = (depth: number, item: Item) => {
    while ((ancestors.at(-1)?.depth ?? 0) >= depth) ancestors.pop();
    const parent = ancestors.at(-1)?.item ?? top;
    (parent.items ??= []).push(item);
    // VitePress expands the group of the current page.
    parent.collapsed = parent !== top.items?.[0];
    ancestors.push({ depth, item });
  };
  const deepestHeading = 6;
  for (const line of contents.replaceAll("`", "").split("\n")) {
    const [, hashes, heading] = /^(##+) (.+)/.exec(line) ?? [];
    if (hashes && heading) add(hashes.length, { text: heading });
    const [, indent = "", text, link] = /^( *)(?:-|\d+\.) \[([^\]]+)\]\(([^)#]+)/.exec(line) ?? [];
    if (text && link)
      add(deepestHeading + 1 + indent.length, {
        text,
        link: `/${toRoute(resolveLink("docs/contents.md", link))}.html`,
      });
  }
  return top.items ?? [];
};
