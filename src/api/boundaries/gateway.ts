/** `spec.boundary.gateway` of a FencedResource. */
import { z } from "zod";
import { int32 } from "../crd.ts";

export const gatewaySpec = z
  .object({
    upstream: z
      .string()
      .max(2048)
      .regex(/^https?:\/\/[^\s/?#@]+(\/[^\s?#]*)?$/, {
        error: "give http:// or https://, a host, and at most a path",
      })
      .describe(
        "Address of the service behind the gateway: http or https, a host, at most a path; up to 2048 characters. Must be allowed by the installation.",
      ),
    idempotency: z
      .enum(["Required", "Optional"])
      .default("Required")
      .describe(
        "Must each request that changes something carry an Idempotency-Key? Required (default) or Optional.",
      ),
    profile: z
      .string()
      .max(63)
      .regex(/^[a-z0-9]([-a-z0-9]*[a-z0-9])?$/)
      .optional()
      .describe(
        "How the service treats repeated keys, and what its answers mean: stripe-v1, stripe-v2, paypal, none, or one of the gateway's own configuration; up to 63 characters. Left out: as upstreamHonoursKey says.",
      ),
    upstreamHonoursKey: z
      .boolean()
      .default(false)
      .describe(
        "true: the service does nothing twice for one key, so the same key may be sent again after an unknown outcome. Default false: nothing is sent again by itself.",
      ),
    rejectedStatuses: z.array(int32(300, 599)).max(64).default([]).meta({
      description:
        "Answers of the service that mean that nothing was done: up to 64 HTTP statuses from 300 to 599, default none. 4xx except 408 and 429 always do.",
      "x-kubernetes-list-type": "set",
    }),
    requestLimitKiB: int32(1, 65_536)
      .default(1024)
      .describe("Largest request body that changes something, in KiB: 1 to 65536, default 1024."),
    bodyLimitKiB: int32(0, 1024)
      .default(64)
      .describe(
        "Largest answer that is kept for a replay, in KiB: 0 to 1024, default 64. A larger one is replayed as status, headers and digest.",
      ),
    retentionHours: int32(1, 87_600)
      .default(168)
      .describe("Hours for which finished effects are kept: 1 to 87600, default 168."),
  })
  .describe("An HTTP service behind the gateway. Required with type Gateway, refused with every other.");
