/** Error answers: RFC 9457 `application/problem+json`, with a stable code. */
import { z } from "zod";
import { type ProblemCode, problems } from "./problem-codes.ts";

export { type ProblemCode, problems };

export const problemType = "application/problem+json";

const isProblemCode = (text: string): text is ProblemCode => Object.hasOwn(problems, text);

const codes = Object.keys(problems).filter(isProblemCode);

/** Members that a problem may carry beside those that its code decides. */
const extras = z.object({
  resource: z.string().optional().describe("`namespace/name` of the resource."),
  holder: z.string().optional().describe("With `busy`: who holds the resource, as the Lease says it."),
  holderName: z.string().optional().describe("With `busy`: the same for people, its label or its pod."),
  aheadOnThisReplica: z
    .int()
    .min(0)
    .optional()
    .describe("With `busy`: attempts that wait before this one, on the replica that answered."),
  reason: z
    .string()
    .optional()
    .describe("With `lost`: `superseded`, `released`, `forced` or `deleted`; else a short word."),
  token: z.string().optional().describe("With stale tokens: the highest token that the boundary knows."),
  field: z.string().optional().describe("With `invalid_request`: path of the field, `body` for the whole."),
  condition: z
    .string()
    .optional()
    .describe(
      "With `not_ready`, and where a boundary does not answer: the condition that fails, as `Type/Reason`.",
    ),
  location: z.string().optional().describe("With `redirect_blocked`: the URL that the provider pointed to."),
  upstream: z
    .object({
      status: z.int().describe("Its HTTP status."),
      id: z.string().optional().describe("The provider's ID of the result."),
      digest: z.string().describe("SHA-256 of its body, in base64."),
    })
    .optional()
    .describe("With `effect_expired`: the provider's response, if only its body was not stored."),
  retryAfterMs: z.int().min(0).optional().describe("Milliseconds after which asking again makes sense."),
});
export type ProblemExtras = z.infer<typeof extras>;

/** The body. A reader keeps unknown members, as RFC 9457 asks. */
export const problemSchema = z.looseObject({
  type: z.string().describe("`urn:fenceline:problem:<code>`."),
  code: z.enum(codes).describe("What went wrong, stable."),
  title: z.string().describe("The code in one sentence."),
  status: z.int().min(400).max(599).describe("The HTTP status, repeated."),
  detail: z.string().optional().describe("One line: what happened, to what, what to do."),
  ...extras.shape,
});

export type Problem = z.infer<typeof problemSchema>;

/** The body for `code`. `detail` is one line for people. */
export const problem = (code: ProblemCode, detail: string, extras: ProblemExtras = {}): Problem => ({
  type: `urn:fenceline:problem:${code}`,
  code,
  ...problems[code],
  detail,
  ...extras,
});
