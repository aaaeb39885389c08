/**
 * A request that changes something: an effect in the ledger, sent once.
 *
 * | what became of it | answer | `Fenceline-Effect` |
 * | --- | --- | --- |
 * | done, refused, or put off by the upstream | that of the upstream | sent |
 * | done or refused before | the recorded one | replayed |
 * | sent, and nobody knows | 502 `effect_unknown` | unknown |
 * | on its way for another caller | 409 `effect_in_flight` | |
 * | never left | 409, 422, 428, 503 | |
 */
import type { FastifyReply, FastifyRequest } from "fastify";
import type { UpstreamProfile } from "../api/gateway-config.ts";
import { problem } from "../api/problem.ts";
import type { Effect } from "../core/effect.ts";
import { type Answer, type Ledger, OutcomeUnknown } from "../ledger/port.ts";
import { ledgerRefusal } from "../ledger/refusal.ts";
import { type EffectOutcome, type Run, runEffect, type SendSighting } from "../ledger/run.ts";
import type { Clock, Random } from "../runtime/clock.ts";
import { messageOf } from "../core/message.ts";
import { goneSignal, ProblemError } from "../runtime/http/server.ts";
import type { Logger } from "../runtime/logger.ts";
import type { GatewayMetrics } from "../runtime/metrics.ts";
import type { Admitted } from "./admission.ts";
import { type PassedAnswer, readKept, receive } from "./response.ts";
import { answerEffect, type Sent } from "./effect-response.ts";
import type { Probes } from "./probe.ts";
import { endOf } from "./profiles.ts";
import { type EffectRequest, readBody, readEffect, requestDigest, requestHeaders } from "./request.ts";
import { NoUpstream, type UpstreamRequest, type Upstreams } from "./upstream.ts";

export interface EffectDeps {
  ledger: Ledger;
  upstreams: Upstreams;
  clock: Clock;
  random: Random;
  log: Logger;
  metrics: GatewayMetrics;
}

/** Nobody knows what became of it, by this call or since an earlier one. */
const isUnknown = (outcome: EffectOutcome): boolean =>
  outcome.outcome === "known"
    ? outcome.entry.effect.state === "unknown"
    : outcome.outcome === "sent" && outcome.sent.end === "unknown";

