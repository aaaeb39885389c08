/** Development-only routes for fault injection and the scratch boundary. */
import { devFaults, isDevFault } from "../api/dev-faults.ts";
import { problem } from "../api/problem.ts";
import { parseToken } from "../core/token.ts";
import { type HttpsApp, ProblemError } from "../runtime/http/server.ts";
import { keyOf, type ResourceName } from "../kube/leases.ts";
import type { Faults } from "./faults.ts";
import type { Scratch } from "./scratch.ts";
import { messageOf } from "../core/message.ts";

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
    throw new ProblemError(
      problem("unauthenticated", "send the bearer token from the fenceline dev token file"),
    );
  });

  app.post("/dev/faults/:fault", async (request) => {
    const { fault } = request.params as { fault: string };
    const { holder } = (request.body ?? {}) as { holder?: unknown };
    if (!isDevFault(fault) || typeof holder !== "string") {
      const known = Object.keys(devFaults).join(", ");
      throw new ProblemError(problem("invalid_request", `post {"holder": …} to one of ${known}`));
    }
    try {
      return { met: await injected.inject(fault, holder) };
    } catch (error) {
      throw new ProblemError(problem("not_held", messageOf(error)));
    }
  });

  const path = "/dev/scratch/:namespace/:name";
  const answer = (resource: string) => {
    const { token: writtenWith, ...row } = scratch.read(resource);
    return { resource, ...row, token: writtenWith?.toString() ?? null };
  };
  app.get(path, async ({ params }) => answer(keyOf(params as ResourceName)));
  app.post(path, async ({ params, headers, body }) => {
    const resource = keyOf(params as ResourceName);
    const sent = headers["fencing-token"];
    const offered = parseToken(String(sent ?? ""));
    const { value } = (body ?? {}) as { value?: unknown };
    if (typeof value !== "string" || (sent !== undefined && offered === undefined))
      throw new ProblemError(
        problem("invalid_request", 'post {"value": "…"} with the header Fencing-Token: decimal digits'),
      );
    if (!(await hasBoundary(params as ResourceName)))
      throw new ProblemError(
        problem(
          "invalid_request",
          `${resource} was declared without a boundary, so its tokens are not checked: add a boundary, or remove the resource from the manifest`,
        ),
      );
    const outcome = scratch.write(resource, offered, value);
    if (outcome === "written") return answer(resource);
    const what = offered === undefined ? "a write without a token" : `token ${offered}`;
    throw new ProblemError(problem(outcome, `${resource} rejected ${what}`, { resource }));
  });
};
