import type { CommandDefinition } from "../../definition.ts";
import { CliError } from "../../errors.ts";

/** `src/main.ts` starts the agent without loading the CLI, so this definition only provides help and usage errors. */
export const agentCommand: CommandDefinition = {
  name: "agent",
  description: "run the sidecar that holds a pod's leases; see fenceline docs reference/agent-api",
  declare(command) {
    command
      .argument(
        "[gate]",
        "run as an init container that waits for the agent's leases and fails if they cannot be acquired",
      )
      .action(() => {
        throw new CliError("usage", "agent takes no options: it is configured by its environment");
      });
  },
};
