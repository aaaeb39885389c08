/** What the caller of an effect is told: the answer of the upstream, one that was given before, or why there is none. */
import type { FastifyReply } from "fastify";
import type { UpstreamProfile } from "../api/gateway-config.ts";
import { type ProblemCode, problem, type ProblemExtras } from "../api/problem.ts";
import type { EffectState } from "../core/effect.ts";
import { messageOf } from "../core/message.ts";
import type { LedgerEntry } from "../ledger/port.ts";
import type { EffectOutcome, Run, SendResult } from "../ledger/run.ts";
import { ProblemError } from "../runtime/http/server.ts";
import type { Logger } from "../runtime/logger.ts";
import { give, type KeptAnswer, readKept, type Received, replayOf } from "./response.ts";

/** How a send ended, with what the caller may be told of it. */
export interface Sent extends SendResult {
  received?: Received;
  failure?: unknown;
}

/** An effect, and what became of it in this call. */
interface Carried {
  run: Run;
  profile: UpstreamProfile;
  outcome: EffectOutcome;
  sent: Sent | undefined;
}

export const unreachable = (error: unknown, then: string): ProblemError =>
  new ProblemError(problem("upstream_unavailable", `${messageOf(error)}; ${then}`, { retryAfterMs: 1000 }));

/** What people have found out, or what is left of an answer that is not kept. */
const ended: Readonly<Record<EffectState, string>> = {
  intended: "was not sent yet",
  sent: "is on its way",
  unknown: "was sent, and nobody knows whether it was done",
  succeeded: "was done before, and its answer is not kept: go on without it",
  rejected: "was not done: Fenceline-Again: true sends it anew",
  compensated: "was done, and taken back",
};

export const answerEffect = (
  reply: FastifyReply,
  { run, profile: { probe }, outcome, sent }: Carried,
  log: Logger,
): FastifyReply => {
  const { resource } = run;
  const effect = `${run.name}/${run.id}`;
  const refusal = (code: ProblemCode, detail: string, extras: ProblemExtras = {}) =>
    new ProblemError(problem(code, `${resource} ${effect} ${detail}`, { resource, ...extras }));
  const unknown = (key: string, kept: KeptAnswer | undefined, mayAsk: boolean) => {
    void reply.header("fenceline-effect", "unknown");
    const why = sent?.failure === undefined ? "" : ` (${messageOf(sent.failure)})`;
    const said = kept === undefined ? `no whole answer came${why}` : `the upstream answered ${kept.status}`;
    const ask = mayAsk || probe !== undefined ? "ask again with the same Idempotency-Key, or " : "";
    return refusal(
      "effect_unknown",
      `was sent, and nobody knows whether it was done: ${said}: ${ask}look on the other side for key ${key}; fenceline effects show ${resource} ${effect} has the next commands`,
    );
  };
  const replay = ({ effect: { state, sends, answer, decision } }: LedgerEntry): FastifyReply => {
    const kept = readKept(answer);
    if (state === "unknown") throw unknown(sends.at(-1)?.key ?? "", kept, false);
    if (kept === undefined || decision !== undefined)
      throw refusal("effect_expired", `${ended[state]}; nothing was sent now`, { reason: state });
    return give(reply, replayOf(kept));
  };
  switch (outcome.outcome) {
    case "sent":
    case "unrecorded": {
      const isRecorded = outcome.outcome === "sent";
      if (!isRecorded) log.error({ resource, effect }, "the upstream answered, and the ledger does not");
      if (outcome.sent.end === "unknown")
        throw unknown(outcome.key, sent?.received?.kept, run.honouredForMs > 0);
      if (sent?.received === undefined)
        throw unreachable(sent?.failure, "nothing was sent: ask again with the same Idempotency-Key");
      const { status, headers, rest } = sent.received;
      const mark = { "fenceline-effect": isRecorded ? "sent" : "unknown" };
      return give(reply, { status, headers: { ...headers, ...mark }, body: rest });
    }
    case "in_flight":
      throw refusal("effect_in_flight", "is on its way: ask again, or send Prefer: wait=30", {
        retryAfterMs: 1000,
      });
    case "reused":
      throw refusal(
        "idempotency_key_reused",
        outcome.entry.effect.state === "rejected"
          ? "was rejected with another content: Fenceline-Again: true sends the corrected one"
          : "stands for another request already: give this one a key of its own",
      );
    case "known":
      return replay(outcome.entry);
  }
};
