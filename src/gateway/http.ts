/** The gateway's face: `…/resources/{name}/proxy/{path}`. */
import type { FastifyReply, FastifyRequest } from "fastify";
import { paths } from "../api/http.ts";
import { problem } from "../api/problem.ts";
import { goneSignal, type HttpsApp, ProblemError } from "../runtime/http/server.ts";
import { type AdmissionDeps, makeAdmission } from "./admission.ts";
import { give } from "./response.ts";
import { type EffectDeps, makeEffects } from "./effect.ts";
import { unreachable } from "./effect-response.ts";
import { addLedgerRoutes } from "./ledger-routes.ts";
import { makeProbes } from "./probe.ts";
import { endToEnd, requestHeaders } from "./request.ts";
import { NoUpstream } from "./upstream.ts";

export type GatewayDeps = AdmissionDeps & EffectDeps;

export interface Gateway {
  /** Resolves when nothing is on its way any more, and its answers are recorded. */
  settled(): Promise<void>;
}

/** Adds the routes of the gateway to `app`. */
export const addGateway = (app: HttpsApp, deps: GatewayDeps): Gateway => {
  const { upstreams } = deps;
  const admission = makeAdmission(deps);
  const ending = new AbortController();
  app.addHook("onClose", async () => ending.abort());
  const probes = makeProbes(deps, ending.signal);
  const effects = makeEffects(deps, probes);

  /** What changes nothing goes through as it comes. */
  const pass = async (request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> => {
    const { to } = await admission.admit(request);
    const { "content-length": length = "0", "transfer-encoding": chunked } = request.headers;
    if (length !== "0" || chunked !== undefined)
      throw new ProblemError(
        problem("invalid_request", `a ${to.method} has no body here: leave it out`, { field: "body" }),
      );
    const signal = goneSignal(reply);
    const asked = { ...to, headers: requestHeaders(request.raw), fresh: false, signal };
    const answer = await upstreams
      .send(asked)
      // A kept connection may have been closed meanwhile, and this can be asked again.
      .catch((error: unknown) => {
        if (signal.aborted || !(error instanceof NoUpstream) || !error.left) throw error;
        return upstreams.send({ ...asked, fresh: true });
      })
      .catch((error: unknown) => {
        throw unreachable(error, "ask again");
      });
    const headers = endToEnd(answer.headers);
    if (!Buffer.isBuffer(answer.body)) return reply.code(answer.status).headers(headers).send(answer.body);
    return give(reply, { status: answer.status, headers, body: answer.body });
  };

  void app.register(async (scope) => {
    // Bodies are handed on as they are.
    scope.removeAllContentTypeParsers();
    scope.addContentTypeParser("*", (_request, payload, done) => done(null, payload));
    const path = `${paths.resource(":namespace", ":name")}/proxy`;
    for (const url of [path, `${path}/*`]) {
      scope.route({ method: ["GET", "HEAD"], url, exposeHeadRoute: false, handler: pass });
      scope.route({
        method: ["POST", "PUT", "PATCH", "DELETE"],
        url,
        handler: async (request, reply) => effects.carryOut(await admission.admit(request), request, reply),
      });
    }
  });

  addLedgerRoutes(app, {
    ...deps,
    async look(name, target, headers, by) {
      const { profile, upstream, resource } = admission.behind(target);
      const { probe } = profile;
      if (probe !== undefined) return probes.look(name, { probe, upstream, headers }, by);
      throw new ProblemError(
        problem(
          "invalid_request",
          `the profile of ${resource} has no probe: look on the other side, then: fenceline effects reconcile`,
        ),
      );
    },
  });
  return effects;
};
