/** The coordinator's HTTP routes. Each authenticates, authorizes and validates a request before serving it. */
import type { FastifyRequest } from "fastify";
import { z } from "zod";
import { heartbeatHeader, waitedHeader } from "../../api/http/headers.ts";
import * as api from "../../api/http/leases.ts";
import type { Verb } from "../../api/names.ts";
import { type Problem, problem } from "../../api/http/problem.ts";
import { attemptText, type InvalidInput, keyText, nameText, namespaceText, parse } from "../../api/text.ts";
import { holderId } from "../../core/lease.ts";
import type { Token } from "../../core/token.ts";
import { keyOf, type LockName, type ResourceName } from "../../kube/leases.ts";
import { disconnectSignal, type HttpsApp, ProblemError } from "../../runtime/http/server.ts";
import type { Logger } from "../../runtime/logger.ts";
import { problemError } from "../../runtime/problem-error.ts";
import type { Caller, Granted, Rejection, Released, Renewed } from "../grants/responses.ts";
import { type Auth, authenticateRequest, type Principal } from "./auth.ts";
import type { Coordinator } from "../coordinator.ts";
import type { BindRequest } from "../heartbeats/bind.ts";

export interface ApiDeps {
  coordinator: Coordinator;
  auth: Auth;
  log: Logger;
  /** The current state of a resource, or undefined if it does not exist. */
  state: (resource: LockName) => Promise<api.StateResponse | undefined>;
  /** Called when an acquire is rejected. */
  onRejected: (who: Principal, resource: ResourceName, why: Problem) => void;
}

const problemOf = ({ code, detail, extras }: Rejection): Problem => problem(code, detail, extras);

const unwrapResult = <A extends Granted | Renewed | Released>(response: A | Rejection): A => {
  if (response.outcome === "rejected") throw new ProblemError(problemOf(response));
  return response;
};

const leaseTimings = ({ leaseDurationMs, renewAfterMs, outageToleranceMs }: Granted | Renewed) => ({
  leaseDurationMs,
  renewAfterMs,
  outageToleranceMs,
});

const lossReasonOf = (reason: string): api.ReleaseResponse["reason"] =>
  api.releaseResponse.shape.reason.safeParse(reason).data;

const invalidRequest = ({ message, field }: InvalidInput): Problem =>
  problem("invalid_request", message, { field });

/** Identifies a malformed renewal in its result, as far as possible. */
const renewalEcho = z
  .object({ resource: z.string().catch(""), attempt: z.string().catch("") })
  .catch({ resource: "", attempt: "" });

export const parseRequestBody = <T>(schema: z.ZodType<T>, request: FastifyRequest): T => {
  const parsed = parse(schema, request.body);
  if (parsed.ok) return parsed.value;
  throw new ProblemError(invalidRequest(parsed.rejection));
};

/** Validates and returns the `:namespace` and `:name` path parameters. */
export const parseResourceParams = (request: FastifyRequest): ResourceName => {
  const { namespace, name } = request.params as Record<string, unknown>;
  for (const [schema, value, field] of [
    [namespaceText, namespace, "namespace"],
    [nameText, name, "name"],
  ] as const) {
    const parsed = parse(schema, value);
    if (!parsed.ok)
      throw problemError("invalid_request", parsed.rejection.message.replace("body", field), { field });
  }
  return { namespace: String(namespace), name: String(name) };
};

const parseWaitedMs = (request: FastifyRequest): number => {
  const text = String(request.headers[waitedHeader] ?? 0);
  if (/^\d{1,15}$/.test(text)) return Number(text);
  const detail = `the ${waitedHeader} header is invalid: send a whole number of milliseconds`;
  throw problemError("invalid_request", detail, { field: waitedHeader });
};

const parseBindRequest = (request: FastifyRequest): BindRequest | undefined => {
  const text = request.headers[heartbeatHeader];
  if (text === undefined) return undefined;
  const [, name, slot] = /^([^/]+)\/(\d{1,15})$/.exec(String(text)) ?? [];
  const id = parse(attemptText, name);
  if (id.ok) return { id: id.value, slot: Number(slot) };
  const detail = `the ${heartbeatHeader} header is invalid: send a UUID, a slash and a whole number`;
  throw problemError("invalid_request", detail, { field: heartbeatHeader });
};

