import { readFileSync } from "node:fs";
import path from "node:path";
import { defineConfig } from "vitepress";
import { markdownOptions } from "../markdown.ts";
import { findMarkdown, listSiteFiles, root, toRoute } from "../routes.ts";
import { parseSidebar } from "../sidebar.ts";

const read = (file: string): string => readFileSync(path.join(root, file), "utf8");
const { version, description } = JSON.parse(read("package.json")) as { version: string; description: string };
const included = new Set([...listSiteFiles(), "site/source/[file].md"]);

/** These pages repeat the terms of the user pages, and would displace them. The index of decisions is searched. */
const unsearched = /^(docs\/development\/(decisions\/\d|mutants|sim-coverage)|test\/failure-matrix)/;

export default defineConfig({
  title: "Fenceline",
  description,
  // Without an icon, browsers request one from the server's root.
  head: [["link", { rel: "icon", href: "data:," }]],
  srcDir: root,
  srcExclude: findMarkdown("**/*.md").filter((file) => !included.has(file)),
  // Otherwise VitePress loads every config.ts of the repository.
  additionalConfig: {},
  cacheDir: "node_modules/.cache",
  rewrites: (file) => (file.startsWith("site/") ? file.slice("site/".length) : `${toRoute(file)}.md`),
  // links.ts checks the built site instead.
  ignoreDeadLinks: true,
  markdown: markdownOptions,
  vite: {
    publicDir: false,
    plugins: [
      {
        // The pages are outside this package, so Vite cannot find Vue from them. The renderer can, when it runs them.
        name: "external-vue",
        enforce: "pre",
        resolveId: {
          filter: { id: /^vue(\/server-renderer)?$/ },
          handler: (id, _importer, { ssr }) => (ssr ? { id, external: true } : undefined),
        },
      },
      {
        // For the same reason, the preview cannot find the dependencies of VitePress to bundle them in advance.
        name: "unbundled-dependencies",
        configResolved({ environments: { client } }) {
          if (client) client.optimizeDeps.include = ["vue"];
        },
      },
    ],
    // The search index is one large chunk, which loads on the first search.
    build: { chunkSizeWarningLimit: 2000 },
  },
  themeConfig: {
    nav: [
      { text: "Contents", link: "/contents.html" },
      { text: version, link: "/CHANGELOG.html" },
    ],
    sidebar: parseSidebar(read("docs/contents.md")),
    outline: [2, 3],
    search: {
      provider: "local",
      options: {
        detailedView: true,
        _render: (source, env, md) => (unsearched.test(env.relativePath) ? "" : md.renderAsync(source, env)),
        miniSearch: {
          searchOptions: {
            combineWith: "AND",
            // Otherwise a search for "stale" finds "state".
            fuzzy: false,
            // VitePress sends this function to the browser as text, so it cannot use other variables.
            boostDocument: (id: string) =>
              /\/(development\/|releases\/|test\/|CHANGELOG|CONTRIBUTING)/.test(id) ? 0.3 : 1,
          },
        },
      },
    },
  },
});
