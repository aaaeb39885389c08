/**
 * Injects holder faults at the coordinator, so they work with any client and operating system.
 *
 * | fault | coordinator | holder |
 * | --- | --- | --- |
 * | `pause` | acknowledges renewals without applying them | assumes it still holds the lease, as after a process pause |
 * | `cut` | drops every request | sees renewals fail and stops at its deadline |
 * | `expire` | expires the lease | detects the loss on its next renewal |
 * | `lose-answer` | processes the next request and drops the response | must retry |
 * | `resume` | ends `pause` and `cut` | sees the real lease state |
 */
import type { FastifyReply, FastifyRequest } from "fastify";
import type { DevFault } from "../api/dev-faults.ts";
import type { Term } from "../holder/wire.ts";
import { attemptOf } from "../core/lease.ts";
import { leaseKind } from "../kube/kinds.ts";
import { keyOf, makeLeases, type ResourceName } from "../kube/leases.ts";
import type { KubeClient } from "../kube/types.ts";
import type { HttpsApp } from "../runtime/http/server.ts";

/** An acquisition attempt seen by the coordinator. */
interface DevAttempt {
  id: string;
  resource: ResourceName;
  label: string | undefined;
  term: Term | undefined;
  fault: "pause" | "cut" | undefined;
  losesAnswer: boolean;
  open: Set<FastifyRequest>;
}

/** A holder affected by a fault. */
export interface AffectedHolder {
  resource: string;
  /** The holder's label, or else its attempt ID. */
  name: string;
}

export interface Faults {
  /**
   * Applies a fault to a holder, identified by its label or by the `namespace/name` it holds.
   * @throws if no holder matches; the message lists the candidates.
   */
  inject(fault: DevFault, holder: string): Promise<AffectedHolder[]>;
}

/** Maximum number of tracked attempts. */
const maxAttempts = 1000;

const asString = (value: unknown): string | undefined => (typeof value === "string" ? value : undefined);

const dropConnection = ({ raw }: FastifyRequest): void => void raw.socket.destroy();

/** Adds hooks that intercept every holder request. */
export const addFaults = (
  app: HttpsApp,
  { client, onAcquire }: { client: KubeClient; onAcquire: (resource: ResourceName) => Promise<void> },
): Faults => {
  const attempts = new Map<string, DevAttempt>();
  const leases = makeLeases(client);

  /** Finds the attempt behind a lease or task request. */
  const trackCall = (request: FastifyRequest): { verb: string; attempt: DevAttempt } | undefined => {
    const verb = /\/:name\/([a-z]+)$/.exec(request.routeOptions.url ?? "")?.[1];
    const body = (request.body ?? {}) as Record<string, unknown>;
    const id = asString(body["attempt"]);
    if (verb === undefined || id === undefined) return undefined;
    const { namespace = "", name = "" } = request.params as Record<string, string>;
    const attempt = attempts.get(id) ?? {
      id,
      resource: { namespace, name },
      label: asString(body["label"]),
      term: undefined,
      fault: undefined,
      losesAnswer: false,
      open: new Set(),
    };
    // Reinsert the entry for LRU eviction.
    attempts.delete(id);
    attempts.set(id, attempt);
    const [oldest] = attempts.keys();
    if (attempts.size > maxAttempts && oldest !== undefined) attempts.delete(oldest);
    return { verb, attempt };
  };

  app.addHook("preHandler", async (request, reply) => {
    const call = trackCall(request);
    if (call === undefined) return undefined;
    const { verb, attempt } = call;
    attempt.open.add(request);
    if (attempt.fault === "cut") {
      dropConnection(request);
      return reply.hijack();
    }
    if (attempt.fault === "pause" && verb === "renew") return reply.send(attempt.term);
    if (verb === "acquire") await onAcquire(attempt.resource);
    return undefined;
  });

  app.addHook("onSend", async (request: FastifyRequest, reply: FastifyReply, payload: unknown) => {
    const call = trackCall(request);
    if (call === undefined) return payload;
    const { verb, attempt } = call;
    attempt.open.delete(request);
    if (attempt.losesAnswer) {
      attempt.losesAnswer = false;
      dropConnection(request);
    } else if (reply.statusCode === 200 && (verb === "acquire" || verb === "renew")) {
      const { leaseDurationMs, renewAfterMs } = JSON.parse(String(payload)) as Term;
      attempt.term = { leaseDurationMs, renewAfterMs };
    }
    return payload;
  });

  /** Reads the current holder's attempt ID from the Lease. */
  const readHolder = async (resource: ResourceName): Promise<string | undefined> => {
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

  /** Shortens the Lease. The holder still relies on the duration it was granted. */
  const expire = async ({ resource }: DevAttempt): Promise<void> => {
    const lease = await leases.get(resource);
    if (lease === undefined) return;
    const { name } = lease.object.metadata;
    await client.patch(leaseKind, { ...resource, name }, { spec: { leaseDurationSeconds: 1 } });
  };

  const apply = async (fault: DevFault, attempt: DevAttempt): Promise<void> => {
    switch (fault) {
      case "pause":
        attempt.fault = fault;
        return;
      case "cut":
        attempt.fault = fault;
        for (const request of attempt.open) dropConnection(request);
        return;
      case "resume":
        attempt.fault = undefined;
        return;
      case "lose-answer":
        attempt.losesAnswer = true;
        return;
      case "expire":
        return expire(attempt);
    }
  };

  return {
    async inject(fault, holder) {
      const candidates =
        fault === "resume"
          ? [...attempts.values()].filter((attempt) => attempt.fault !== undefined)
          : await held();
      const targets = candidates.filter(matchesName(holder));
      if (targets.length === 0) {
        const there = candidates.map((one) => `${nameOf(one)} (${keyOf(one.resource)})`).join(", ");
        const noCandidates = fault === "resume" ? "no holder is paused or cut" : "no lease is held";
        throw new Error(
          `cannot apply ${fault}: holder ${holder} not found; ${there === "" ? noCandidates : `available: ${there}`}`,
        );
      }
      await Promise.all(targets.map((attempt) => apply(fault, attempt)));
      return targets.map((attempt) => ({ resource: keyOf(attempt.resource), name: nameOf(attempt) }));
    },
  };
};