const parseKeyQuery = (request: FastifyRequest): string | undefined => {
  const parsed = parse(keyText.optional(), (request.query as Record<string, unknown>)["key"]);
  if (parsed.ok) return parsed.value;
  throw problemError("invalid_request", parsed.rejection.message.replace("body", "key"), { field: "key" });
};

interface LoggedRequest {
  operation: "acquire" | "renew" | "release" | "force-release";
  resource: string;
  key?: string | undefined;
  holder: string | undefined;
  /** Undefined for an acquire, which has no token until it is granted. */
  token: Token | undefined;
  traceId: string;
}

/** One log line for each grant, release, loss and rejection. Successful renewals are too frequent to log. */
const logOutcome = (
  log: Logger,
  request: LoggedRequest,
  result: Granted | Renewed | Released | Rejection,
): void => {
  switch (result.outcome) {
    case "renewed":
      return;
    case "granted":
      return log.info({ ...request, token: result.token }, "lease granted");
    case "released":
      return log.info({ ...request }, "lease released");
    case "unchanged":
      return log.info({ ...request, reason: result.reason }, "release ignored");
    case "rejected": {
      const { code, detail, extras } = result;
      if (code === "lost") return log.warn({ ...request, reason: extras.reason }, "lease lost");
      // Every poll of a waiter ends with `busy`.
      return log[code === "busy" ? "debug" : "info"]({ ...request, code, detail }, "request rejected");
    }
  }
};

const logFields = (
  request: FastifyRequest,
  operation: LoggedRequest["operation"],
  resource: LockName,
  caller?: Caller,
  token?: Token,
): LoggedRequest => ({
  operation,
  resource: keyOf(resource),
  key: resource.key,
  holder: caller && holderId(caller.identity, caller.attempt),
  token,
  traceId: request.id,
});

