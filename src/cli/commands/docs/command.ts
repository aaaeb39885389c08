import type { CommandDefinition } from "../../definition.ts";

export const docsCommand: CommandDefinition = {
  name: "docs",
  description: "print a page of the manual, or list the pages",
  declare(command, { deps }) {
    command
      .argument("[page]", "page name or path, with an optional #section (default: list all)")
      .action(async (page: string | undefined) => {
        const { listPages, readPage } = await import("../../manual.ts");
        const { columns } = await import("../../output/text.ts");
        deps.stdout.write(
          page === undefined
            ? columns([["PAGE", "TITLE"], ...listPages()], "", deps.stdout.columns)
            : readPage(page),
        );
      });
  },
};
