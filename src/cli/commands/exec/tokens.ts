/** The tokens in the command's environment, and those that `exec` inherits from an enclosing `exec` or pod. */
import type { Environment } from "../../../api/config/environment.ts";
import {
  addConnectionTokens,
  checkConnectionVariable,
  formatTokenEntry,
  optionsVariable,
  variableListHint,
  variableListPattern,
} from "../../../core/connection-tokens.ts";
import { splitNames } from "../../../core/pod-roles.ts";
import { parseToken, type Token } from "../../../core/token.ts";
import type { LockRef } from "../../../holder/lock-order.ts";
import { CliError } from "../../errors.ts";
import type { CommandGrants, ExecFeature } from "./feature.ts";

const inheritedEntries = (env: Environment): string[] =>
  (env["FENCELINE_TOKENS"] ?? "")
    .split(",")
    .filter((entry) => /^[a-z0-9-]+\/[a-z0-9.-]+:\d+(:[0-9a-f]+)?$/.test(entry));

/** The entry's token, if the entry belongs to `lock`. */
const tokenOf = (entry: string, lock: LockRef): Token | undefined => {
  const token = parseToken(entry.split(":")[1] ?? "");
  return token !== undefined && formatTokenEntry({ ...lock, token }) === entry ? token : undefined;
};

export const findInheritedToken = (env: Environment, lock: LockRef): Token | undefined =>
  inheritedEntries(env)
    .map((entry) => tokenOf(entry, lock))
    .find((token) => token !== undefined);

const listTokens = (env: Environment, grants: CommandGrants): string =>
  [
    ...inheritedEntries(env).filter((entry) => grants.every((grant) => tokenOf(entry, grant) === undefined)),
    ...grants.map(formatTokenEntry),
  ].join(",");

export const tokenVariables: ExecFeature =
  ({ deps }) =>
  (grants) => {
    const [first] = grants;
    if (first === undefined) return {};
    const { token, resource, key } = first;
    return {
      FENCELINE_TOKEN: token.toString(),
      FENCELINE_RESOURCE: resource,
      FENCELINE_KEY: key,
      FENCELINE_TOKENS: listTokens(deps.env, grants),
    };
  };

/** Poolers reject logins with startup options, so none are added unless a resource or the flag asks for them. */
export const connectionTokens: ExecFeature = ({ flags: { connectionTokens: flag }, deps: { env } }) => {
  if (flag === false) return undefined;
  if (flag !== undefined && !variableListPattern.test(flag))
    throw new CliError("usage", `--connection-tokens: ${variableListHint}`);
  const variables = splitNames(flag) ?? [optionsVariable];
  for (const name of variables) {
    const problem = checkConnectionVariable(name, env);
    if (problem !== undefined) throw new CliError("usage", `--connection-tokens: ${problem}`);
  }
  return (grants) => {
    if (flag === undefined && !grants.some((grant) => grant.connectionTokens)) return {};
    // No trigger would reject the command's writes, so it would appear to be fenced.
    const unfenced = grants.find((grant) => grant.fencedTransactions && !grant.connectionTokens);
    if (flag !== undefined && unfenced !== undefined)
      throw new CliError(
        "usage",
        `--connection-tokens would not fence ${unfenced.resource}, which has transactionRoles: call fenceline.enter in each transaction, or guard its tables and set connectionTokens: true`,
      );
    return addConnectionTokens(variables, env, listTokens(env, grants));
  };
};
