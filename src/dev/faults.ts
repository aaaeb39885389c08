/**
 * Injects holder faults at the coordinator, so they work with any client and operating system.
 *
 * | fault | coordinator | holder |
 * | --- | --- | --- |
 * | `pause` | acknowledges renewals without applying them | assumes it still holds the lease, as after a process pause |
 * | `cut` | drops every request | sees renewals fail and stops at its deadline, plus any outage tolerance |
 * | `expire` | expires the lease | detects a takeover on its next renewal |
 * | `lose-answer` | processes the next request and drops the response | must retry |
 * | `delay` | processes each request after a fixed time | sees slow responses |
 * | `withhold` | processes requests only on `resume` | times out, and its requests still arrive |
 * | `resume` | ends `pause`, `cut`, `delay` and `withhold` | sees the real lease state |
 *
 * A heartbeat renews many attempts and names none. A fault therefore unbinds its key, whose holder then renews it with
 * requests that the fault applies to.
 */
import type { FastifyReply, FastifyRequest } from "fastify";
import { defaultDelayMs, type DevFault } from "../api/http/dev-faults.ts";
import { paths, type StateResponse } from "../api/http/leases.ts";
import { boundToLabel, leaseAnnotations } from "../api/names.ts";
import { isFields, textOf } from "../core/unknown.ts";
import type { LeaseTiming, RenewResult } from "../holder/wire.ts";
import { attemptOf, renewed } from "../core/lease.ts";
import { describeLock } from "../core/lock-key.ts";
import { leaseKind } from "../kube/kinds.ts";
import { keyOf, lockId, type LockName, makeLeases } from "../kube/leases.ts";
import type { KubeClient } from "../kube/types.ts";
import type { Clock } from "../runtime/clock.ts";
import type { HttpsApp } from "../runtime/http/server.ts";
import { makeTransit, type Transit } from "./transit.ts";

/** An acquisition attempt seen by the coordinator. */
interface DevAttempt {
  id: string;
  resource: LockName;
  label: string | undefined;
  timing: LeaseTiming | undefined;
  token: string | undefined;
  fault: "pause" | "cut" | undefined;
  /** Time that requests spend in transit; infinite while they are withheld. */
  delayMs: number | undefined;
  transit: Transit;
  losesResponse: boolean;
  open: Set<FastifyRequest>;
}

/** A holder affected by a fault. */
export interface AffectedHolder {
  resource: string;
  key: string | undefined;
  /** The holder's label, or else its attempt ID. */
  name: string;
}

interface FaultOptions {
  /** Makes `expire` wait for the expiry. The test kit does not, because its caller may have mocked the timers. */
  awaitsExpiry?: boolean;
  /** Selects only the holder of this key. */
  key?: string | undefined;
  /** The duration of `delay`. */
  ms?: number | undefined;
}

export interface Faults {
  /**
   * Applies a fault to a holder, identified by its label or by the `namespace/name` it holds.
   * @throws if no holder matches; the message lists the candidates.
   */
  inject(fault: DevFault, holder: string, options?: FaultOptions): Promise<AffectedHolder[]>;
  /** Delivers every request in transit, so that none blocks the shutdown. */
  resumeDelayed(): Promise<void>;
  /** Runs a write under `token`, subject to `delay` and `withhold` of its holder. */
  deliverWrite<T>(resource: string, token: string, write: () => T): Promise<T>;
}

/** Maximum number of tracked attempts. */
const maxAttempts = 25_000;

const maxDelayMs = 3_600_000;

/** The shortest duration that a Lease can have. */
const minDurationSeconds = 1;

const expiryPollIntervalMs = 20;

/** Marks a request that has completed its time in transit. */
const deliveredHeader = "fenceline-dev-delivered";

const dropConnection = ({ raw }: FastifyRequest): void => void raw.socket.destroy();