export const addRoutes = (app: HttpsApp, { coordinator, auth, log, state, onRejected }: ApiDeps): void => {
  const authorizeRequest = async (request: FastifyRequest, verb: Verb | "get") => {
    const who = await authenticateRequest(auth, request);
    const resource = parseResourceParams(request);
    const rejected = await auth.authorize(who, verb, resource);
    if (rejected !== undefined) {
      log.info(
        { resource: keyOf(resource), user: who.user.username, code: rejected.code, traceId: request.id },
        "access denied",
      );
      if (verb === "acquire") onRejected(who, resource, rejected);
      throw new ProblemError(rejected);
    }
    return { who, resource };
  };

  const renew = async (
    request: FastifyRequest,
    resource: LockName,
    caller: Caller,
    token: Token,
    bind?: BindRequest,
  ) => {
    const response = await coordinator.renew(resource, caller, token, bind);
    logOutcome(log, logFields(request, "renew", resource, caller, token), response);
    return response;
  };

  const path = api.paths.resource(":namespace", ":name");

  app.post(`${path}/acquire`, async (request, reply) => {
    const gone = disconnectSignal(reply);
    const { who, resource } = await authorizeRequest(request, "acquire");
    const { attempt, waitMs, label, key } = parseRequestBody(api.acquireRequest, request);
    const lock = { ...resource, key };
    const caller = { identity: who.identity, attempt };
    const response = await coordinator.acquire(
      {
        resource: lock,
        caller,
        note: who.pod === undefined && label === undefined ? undefined : { pod: who.pod, label },
        waitMs,
        waitedMs: parseWaitedMs(request),
      },
      gone,
    );
    logOutcome(log, logFields(request, "acquire", lock, caller), response);
    if (response.outcome === "rejected") onRejected(who, resource, problemOf(response));
    const granted = unwrapResult<Granted>(response);
    return api.acquireResponse.encode({
      resource: `${resource.namespace}/${resource.name}`,
      key,
      attempt,
      token: granted.token,
      holder: granted.holder,
      ...leaseTimings(granted),
      configuredDurationMs: granted.configuredDurationMs,
      guarantee: granted.guarantee,
      advanced: granted.advanced,
      boundary: granted.boundary,
      connectionTokens: granted.connectionTokens,
      fencedTransactions: granted.fencedTransactions,
      openEffects: granted.openEffects,
    });
  });

  app.post(`${path}/renew`, async (request) => {
    const { who, resource } = await authorizeRequest(request, "acquire");
    const { attempt, token, key } = parseRequestBody(api.renewRequest, request);
    const caller = { identity: who.identity, attempt };
    const renewed = unwrapResult<Renewed>(
      await renew(request, { ...resource, key }, caller, token, parseBindRequest(request)),
    );
    return { ...leaseTimings(renewed), bound: renewed.bound };
  });

  app.post(`${path}/heartbeat`, async (request) => {
    const { who, resource } = await authorizeRequest(request, "acquire");
    const { id, slots, nextSlot } = parseRequestBody(api.heartbeatRequest, request);
    const call = { identity: who.identity, id, slots: new Set(slots), nextSlot };
    const response = await coordinator.heartbeat(resource, call);
    logOutcome(log, logFields(request, "renew", resource), response);
    if (response.outcome === "rejected") throw new ProblemError(problemOf(response));
    return { ...leaseTimings(response), slots: response.slots };
  });

  app.post(`${path}/release`, async (request) => {
    const { who, resource } = await authorizeRequest(request, "acquire");
    const { attempt, token, key } = parseRequestBody(api.releaseRequest, request);
    const caller = { identity: who.identity, attempt };
    const response = await coordinator.release({ ...resource, key }, caller, token);
    logOutcome(log, logFields(request, "release", { ...resource, key }, caller, token), response);
    const released = unwrapResult<Released>(response);
    return released.outcome === "released"
      ? { released: true }
      : { released: false, reason: lossReasonOf(released.reason) };
  });

  app.post(`${path}/force-release`, async (request) => {
    const { who, resource } = await authorizeRequest(request, "force");
    const { reason, key } = parseRequestBody(api.forceReleaseRequest, request);
    const forced = await coordinator.force({ ...resource, key }, who.user.username, reason);
    const taken = forced.outcome === "released" && { holder: forced.holder, token: forced.token };
    logOutcome(log, { ...logFields(request, "force-release", { ...resource, key }), ...taken }, forced);
    if (forced.outcome === "rejected") throw new ProblemError(problemOf(forced));
    if (forced.outcome === "unchanged") return { released: false };
    const { holder, holderName, token } = forced;
    return api.forceReleaseResponse.encode({ released: true, holder, holderName, token });
  });

  app.get(path, async (request) => {
    const { resource } = await authorizeRequest(request, "get");
    const found = await state({ ...resource, key: parseKeyQuery(request) });
    if (found === undefined)
      throw problemError(
        "unknown_resource",
        `there is no FencedResource ${resource.namespace}/${resource.name}`,
      );
    return found;
  });

  app.post(api.paths.renewals, async (request) => {
    const who = await authenticateRequest(auth, request);
    const { renewals } = parseRequestBody(api.renewalsEnvelope, request);
    const one = async (item: unknown, index: number) => {
      const parsed = parse(api.renewalItem, item, ["renewals", index]);
      if (!parsed.ok) return { ...renewalEcho.parse(item), problem: invalidRequest(parsed.rejection) };
      const { resource: id, attempt, token, key } = parsed.value;
      const [namespace = "", name = ""] = id.split("/");
      const resource = { namespace, name };
      const rejected = await auth.authorize(who, "acquire", resource);
      if (rejected !== undefined) return { resource: id, attempt, problem: rejected };
      const response = await renew(request, { ...resource, key }, { identity: who.identity, attempt }, token);
      return response.outcome === "rejected"
        ? { resource: id, attempt, problem: problemOf(response) }
        : { resource: id, attempt, renewed: leaseTimings(response) };
    };
    return { results: await Promise.all(renewals.map(one)) };
  });
};