export interface Effects {
  /** Throws the answer to give where nothing of the upstream can be given. */
  carryOut(admitted: Admitted, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply>;
  settled(): Promise<void>;
}

/** A sender that wrote nothing for this long is gone. */
const leaseMs = 15_000;
/** Part of the time for which keys are honoured: clocks differ, and requests take their time. */
const margin = 0.9;
const hourMs = 3_600_000;
/** As metrics name it. */
const boundary = "Gateway";

/** What was asked again and failed again fails for ever, where the upstream repeats its failures. */
const hasFailedAgain = ({ sends, answer }: Effect<Answer>): boolean => {
  const key = sends.at(-1)?.key;
  const kept = readKept(answer);
  // The key is in use: that is no failure.
  return kept !== undefined && kept.status !== 409 && sends.filter((send) => send.key === key).length > 1;
};

/** How it is sent: by the caller's words, and by what the resource says of its service. */
const runOf = (
  { resource, spec, profile }: Admitted,
  { token, name, again, waitMs }: EffectRequest,
): Omit<Run, "id" | "digest" | "signal"> => ({
  resource,
  name,
  token,
  again,
  honouredForMs: profile.honouredSeconds * 1000 * margin,
  worthResending: (effect) => !profile.repeatsFailures || !hasFailedAgain(effect),
  waitMs,
  leaseMs,
  keepMs: spec.retentionHours * hourMs,
});

export const makeEffects = (deps: EffectDeps, probes: Pick<Probes, "follow">): Effects => {
  const { ledger, upstreams, clock, random, log, metrics } = deps;
  const sightings = new Map<string, SendSighting>();
  const running = new Set<Promise<unknown>>();

  /** Never throws: what cannot be known is unknown. */
  const send = async (
    request: UpstreamRequest,
    profile: UpstreamProfile,
    most: number,
    pass: (answer: PassedAnswer) => void,
  ): Promise<Sent> => {
    metrics.effectSendsTotal.inc();
    try {
      const received = await receive(await upstreams.send(request), { most, id: profile.id, pass, clock });
      return { end: endOf(profile, received.status), answer: received.kept, received };
    } catch (failure) {
      if (failure instanceof NoUpstream && !failure.left) return { end: "undone", failure };
      return { end: "unknown", answer: { failure: messageOf(failure) }, failure };
    }
  };

  /** Why the ledger did not let it through. */
  const refusalOf = (error: unknown, gone: AbortSignal): unknown => {
    // Nobody hears this.
    if (gone.aborted) return new ProblemError(problem("effect_in_flight", "the caller went away"));
    if (error instanceof OutcomeUnknown) {
      log.warn(
        { error: messageOf(error.cause ?? error) },
        "a request was refused: the ledger does not answer",
      );
      return new ProblemError(
        problem("store_unavailable", "the ledger does not answer, and nothing was sent: ask again", {
          retryAfterMs: 1000,
        }),
      );
    }
    const refusal = ledgerRefusal(error);
    if (refusal === undefined) return error;
    if (refusal.code === "stale_fencing_token") metrics.staleRejectionsTotal.inc({ boundary });
    return new ProblemError(problem(refusal.code, refusal.detail, { token: refusal.token }));
  };

  return {
    async carryOut(admitted, { raw }, reply) {
      const { resource, spec, profile, upstream, to } = admitted;
      const gone = goneSignal(reply);
      if (raw.headers["fencing-token"] === undefined) metrics.missingTokenRejectionsTotal.inc({ boundary });
      const asked = readEffect(raw, admitted.target.path);
      if (asked.id === undefined && spec.idempotency === "Required")
        throw new ProblemError(
          problem(
            "idempotency_key_missing",
            "send the header Idempotency-Key: your own name for this act, for example the number of an order, the same in each attempt",
          ),
        );
      const body = await readBody(raw, spec.requestLimitKiB);
      const run: Run = {
        ...runOf(admitted, asked),
        id: asked.id ?? random.uuid(),
        digest: requestDigest(raw, admitted.target, body, asked.fields),
        signal: gone,
      };
      // What the upstream compresses nobody could read in the ledger, nor could whoever asks next.
      const { "accept-encoding": _, ...headers } = requestHeaders(raw);
      const passing = Promise.withResolvers<PassedAnswer>();
      let sent: Sent | undefined;
      const settled = runEffect({ ledger, clock, random, sightings }, run, async (key) => {
        const keyed = { ...headers, [profile.keyHeader.toLowerCase()]: key };
        const request = { ...to, headers: keyed, body, fresh: profile.honouredSeconds === 0 };
        sent = await send(request, profile, spec.bodyLimitKiB * 1024, passing.resolve);
        const { end, answer } = sent;
        metrics.effectsTotal.inc({ state: end });
        if (end === "unknown") metrics.effectUnknownTotal.inc();
        return answer === undefined ? { end } : { end, answer };
      }).then(
        (outcome) => ({ outcome }),
        (error: unknown) => ({ error }),
      );
      running.add(settled);
      void settled.then((result) => {
        running.delete(settled);
        const { probe } = profile;
        if (probe !== undefined && "outcome" in result && isUnknown(result.outcome))
          probes.follow(run, { probe, upstream, headers });
      });

      const first = await Promise.race([settled, passing.promise]);
      if ("error" in first) throw refusalOf(first.error, gone);
      if ("outcome" in first) return answerEffect(reply, { run, profile, outcome: first.outcome, sent }, log);
      void settled.then((result) => {
        const isRecorded = "outcome" in result && result.outcome.outcome === "sent";
        if (isRecorded && sent?.received !== undefined) return first.body.end(sent.received.rest);
        log.warn(
          { resource, effect: `${run.name}/${run.id}` },
          "a long answer broke off, or was not recorded",
        );
        return first.body.destroy(new Error("the answer broke off"));
      });
      const mark = { "fenceline-effect": "sent" };
      return reply
        .code(first.status)
        .headers({ ...first.headers, ...mark })
        .send(first.body);
    },

    async settled() {
      while (running.size > 0) await Promise.all(running);
    },
  };
};
