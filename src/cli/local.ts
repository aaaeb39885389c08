/** Which commands speak to the `fenceline dev` of this machine: those that name nothing else. */
import { type DevServer, findDev } from "../runtime/dev-server.ts";
import type { CliDeps } from "./deps.ts";

type DevLookupDeps = Pick<CliDeps, "env" | "stderr">;

/** The one that runs, which is said; `flag` names another one. Undefined where `others` name one, or none runs. */
export const useDev = (
  { env, stderr }: DevLookupDeps,
  others: readonly (string | undefined)[],
  flag: string,
): DevServer | undefined => {
  const dev = others.every((other) => !other) ? findDev(env) : undefined;
  if (dev !== undefined)
    stderr.write(`fenceline: at the fenceline dev of this machine (${flag} names another)\n`);
  return dev;
};

/** What a message adds for who names no cluster: nothing where one runs, which other flags have ruled out. */
export const orStartDev = (env: CliDeps["env"]): string =>
  findDev(env) === undefined ? ", or start fenceline dev" : "";

/** For who forgot that the environment names a cluster. */
export const notDev = ({ env, stderr }: DevLookupDeps, by: string): void => {
  if (findDev(env) !== undefined)
    stderr.write(
      `fenceline: at the cluster that ${by} names, not at the fenceline dev of this machine (without it you ask that one)\n`,
    );
};
