/** Locks on demand: the loopback API of the sidecar, `exec` and `dev`. See docs/reference/agent-api.md. */
import type { IncomingMessage, ServerResponse } from "node:http";
import { locksPath } from "../../api/config/agent.ts";
import { parseTraceId } from "../../api/http/headers.ts";
import { describeLock } from "../../core/lock-key.ts";
import { errorOf } from "../../core/message.ts";
import { elapsed } from "../../core/time.ts";
import type { RuntimeDeps } from "../../runtime/deps.ts";
import type { HttpClient } from "../../runtime/http/client.ts";
import { sendProblem, toProblemBody } from "../../runtime/http/responses.ts";
import { transientRetryMs } from "../backoff.ts";
import { makeCoordinatorClient } from "../client.ts";
import { browserDenial, isFromBrowser } from "../gateway-endpoint.ts";
import type { LockRef } from "../lock-order.ts";
import { readJson } from "./body.ts";
import { confirmHeld, makeLeasePool } from "./leases.ts";
import { listenForLocks } from "./listener.ts";
import { type GatewayAccess, lockRoutes, makeGatewayRoute } from "./lock-routes.ts";
import { LockProblem } from "./problem.ts";
import { type LockScope, readLockRequest } from "./request.ts";
import { type LockSession, startSession, writeLine } from "./session.ts";
import { type LockTask, makePrepareTask } from "./task.ts";

export interface LockServerDeps extends RuntimeDeps {
  /** The connection to the coordinator. */
  http: HttpClient;
  gateway: GatewayAccess;
  scope: LockScope;
  /** The holder's display name. Default: the caller's `Fenceline-Client` header. */
  label?: string | undefined;
  /** The port in a pod. Without it, the server takes a free port and puts a secret in its URL (D5). */
  podPort?: number | undefined;
}

export interface LockServer {
  /** The value of `FENCELINE_LOCKS_URL`. */
  url: string;
  /** Keeps serving until no caller holds a lock, and then rejects new requests. Releases may still be in flight. */
  drain(): Promise<void>;
  /** Ends all locks and closes the server. `closed` means that the callers have exited. */
  close(cause: "closed" | "stopped"): Promise<void>;
}

/** A browser cannot send this header to another origin without a preflight request, which is denied (D5). */
const readClientName = ({ headers }: IncomingMessage): string => {
  const name = headers["fenceline-client"];
  if (typeof name === "string" && /^[ -~]{1,128}$/.test(name)) return name;
  throw new LockProblem(
    "forbidden",
    "send the header Fenceline-Client with a name of 1 to 128 printable ASCII characters",
  );
};

/** A caller must ask for these lines, because released clients take the first line of a 200 for the grant. */
const makeProgressReporter = (request: IncomingMessage, response: ServerResponse) =>
  request.headers["fenceline-progress"] === "true"
    ? ({ resource, key }: LockRef, trouble: string): void => {
        const message = `${describeLock(resource, key)} is not granted yet, retrying: ${trouble}`;
        if (!response.writableNeedDrain) writeLine(response, { state: "waiting", resource, key, message });
      }
    : undefined;

const lockPathPattern = /^\/([\da-f-]{36})\/(?:gateway\/(\d{1,2})([/?].*)?|([a-z]+))$/;

