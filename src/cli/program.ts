import { agentCommand } from "./commands/agent/command.ts";
import { completionCommand } from "./commands/completion/command.ts";
import { controllerCommand } from "./commands/controller/command.ts";
import { crdsCommand } from "./commands/crds/command.ts";
import { describeCommand } from "./commands/describe/command.ts";
import { devCommand } from "./commands/dev/command.ts";
import { docsCommand } from "./commands/docs/command.ts";
import { doctorCommand } from "./commands/doctor/command.ts";
import { effectsCommand } from "./commands/effects/command.ts";
import { execCommand } from "./commands/exec/command.ts";
import { gatewayCommand } from "./commands/gateway/command.ts";
import { getCommand } from "./commands/get/command.ts";
import { guardCommand } from "./commands/guard/command.ts";
import { historyCommand } from "./commands/history/command.ts";
import { initCommand } from "./commands/init/command.ts";
import { objectsCommand } from "./commands/objects/command.ts";
import { releaseCommand } from "./commands/release/command.ts";
import { runbookCommand } from "./commands/runbook/command.ts";
import { s3Command } from "./commands/s3/command.ts";
import { supportBundleCommand } from "./commands/support-bundle/command.ts";
import { tasksCommand } from "./commands/tasks/command.ts";
import { versionCommand } from "./commands/version/command.ts";
import { watchCommand } from "./commands/watch/command.ts";
import { whyCommand } from "./commands/why/command.ts";
import type { CommandDefinition } from "./definition.ts";

/** Every top-level command, under its heading and in the order of `fenceline --help`. */
export const commandGroups: Readonly<Record<string, readonly CommandDefinition[]>> = {
  "Basic commands:": [devCommand, execCommand, initCommand, getCommand],
  "Troubleshooting commands:": [
    whyCommand,
    describeCommand,
    historyCommand,
    watchCommand,
    doctorCommand,
    runbookCommand,
    supportBundleCommand,
  ],
  "Recovery commands:": [releaseCommand, tasksCommand, effectsCommand],
  "Boundary commands:": [guardCommand, s3Command, objectsCommand],
  "Installation and server commands:": [crdsCommand, controllerCommand, gatewayCommand, agentCommand],
  "Other commands:": [docsCommand, completionCommand, versionCommand],
};

/** The help of a command shows the examples that start with it. `fenceline --help` shows the first five. */
export const examples = [
  "dev --postgres",
  "exec --resource shop/orders -- python3 worker.py",
  "init --resource shop/orders --table orders --output-dir fence",
  "get -A",
  "why shop/orders",
  "dev pause alice",
  "exec --resource shop/accounts --key 42 --no-wait -- ./transfer.sh",
  "exec --task shop/import -- ./import.sh",
  "get shop/accounts --keys",
  "describe shop/orders",
  "history shop/accounts --key 42",
  "watch shop/orders",
  "doctor --as shop/worker",
  "runbook FL018",
  "release shop/orders --force --reason 'the node is gone'",
  "tasks show shop/import",
  "tasks retry shop/import --reason 'the input is fixed'",
  "effects list shop/orders",
  "effects reconcile shop/orders charge/4711 --outcome not-executed --reason 'not at the provider'",
  "guard install --resource shop/orders --table orders --database-url-file admin-url",
  "guard verify --resource shop/orders --database-url-file admin-url",
  "s3 publish ./out",
  "s3 fetch shop/reports ./reports --watch",
  "objects unguard shop/deploys --reason 'manual rollback'",
  "docs getting-started/quickstart",
  "docs guides/gitops#hooks",
  "completion bash",
];
