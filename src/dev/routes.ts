/** Development-only routes for fault injection and the scratch boundary. */
import { devFaults, isDevFault } from "../api/http/dev-faults.ts";
import { describeLock, isLockKey, keyRequirement } from "../core/lock-key.ts";
import { parseToken } from "../core/token.ts";
import { isFields } from "../core/unknown.ts";
import type { HttpsApp } from "../runtime/http/server.ts";
import { keyOf, type ResourceName } from "../kube/leases.ts";
import { problemError } from "../runtime/problem-error.ts";
import type { Faults } from "./faults.ts";
import type { Scratch } from "./scratch.ts";
import { messageOf } from "../core/message.ts";

const readKey = (fields: unknown): string | undefined => {
  const key = isFields(fields) ? fields["key"] : undefined;
  if (key === undefined || isLockKey(key)) return key;
  throw problemError("invalid_request", `key: give a string of ${keyRequirement}`);
};

/** Adds the `/dev` routes, and authentication for them and the in-memory API server. */
export const addDevRoutes = (
  app: HttpsApp,
  {
    token,
    injected,
    scratch,
    hasBoundary,
  }: {
    token: string;
    injected: Faults;
    scratch: Scratch;
    hasBoundary: (resource: ResourceName) => Promise<boolean>;
  },
): void => {
  app.addHook("onRequest", async (request) => {
    if (request.url.startsWith("/v1/") || request.headers.authorization === `Bearer ${token}`) return;
    throw problemError("unauthenticated", "send the bearer token from the fenceline dev token file");
  });

  app.post("/dev/faults/:fault", async (request) => {
    const { fault } = request.params as { fault: string };
    const { holder, ms } = (request.body ?? {}) as { holder?: unknown; ms?: number };
    const key = readKey(request.body);
    if (!isDevFault(fault) || typeof holder !== "string") {
      const known = Object.keys(devFaults).join(", ");
      throw problemError("invalid_request", `post {"holder": …} to one of ${known}`);
    }
    try {
      return { met: await injected.inject(fault, holder, { key, ms, awaitsExpiry: true }) };
    } catch (error) {
      throw problemError(error instanceof TypeError ? "invalid_request" : "not_held", messageOf(error));
    }
  });

  const path = "/dev/scratch/:namespace/:name";
  const response = (resource: string, key: string | undefined) => {
    const { token: writtenWith, ...row } = scratch.read(resource, key);
    return { resource, key, ...row, token: writtenWith?.toString() ?? null };
  };
  app.get(path, async ({ params, query }) => response(keyOf(params as ResourceName), readKey(query)));
  app.post(path, async ({ params, headers, body }) => {
    const resource = keyOf(params as ResourceName);
    const sent = headers["fencing-token"];
    const offered = parseToken(String(sent ?? ""));
    const { value } = (body ?? {}) as { value?: unknown };
    if (typeof value !== "string" || (sent !== undefined && offered === undefined))
      throw problemError(
        "invalid_request",
        'post {"value": "…"} with the header Fencing-Token: decimal digits',
      );
    if (!(await hasBoundary(params as ResourceName)))
      throw problemError(
        "invalid_request",
        `${resource} was declared without a boundary, so its tokens are not checked: add a boundary, or remove the resource from the manifest`,
      );
    const key = readKey(body);
    const outcome = await injected.deliverWrite(resource, String(offered), () =>
      scratch.write(resource, offered, value, key),
    );
    if (outcome === "written") return response(resource, key);
    const what = offered === undefined ? "a write without a token" : `token ${offered}`;
    throw problemError(outcome, `${describeLock(resource, key)} rejected ${what}`, { resource });
  });
};
