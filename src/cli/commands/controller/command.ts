import type { CommandDefinition } from "../../definition.ts";

export const controllerCommand: CommandDefinition = {
  name: "controller",
  description: "run the coordinator and controller",
  declare(command, { deps }) {
    command
      .requiredOption("--config <file>", "configuration file; see fenceline docs reference/configuration")
      .action(({ config }: { config: string }) => deps.controller({ config }));
  },
};
