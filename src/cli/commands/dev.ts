/** Subcommands for a running `fenceline dev`: fault injection and access to the scratch boundary. */
import { type DevFault, devFaults } from "../../api/dev-faults.ts";
import { type JsonResponse, type JsonRequest, makeHttpClient, NoAnswer } from "../../runtime/http/client.ts";
import { findDev } from "../../runtime/dev-server.ts";
import type { CliDeps } from "../deps.ts";
import { CliError } from "../errors.ts";
import { printable } from "../output/text.ts";

const requestTimeoutMs = 10_000;

/** The scratch boundary exists only when `fenceline dev` runs without a database. */
const requireScratch = ({ env }: CliDeps): void => {
  if (findDev(env)?.databaseUrlFile !== undefined)
    throw new CliError(
      "usage",
      "this fenceline dev guards a database: read and write that database directly, using the token in FENCELINE_TOKEN",
    );
};

/** Sends a request to the local `fenceline dev`. */
export const requestDev = async (
  { env, clock }: CliDeps,
  request: Pick<JsonRequest, "method" | "path" | "body" | "headers">,
): Promise<JsonResponse> => {
  const found = findDev(env);
  if (found === undefined)
    throw new CliError("unreachable", "fenceline dev is not running: start it in another terminal");
  const http = makeHttpClient({ ...found, bearerFile: found.tokenFile, clock });
  try {
    return await http.send({ ...request, timeoutMs: requestTimeoutMs });
  } catch (error) {
    if (!(error instanceof NoAnswer)) throw error;
    throw new CliError("unreachable", `fenceline dev is not responding: ${error.message}: restart it`);
  } finally {
    http.close();
  }
};

/** Extracts the error message from an unexpected response. */
export const errorDetail = ({ body, status }: JsonResponse): string =>
  printable((body as { detail?: string }).detail ?? `status ${status}`);

export const inject = async (fault: DevFault, holder: string, deps: CliDeps): Promise<void> => {
  const answer = await requestDev(deps, { method: "POST", path: `/dev/faults/${fault}`, body: { holder } });
  if (answer.status !== 200) throw new CliError("failed", errorDetail(answer));
  const { met } = answer.body as { met: { name: string; resource: string }[] };
  for (const { name, resource } of met)
    deps.stdout.write(`${printable(name)} (${resource}) ${devFaults[fault].done}\n`);
};

/** Writes with the token of `fenceline exec`, as a worker would to a database. */
export const write = async (text: string, deps: CliDeps): Promise<void> => {
  const { FENCELINE_TOKEN: token, FENCELINE_RESOURCE: resource } = deps.env;
  if (resource === undefined)
    throw new CliError("usage", "FENCELINE_RESOURCE is not set: run this command under fenceline exec");
  requireScratch(deps);
  const answer = await requestDev(deps, {
    method: "POST",
    path: `/dev/scratch/${resource}`,
    body: { value: text },
    headers: token === undefined ? {} : { "fencing-token": token },
  });
  const { code } = answer.body as { code?: string };
  if (answer.status !== 200)
    throw new CliError(
      code === "stale_fencing_token" ? "stale" : "failed",
      `${code}: ${errorDetail(answer)}`,
    );
  deps.stdout.write(`wrote ${JSON.stringify(text)} to ${resource} with token ${token}\n`);
};

/** Prints what the scratch boundary holds for a resource. */
export const read = async (text: string, deps: CliDeps): Promise<void> => {
  if (!/^[a-z0-9-]+\/[a-z0-9.-]+$/.test(text))
    throw new CliError("usage", `${text} is not a valid resource name: use namespace/name, in lower case`);
  requireScratch(deps);
  const answer = await requestDev(deps, { method: "GET", path: `/dev/scratch/${text}` });
  if (answer.status !== 200) throw new CliError("failed", errorDetail(answer));
  const { value } = answer.body as { value: string | null };
  if (value === null) throw new CliError("failed", `nothing was written to ${text} yet`);
  deps.stdout.write(`${printable(value)}\n`);
};
