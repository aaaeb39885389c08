/** What a shell offers next: `complete -C 'fenceline complete' fenceline` has bash ask for it at each TAB. */
import type { Command } from "commander";

/** The commands and flags that may stand at the end of `line`, one a line; none after `--`, where another program begins. */
export const complete = (program: Command, line: string): string => {
  const words = line.trimStart().split(/\s+/).slice(1);
  const current = words.pop() ?? "";
  if (words.includes("--")) return "";
  let command = program;
  for (const word of words) command = command.commands.find((one) => one.name() === word) ?? command;
  const help = command.createHelp();
  const flags = [...help.visibleOptions(command), ...help.visibleGlobalOptions(command)];
  return [
    ...help.visibleCommands(command).map((one) => one.name()),
    ...flags.flatMap(({ long }) => long ?? []),
  ]
    .filter((word) => word.startsWith(current))
    .map((word) => `${word}\n`)
    .join("");
};
