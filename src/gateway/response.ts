/** Answers of an upstream: read to their end, kept as far as they may be, and given again. */
import { createHash } from "node:crypto";
import { PassThrough } from "node:stream";
import type { FastifyReply } from "fastify";
import { z } from "zod";
import { shouldRetryHeaders } from "../api/sdk-error.ts";
import { type Fields, jsonFields } from "./fields.ts";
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
  /** Absent if it was too long or contained a credential. */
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
  "x-message-id",
  "x-github-request-id",
  "twilio-request-id",
  "idempotent-replayed",
  "stripe-should-retry",
  "x-should-retry",
];

/** Largest body that is buffered to evaluate response rules or to rewrite links. */
export const maxInspectedBytes = 16 * 1024 * 1024;

/** Recognizes a token response (RFC 6749, section 5.1) as JSON or as a form, on routes that no profile lists. */
const credential = /"(?:access|refresh|id|auth|client)_?token"\s*:\s*"|(?:^|&)(?:access|refresh|id)_token=/i;

/** Text where it is one: people read it in `fenceline effects show`. PostgreSQL's JSON has no NUL. */
const keptBody = (body: Buffer): KeptAnswer["body"] => {
  const text = body.toString("utf8");
  if (credential.test(text)) return undefined;
  return !text.includes("\0") && Buffer.from(text).equals(body)
    ? { text }
    : { base64: body.toString("base64") };
};

const idOf = (fields: Fields, field: string | undefined): string | undefined => {
  const found = field === undefined ? undefined : fields(field);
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
  /** Of the buffered part of the body. */
  fields: Fields;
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

interface ReceiveOptions {
  maxStoredBytes: number;
  /** A longer response goes to `pass`. */
  maxBufferedBytes: number;
  /** Goes to `pass` from its first byte. */
  isStream?: boolean;
  storeHeaders?: readonly string[];
  id?: string | undefined;
  pass: (answer: PassedAnswer, beginning: Fields) => void;
  clock: Clock;
}

/**
 * Reads a response to its end, even if the caller disconnects. What is forwarded through `pass` stays incomplete until
 * the ledger has the outcome: a long response lacks its last chunk, and a stream lacks its end.
 *
 * @throws if the response breaks off.
 */
export const receive = async (
  { status, headers, body }: Omit<UpstreamAnswer, "headers"> & { headers: UpstreamHeaders },
  { maxStoredBytes, maxBufferedBytes, isStream = false, storeHeaders = [], id, pass, clock }: ReceiveOptions,
): Promise<Received> => {
  const hash = createHash("sha256");
  const unsent: Buffer[] = [];
  const stored: Buffer[] = [];
  let length = 0;
  let passing: PassThrough | undefined;
  let fields: Fields | undefined;
  try {
    for await (const part of Buffer.isBuffer(body) ? [body] : (body as AsyncIterable<Buffer>)) {
      hash.update(part);
      length += part.length;
      unsent.push(part);
      if (length <= maxStoredBytes) stored.push(part);
      if (passing === undefined && (isStream || length > maxBufferedBytes)) {
        const beginning = Buffer.concat(unsent);
        fields = jsonFields(() => wholeJson(beginning.toString("utf8")));
        // An error here only means that the caller disconnected.
        passing = new PassThrough().on("error", () => undefined);
        const { "content-length": _, ...unsized } = headers;
        pass({ status, headers: isStream ? unsized : headers, body: passing }, fields);
      }
      if (passing !== undefined)
        for (const ready of unsent.splice(0, unsent.length - (isStream ? 0 : 1)))
          if (!passing.destroyed && !passing.write(ready)) await roomIn(passing, clock);
    }
  } catch (error) {
    passing?.destroy(errorOf(error));
    throw error;
  }
  const rest = Buffer.concat(unsent);
  fields ??= jsonFields(() => rest.toString("utf8"));
  const kept: KeptAnswer = { status, headers: {}, length, digest: hash.digest("base64") };
  for (const name of keptHeaders.concat(storeHeaders))
    if (headers[name] !== undefined && name !== "set-cookie") kept.headers[name] = String(headers[name]);
  const found = idOf(fields, id);
  if (found !== undefined) kept.id = found;
  const content = length <= maxStoredBytes ? keptBody(Buffer.concat(stored)) : undefined;
  if (content !== undefined) kept.body = content;
  return { status, headers, rest, fields, kept };
};

/** An answer whose body is at hand. */
export interface WholeAnswer {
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

/** The replay of a stored response. Undefined without its body, because an SDK would see an empty success. */
export const replayOf = ({ status, headers, body }: KeptAnswer): WholeAnswer | undefined =>
  body && {
    status,
    headers: {
      ...headers,
      ...(status >= 400 && shouldRetryHeaders(false)),
      "idempotent-replayed": "true",
      "fenceline-effect": "replayed",
    },
    body: "text" in body ? Buffer.from(body.text) : Buffer.from(body.base64, "base64"),
  };
