/** The webhook's HTTP route. It handles an AdmissionReview without calling the API server. */
import type { FastifyReply, FastifyRequest } from "fastify";
import { bodyMaxBytes } from "../api/http.ts";
import type { AdmissionRequest, LimitRangeItem } from "../api/injection.ts";
import { admissionReview, injectPath, reviewMaxBytes } from "../api/injection.ts";
import { problem } from "../api/problem.ts";
import { parse } from "../api/text.ts";
import { type HttpsApp, ProblemError } from "../runtime/http/server.ts";
import { makeLimitEach } from "../runtime/limit-each.ts";
import { inject, type Injection, type InjectionSettings } from "./inject.ts";

export interface RouteDeps {
  settings: InjectionSettings;
  /** The cached LimitRanges of a namespace. */
  limitsIn?: (namespace: string) => readonly LimitRangeItem[];
  /** Records the duration of each review. */
  duration: { observe(seconds: number): void };
  /** Called for each rejected pod, except in a dry run. Must not block. */
  onRefused: (refused: {
    namespace: string;
    pod: string;
    /** The pod's controller, such as `Job nightly-2931`. */
    owner: string | undefined;
    message: string;
    resources: readonly string[];
  }) => void;
}

/** `response` of the AdmissionReview. */
const answerOf = (uid: string, injection: Injection) => {
  switch (injection.outcome) {
    case "nothing":
      return { uid, allowed: true };
    case "patch": {
      const { patch, warnings } = injection;
      return {
        uid,
        allowed: true,
        ...(patch.length === 0
          ? {}
          : { patchType: "JSONPatch", patch: Buffer.from(JSON.stringify(patch)).toString("base64") }),
        ...(warnings.length === 0 ? {} : { warnings }),
      };
    }
    case "refused":
      return {
        uid,
        allowed: false,
        status: { code: 422, reason: "Invalid", message: `fenceline: ${injection.message}` },
      };
  }
};

/**
 * Maximum concurrent large reviews per client address, because any client can start an upload and never finish it.
 * Reviews within the normal body limit are never queued.
 */
const largeEach = 32;

const isNewPod = ({ kind, operation }: AdmissionRequest): boolean =>
  operation === "CREATE" && kind.group === "" && kind.version === "v1" && kind.kind === "Pod";

/** Adds the webhook route to the coordinator's HTTPS server. */
export const addInjection = (app: HttpsApp, { settings, limitsIn, duration, onRefused }: RouteDeps): void => {
  const limited = makeLimitEach(largeEach);
  /** Waits for a concurrency slot, which is held until the response closes. */
  const begin = async ({ ip, headers }: FastifyRequest, { raw }: FastifyReply): Promise<void> => {
    if (Number(headers["content-length"]) <= bodyMaxBytes) return;
    const ended = new Promise<void>((end) => raw.once("close", () => end()));
    const turn = Promise.withResolvers<void>();
    limited(ip, () => {
      turn.resolve();
      return ended;
    }).catch(turn.reject);
    await turn.promise;
  };
  app.post(injectPath, { bodyLimit: reviewMaxBytes, onRequest: begin }, async (request, reply) => {
    const read = parse(admissionReview, request.body);
    if (!read.ok)
      throw new ProblemError(problem("invalid_request", read.refusal.message, { field: read.refusal.field }));
    const asked = read.value.request;
    const injection: Injection = isNewPod(asked)
      ? inject(asked.object, settings, limitsIn?.(asked.namespace))
      : { outcome: "nothing" };
    if (injection.outcome === "refused" && asked.dryRun !== true) {
      const { message, resources, owner } = injection;
      onRefused({ namespace: asked.namespace, pod: asked.name, owner, message, resources });
    }
    duration.observe(reply.elapsedTime / 1000);
    const text = JSON.stringify({
      apiVersion: "admission.k8s.io/v1",
      kind: "AdmissionReview",
      response: answerOf(asked.uid, injection),
    });
    return reply.type("application/json").send(text);
  });
};