/** Adds hooks that intercept every holder request. */
export const addFaults = (
  app: HttpsApp,
  {
    client,
    clock,
    bearerToken,
    onAcquire,
  }: {
    client: KubeClient;
    clock: Clock;
    bearerToken: string;
    onAcquire: (resource: LockName) => Promise<void>;
  },
): Faults => {
  const attempts = new Map<string, DevAttempt>();
  const leases = makeLeases(client);

  /** Finds the attempt behind a lease or task request. */
  const trackCall = (request: FastifyRequest): { verb: string; attempt: DevAttempt } | undefined => {
    const verb = /\/:name\/([a-z]+)$/.exec(request.routeOptions.url ?? "")?.[1];
    const body = (request.body ?? {}) as Record<string, unknown>;
    const id = textOf(body["attempt"]);
    if (verb === undefined || id === undefined || deliveredHeader in request.headers) return undefined;
    const { namespace = "", name = "" } = request.params as Record<string, string>;
    const attempt = attempts.get(id) ?? {
      id,
      resource: { namespace, name, key: textOf(body["key"]) },
      label: textOf(body["label"]),
      timing: undefined,
      token: undefined,
      fault: undefined,
      delayMs: undefined,
      transit: makeTransit(clock),
      losesResponse: false,
      open: new Set(),
    };
    // Reinsert the entry for LRU eviction.
    attempts.delete(id);
    attempts.set(id, attempt);
    const [oldest] = attempts.keys();
    if (attempts.size > maxAttempts && oldest !== undefined) attempts.delete(oldest);
    return { verb, attempt };
  };

  const delayed = new Set<DevAttempt>();

  const deliverWrite: Faults["deliverWrite"] = async (resource, token, write) => {
    const sender = [...delayed].find((one) => one.token === token && keyOf(one.resource) === resource);
    return sender?.delayMs === undefined
      ? write()
      : sender.transit.carry(sender.delayMs, async () => write());
  };

  /** Processes a copy of the request, because its own connection may be closed by now. */
  const replay = async ({ url, headers, body }: FastifyRequest, reply: FastifyReply): Promise<void> => {
    const response = await app.inject({
      method: "POST",
      url,
      headers: { authorization: headers.authorization ?? "", [deliveredHeader]: "true" },
      payload: isFields(body) ? body : {},
    });
    await reply.code(response.statusCode).type(String(response.headers["content-type"])).send(response.body);
  };

  /** The write also renews the key, because its holder relies on the last heartbeat. */
  const unbind = async ({ resource, id }: DevAttempt): Promise<void> => {
    for (;;) {
      const lease = await leases.get(resource);
      const { holder, heartbeat, durationSeconds = 0 } = lease?.view ?? {};
      if (lease === undefined || heartbeat === undefined || holder === undefined || attemptOf(holder) !== id)
        return;
      const written = await leases.write(resource, lease, renewed(lease.view, durationSeconds, clock.wall()));
      if (written.outcome !== "conflict") return;
    }
  };

  app.addHook("preHandler", async (request, reply) => {
    const call = trackCall(request);
    if (call === undefined) {
      // Gateway requests are recognized by their token.
      const { namespace, name } = request.params as Record<string, string>;
      if (request.url.startsWith("/v1/"))
        await deliverWrite(`${namespace}/${name}`, String(request.headers["fencing-token"]), () => {});
      return undefined;
    }
    const { verb, attempt } = call;
    attempt.open.add(request);
    if (attempt.fault === "cut") {
      dropConnection(request);
      return reply.hijack();
    }
    if (attempt.fault === "pause" && verb === "renew") return reply.send(attempt.timing);
    if (attempt.delayMs !== undefined) {
      await attempt.transit.carry(attempt.delayMs, () => replay(request, reply));
      // Returning the reply would let the handler run a second time if the connection is closed.
      return reply.hijack();
    }
    if (verb === "acquire") await onAcquire(attempt.resource);
    return undefined;
  });

  app.addHook("onSend", async (request: FastifyRequest, reply: FastifyReply, payload: unknown) => {
    const call = trackCall(request);
    if (call === undefined) return payload;
    const { verb, attempt } = call;
    attempt.open.delete(request);
    if (attempt.losesResponse) {
      attempt.losesResponse = false;
      dropConnection(request);
    } else if (reply.statusCode === 200 && (verb === "acquire" || verb === "renew")) {
      const { leaseDurationMs, renewAfterMs, outageToleranceMs, token, bound } = JSON.parse(
        String(payload),
      ) as RenewResult & { token?: string };
      // The fault was injected while this renewal was in flight.
      if (bound === true && (attempt.fault !== undefined || delayed.has(attempt))) await unbind(attempt);
      attempt.token ??= token;
      attempt.timing = { leaseDurationMs, renewAfterMs, outageToleranceMs };
    }
    return payload;
  });

  /** Reads the current holder's attempt ID from the Lease. */
  const readHolder = async (resource: LockName): Promise<string | undefined> => {
    const lease = await leases.get(resource);
    return lease?.view.holder === undefined ? undefined : attemptOf(lease.view.holder);
  };

  const held = async (): Promise<DevAttempt[]> => {
    const known = [...attempts.values()];
    const holders = await Promise.all(known.map(({ resource }) => readHolder(resource)));
    return known.filter(({ id }, at) => holders[at] === id);
  };

  const matchesName = (name: string) => (attempt: DevAttempt) =>
    [attempt.label, attempt.id, keyOf(attempt.resource)].includes(name);

  const nameOf = ({ label, id }: DevAttempt) => label ?? id;

  /** Whether the attempt's shortened lease is still valid, and has been neither renewed nor released. */
  const isExpiring = async ({ resource, id }: DevAttempt): Promise<boolean> => {
    const response = await app.inject({
      url: paths.resource(resource.namespace, resource.name),
      query: resource.key === undefined ? {} : { key: resource.key },
      headers: { authorization: `Bearer ${bearerToken}` },
    });
    if (response.statusCode !== 200 || response.json<StateResponse>().expired) return false;
    const { holder, durationSeconds } = (await leases.get(resource))?.view ?? {};
    return holder !== undefined && attemptOf(holder) === id && durationSeconds === minDurationSeconds;
  };

  /** Shortens the Lease. The holder still relies on the duration it was granted. */
  const expire = async ({ resource }: DevAttempt): Promise<void> => {
    const lease = await leases.get(resource);
    if (lease === undefined) return;
    const { name } = lease.object.metadata;
    const unbound = { labels: { [boundToLabel]: null }, annotations: { [leaseAnnotations.heartbeat]: null } };
    await client.patch(
      leaseKind,
      { namespace: resource.namespace, name },
      { metadata: unbound, spec: { leaseDurationSeconds: minDurationSeconds } },
    );
  };

  const apply = async (fault: DevFault, attempt: DevAttempt, ms: number): Promise<void> => {
    switch (fault) {
      case "pause":
        attempt.fault = fault;
        return unbind(attempt);
      case "cut":
        attempt.fault = fault;
        for (const request of attempt.open) dropConnection(request);
        return unbind(attempt);
      case "delay":
      case "withhold":
        attempt.delayMs = fault === "delay" ? ms : Infinity;
        delayed.add(attempt);
        return unbind(attempt);
      case "resume":
        attempt.fault = undefined;
        attempt.delayMs = undefined;
        delayed.delete(attempt);
        return attempt.transit.flush();
      case "lose-answer":
        attempt.losesResponse = true;
        return unbind(attempt);
      case "expire":
        return expire(attempt);
    }
  };

  const resumeDelayed = async (): Promise<void> => {
    await Promise.all([...delayed].map((attempt) => apply("resume", attempt, 0)));
  };
  app.addHook("preClose", resumeDelayed);

  return {
    deliverWrite,
    resumeDelayed,
    async inject(fault, holder, { key, ms = defaultDelayMs, awaitsExpiry = false } = {}) {
      if (!Number.isInteger(ms) || ms < 1 || ms > maxDelayMs)
        throw new TypeError(`cannot apply ${fault}: the delay must be 1 to ${maxDelayMs} whole milliseconds`);
      const candidates =
        fault === "resume"
          ? [...attempts.values()].filter((attempt) => attempt.fault !== undefined || delayed.has(attempt))
          : await held();
      const targets = candidates
        .filter(matchesName(holder))
        .filter(({ resource }) => key === undefined || resource.key === key);
      if (targets.length === 0) {
        const there = candidates.map((one) => `${nameOf(one)} (${lockId(one.resource)})`).join(", ");
        const noCandidates = fault === "resume" ? "no holder is paused, cut or delayed" : "no lease is held";
        throw new Error(
          `cannot apply ${fault}: holder ${describeLock(holder, key)} not found; ${there === "" ? noCandidates : `available: ${there}`}`,
        );
      }
      await Promise.all(targets.map((attempt) => apply(fault, attempt, ms)));
      if (fault === "expire" && awaitsExpiry)
        for (const attempt of targets)
          while (await isExpiring(attempt)) await clock.sleep(expiryPollIntervalMs);
      return targets.map((attempt) => ({
        resource: keyOf(attempt.resource),
        key: attempt.resource.key,
        name: nameOf(attempt),
      }));
    },
  };
};
