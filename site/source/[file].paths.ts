/** Generates a page for each linked directory or file that is not Markdown, because no public repository shows them. */
import { readFileSync, statSync } from "node:fs";
import path from "node:path";
import { listDirectory, listSiteFiles, root, toRoute } from "../routes.ts";

const highlighted = new Set(["java", "json", "py", "sql", "ts", "yaml"]);

const renderBody = (file: string): string => {
  if (statSync(path.join(root, file)).isDirectory())
    return listDirectory(file)
      .map((entry) => `- [\`${path.basename(entry)}\`](/${toRoute(entry)}.html)`)
      .join("\n");
  const text = readFileSync(path.join(root, file), "utf8").trimEnd();
  const extension = path.extname(file).slice(1);
  // Highlighting the generated files would take longer than the rest of the build.
  const language = highlighted.has(extension) && text.length < 20_000 ? extension : "text";
  // The fence must be longer than any in the file.
  const fence = "`".repeat(8);
  return `${fence}${language}\n${text}\n${fence}`;
};

export default {
  paths: () =>
    listSiteFiles()
      .filter((file) => !file.endsWith(".md"))
      .map((file) => ({
        params: { file: toRoute(file).slice("source/".length) },
        content: `# \`${file}\`\n\n${renderBody(file)}\n`,
      })),
};
