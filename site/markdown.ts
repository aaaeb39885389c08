/** Renders Markdown that was written for GitHub, without the syntax that VitePress and Vue add. */
import path from "node:path";
import type { MarkdownOptions, MarkdownRenderer } from "vitepress";
import { toAnchor } from "../src/cli/manual.ts";
import { resolveLink, root, toRoute } from "./routes.ts";

const tabTitles = new Map([
  ["python", "Python"],
  ["java", "Java"],
  ["ts", "TypeScript"],
]);

/** Replaces relative links with the routes of their targets. */
const routeLinks = (md: MarkdownRenderer): void =>
  md.core.ruler.push("route-links", ({ tokens, env }) => {
    const source = env as { path: string; realPath?: string };
    const file = path.relative(root, source.realPath ?? source.path).replaceAll(path.sep, "/");
    for (const token of tokens.flatMap(({ children }) => children ?? [])) {
      const [, link, anchor = ""] = /^(?![a-z]+:|\/)([^#]+)(#.*)?$/.exec(token.attrGet("href") ?? "") ?? [];
      if (link) token.attrSet("href", `/${toRoute(resolveLink(file, link))}.html${anchor}`);
    }
  });

const isTab = ({ type, info }: { type: string; info: string }) => type === "fence" && tabTitles.has(info);

/** Shows adjacent code blocks in different client languages as tabs. */
const groupTabs = (md: MarkdownRenderer): void =>
  md.core.ruler.push("group-tabs", (state) => {
    const runs: (typeof state.tokens)[] = [];
    for (const token of state.tokens) {
      const run = runs.at(-1);
      if (isTab(token) && run?.every((other) => isTab(other) && other.info !== token.info)) run.push(token);
      else runs.push([token]);
    }
    state.tokens = runs.flatMap((run) => {
      if (run.length === 1) return run;
      for (const token of run) token.info += ` [${tabTitles.get(token.info)}]`;
      const open = new state.Token("container_code-group_open", "div", 1);
      return [open, ...run, new state.Token("container_code-group_close", "div", -1)];
    });
  });

const renderDiagrams = (md: MarkdownRenderer): void =>
  md.core.ruler.push("diagrams", ({ tokens }) => {
    for (const token of tokens.filter(({ type, info }) => type === "fence" && info === "mermaid")) {
      token.type = "html_block";
      token.content = `<MermaidDiagram source="${encodeURIComponent(token.content)}" />\n`;
    }
  });

const escapeBraces = (html = "") => html.replaceAll("{{", "&#123;&#123;");

/** Keeps Vue from evaluating `{{ }}`. Of HTML, which is otherwise escaped, comments and `<br>` keep their meaning. */
const keepTextVerbatim = (md: MarkdownRenderer): void => {
  md.core.ruler.after("block", "drop-comments", (state) => {
    const isComment = (at: number) =>
      state.tokens[at]?.type === "inline" &&
      state.tokens[at - 1]?.type === "paragraph_open" &&
      /^<!--[^]*-->$/.test(state.tokens[at].content);
    state.tokens = state.tokens.filter((_token, at) => ![at - 1, at, at + 1].some(isComment));
  });
  const { text: renderText, code_inline: renderCode } = md.renderer.rules;
  md.renderer.rules.text = (...args) => escapeBraces(renderText?.(...args)).replaceAll("&lt;br&gt;", "<br>");
  md.renderer.rules.code_inline = (...args) => escapeBraces(renderCode?.(...args));
};

export const markdownOptions: MarkdownOptions = {
  html: false,
  linkify: false,
  attrs: false,
  emoji: false,
  include: false,
  snippet: false,
  anchor: { slugify: toAnchor },
  config(md) {
    for (const plugin of [routeLinks, groupTabs, renderDiagrams, keepTextVerbatim]) plugin(md);
  },
};
