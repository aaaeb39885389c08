import type { CommandDefinition } from "../../definition.ts";

export const gatewayCommand: CommandDefinition = {
  name: "gateway",
  description: "run the gateway for services that cannot check fencing tokens",
  declare(command, { deps }) {
    command
      .requiredOption("--config <file>", "configuration file; see fenceline docs reference/gateway")
      .action(({ config }: { config: string }) => deps.gateway({ config }));
  },
};