/** @throws Error if the port cannot be bound. */
export const serveLocks = async (deps: LockServerDeps): Promise<LockServer> => {
  const { clock, random, log, podPort, gateway } = deps;
  const base = podPort === undefined ? `/${random.uuid()}${locksPath}` : locksPath;
  const stopped = new AbortController();
  const leases = makeLeasePool({ ...deps, client: makeCoordinatorClient(deps) }, stopped.signal);
  const prepareTask = makePrepareTask(deps);
  const sessions = new Map<string, LockSession>();
  /** Requests that have no grant yet. */
  const pending = new Map<AbortController, Promise<unknown>>();
  /** For each granted request, resolves when its response has closed. */
  const openResponses = new Set<Promise<void>>();
  const forwardToGateway = makeGatewayRoute(gateway);
  let isClosing = false;

  const grant = async (request: IncomingMessage, response: ServerResponse, signal: AbortSignal) => {
    const client = readClientName(request);
    const wanted = readLockRequest(await readJson(request, clock), deps.scope);
    const started = clock.mono();
    const leftMs = () => wanted.waitMs && Math.max(0, wanted.waitMs - elapsed(started, clock.mono()));
    const beginTask =
      wanted.task === undefined
        ? undefined
        : await leases.whileReserved(wanted.locks.length, () => prepareTask(wanted, signal));
    const held = await leases.acquire(wanted.locks, {
      waitMs: leftMs(),
      label: deps.label ?? client,
      traceId: parseTraceId(request.headers["traceparent"]),
      onTrouble: makeProgressReporter(request, response),
      signal,
    });
    const id = random.uuid();
    let task: LockTask | undefined;
    let session: LockSession;
    try {
      task = await beginTask?.(held);
      await confirmHeld(held, { clock, timeoutMs: Math.max(leftMs() ?? Infinity, transientRetryMs), signal });
      session = startSession({
        url: `${url}/${id}`,
        leases: held,
        task,
        maxMs: wanted.maxMs,
        response,
        clock,
      });
    } catch (error) {
      await task?.end(isClosing ? "stopped" : "lost");
      await Promise.all(held.map((lease) => lease.release()));
      throw error;
    }
    sessions.set(id, session);
    void session.ended.finally(() => sessions.delete(id));
    if (response.closed) return void session.end("closed");
    const closed = new Promise<void>((resolve) => void response.once("close", resolve));
    openResponses.add(closed);
    void closed.finally(() => openResponses.delete(closed));
  };

  const acquire = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    if (isClosing) throw new LockProblem("not_ready", "the lock server is stopping: request the lock again");
    const gone = new AbortController();
    const abort = (): void => gone.abort();
    response.on("close", abort);
    const granted = grant(request, response, gone.signal);
    pending.set(gone, granted);
    try {
      await granted;
    } catch (error) {
      if (!(error instanceof LockProblem && response.headersSent)) throw error;
      // A progress line has already sent the status.
      writeLine(response, toProblemBody(error.code, { ...error.members, detail: error.message }));
      response.end();
    } finally {
      pending.delete(gone);
      response.off("close", abort);
    }
  };

  const route = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const { method, url: path = "" } = request;
    if (isFromBrowser(request)) throw new LockProblem("forbidden", browserDenial);
    if (method === "POST" && path === base) return acquire(request, response);
    const below = path.startsWith(base) ? path.slice(base.length) : "";
    const [, id = "", index, rest = "", verb] = lockPathPattern.exec(below) ?? [];
    const call = { session: sessions.get(id), request, response, clock };
    if (index !== undefined)
      return forwardToGateway(call, {
        index: Number(index),
        path: rest.startsWith("/") ? rest : `/${rest}`,
      });
    const serve = lockRoutes.get(`${method} ${verb}`);
    if (serve !== undefined) return serve(call);
    throw new LockProblem(
      "unknown_path",
      `no such route: use POST on FENCELINE_LOCKS_URL, or below a lock's url: ${[...lockRoutes.keys()].join(", ")}`,
    );
  };

  const listener = await listenForLocks(podPort ?? 0, (request, response) => {
    route(request, response).catch((error: unknown) => {
      if (response.headersSent) return void response.destroy();
      if (error instanceof LockProblem)
        return sendProblem(response, error.code, { ...error.members, detail: error.message });
      log.error({ error: errorOf(error) }, "a lock request failed unexpectedly");
      sendProblem(response, "outcome_unknown", { detail: `unexpected failure: ${errorOf(error).message}` });
    });
  });
  const url = `http://127.0.0.1:${listener.port}${base}`;

  const close: LockServer["close"] = async (cause) => {
    isClosing = true;
    for (const gone of pending.keys()) gone.abort();
    const endAll = () => Promise.all([...sessions.values()].map((session) => session.end(cause)));
    // A request whose task was beginning can still be granted.
    await Promise.all([endAll(), Promise.allSettled(pending.values()).then(endAll)]);
    stopped.abort();
    listener.close();
  };

  return {
    url,
    close,
    async drain() {
      while (openResponses.size > 0) await Promise.all(openResponses);
      isClosing = true;
    },
  };
};
