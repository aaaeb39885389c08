/** Answers of an upstream: read to their end, kept as far as they may be, and given again. */
import { createHash } from "node:crypto";
import { PassThrough } from "node:stream";
import type { FastifyReply } from "fastify";
import { z } from "zod";
import { endToEnd, fieldAt, parseJson } from "./request.ts";
import type { UpstreamHeaders, UpstreamAnswer } from "./upstream.ts";
import { errorOf } from "../core/message.ts";
import type { Clock } from "../runtime/clock.ts";

/** What the ledger keeps of an answer. */
const keptAnswer = z.object({
  status: z.int(),
  headers: z.record(z.string(), z.string()),
  /** By which the upstream knows what was done. */
  id: z.string().optional(),
  length: z.int(),
  /** SHA-256 of the body, in base64. */
  digest: z.string(),
  /** Left out where it was too long. */
  body: z.union([z.object({ text: z.string() }), z.object({ base64: z.string() })]).optional(),
});
export type KeptAnswer = z.infer<typeof keptAnswer>;

/** Undefined where the ledger keeps something else under this name, or nothing. */
export const readKept = (answer: unknown): KeptAnswer | undefined => keptAnswer.safeParse(answer).data;

/** Those that a caller needs to understand an answer, or to ask the upstream's people about it. Never a cookie. */
const keptHeaders = [
  "content-type",
  "content-encoding",
  "content-language",
  "etag",
  "last-modified",
  "link",
  "location",
  "retry-after",
  "request-id",
  "x-request-id",
  "paypal-debug-id",
];

/** Text where it is one: people read it in `fenceline effects show`. PostgreSQL's JSON has no NUL. */
const keptBody = (body: Buffer): KeptAnswer["body"] => {
  const text = body.toString("utf8");
  return !text.includes("\0") && Buffer.from(text).equals(body)
    ? { text }
    : { base64: body.toString("base64") };
};

const idOf = (text: string, field: string): string | undefined => {
  const found = fieldAt(parseJson(text), field);
  return typeof found === "string" || typeof found === "number" ? String(found).slice(0, 255) : undefined;
};

interface Open {
  close: "}" | "]";
  outer: Open | undefined;
}

/** The beginning of a JSON text as a whole one: up to its last comma, after which all is closed that is open there. */
const wholeJson = (beginning: string): string => {
  let open: Open | undefined;
  let last: { index: number; open: Open | undefined } = { index: 0, open };
  for (const { 0: token, index } of beginning.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*(?:"|\\?$)|[[\]{},]/g))
    if (token === ",") last = { index, open };
    else if (token === "{" || token === "[") open = { close: token === "{" ? "}" : "]", outer: open };
    else if (token === "}" || token === "]") open = open?.outer;
  let whole = beginning.slice(0, last.index);
  for (let { open: inner } = last; inner !== undefined; inner = inner.outer) whole += inner.close;
  return whole;
};

/** An answer that was read to its end. */
export interface Received {
  status: number;
  headers: UpstreamHeaders;
  kept: KeptAnswer;
  /** All of it, or only its last piece where the rest went on already. */
  rest: Buffer;
}

/** An answer that is longer than what is kept, on its way to the caller. */
export interface PassedAnswer {
  status: number;
  headers: UpstreamHeaders;
  body: PassThrough;
}

/** A caller that takes nothing for this long gets no more: the next owner may wait for the end of this. */
const stalledMs = 10_000;

/** Resolves when more can be written, or nobody reads any more. */
const roomIn = (stream: PassThrough, clock: Clock): Promise<void> =>
  new Promise((resolve) => {
    const cancel = clock.timer(stalledMs, () => stream.destroy(new Error("the caller takes nothing")));
    const go = () => {
      cancel();
      stream.off("drain", go).off("close", go);
      resolve();
    };
    stream.once("drain", go).once("close", go);
  });

/**
 * Reads an answer to its end, whatever becomes of the caller. What is longer than `most` bytes is handed on as it comes, by
 * way of `pass`, but for its last piece: nobody has the whole answer before the ledger has it. Rejects where it breaks off.
 */
export const receive = async (
  { status, headers: all, body }: UpstreamAnswer,
  {
    most,
    id,
    pass,
    clock,
  }: { most: number; id: string | undefined; pass: (answer: PassedAnswer) => void; clock: Clock },
): Promise<Received> => {
  const headers = endToEnd(all);
  const hash = createHash("sha256");
  const parts: Buffer[] = [];
  let length = 0;
  let passing: PassThrough | undefined;
  let found: string | undefined;
  try {
    for await (const part of Buffer.isBuffer(body) ? [body] : (body as AsyncIterable<Buffer>)) {
      hash.update(part);
      length += part.length;
      if (length > most && passing === undefined) {
        if (id !== undefined) found = idOf(wholeJson(Buffer.concat([...parts, part]).toString("utf8")), id);
        passing = new PassThrough();
        // Of a caller that went away.
        passing.on("error", () => undefined);
        pass({ status, headers, body: passing });
      }
      if (passing !== undefined)
        for (const ready of parts.splice(0))
          if (!passing.destroyed && !passing.write(ready)) await roomIn(passing, clock);
      parts.push(part);
    }
  } catch (error) {
    passing?.destroy(errorOf(error));
    throw error;
  }
  const rest = Buffer.concat(parts);
  const whole = passing === undefined;
  if (whole && id !== undefined) found = idOf(rest.toString("utf8"), id);
  return {
    status,
    headers,
    rest,
    kept: {
      status,
      headers: Object.fromEntries(
        keptHeaders.flatMap((name) => (headers[name] === undefined ? [] : [[name, String(headers[name])]])),
      ),
      ...(found !== undefined && { id: found }),
      length,
      digest: hash.digest("base64"),
      ...(whole && { body: keptBody(rest) }),
    },
  };
};

/** An answer whose body is at hand. */
interface WholeAnswer {
  status: number;
  headers: UpstreamHeaders;
  body: Buffer;
}

/** Answers past the framework, which would add what the upstream did not say, as a content type. */
export const give = (reply: FastifyReply, { status, headers, body }: WholeAnswer): FastifyReply => {
  reply.hijack();
  const length = body.length > 0 && { "content-length": body.length };
  // Node writes a text together with the head, and bytes apart from it: a tenth of a GET's time.
  reply.raw.writeHead(status, { ...headers, ...length }).end(body.toString("latin1"), "latin1");
  return reply;
};

/** A kept answer as it is given again. */
export const replayOf = ({ status, headers, body, digest }: KeptAnswer): WholeAnswer => {
  const marks = { "idempotent-replayed": "true", "fenceline-effect": "replayed" };
  if (body === undefined)
    return {
      status,
      headers: { ...headers, ...marks, "fenceline-body": "not kept", "repr-digest": `sha-256=:${digest}:` },
      body: Buffer.alloc(0),
    };
  return {
    status,
    headers: { ...headers, ...marks },
    body: "text" in body ? Buffer.from(body.text) : Buffer.from(body.base64, "base64"),
  };
};
