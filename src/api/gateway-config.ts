/** Configuration of `fenceline gateway`: one YAML file, strict like that of the controller. */
import { z } from "zod";
import { controllerConfig } from "./config.ts";

const statuses = (description: string) =>
  z.array(z.int().min(200).max(599)).max(64).default([]).describe(description);

const words = (description: string) =>
  z.array(z.string().min(1).max(128)).max(64).default([]).describe(description);

/** How a service is asked what became of an effect. */
const probe = z.strictObject({
  path: z
    .string()
    .max(1024)
    .regex(/^\/[^\s#]*\{(key|id)\}[^\s#]*$/, {
      error: "give a path below the upstream with {key} or {id}, as /payments?request={key}",
    })
    .describe(
      "What is asked of it by GET, below the upstream: `{key}` stands for the key that it got, `{id}` for its own id where it told one. As `/payments?request={key}`.",
    ),
  field: z
    .string()
    .min(1)
    .max(128)
    .optional()
    .describe(
      "Field of its JSON answer that says what became of it, as `status` or `data.0.status`. Left out: what is found was done.",
    ),
  succeeded: words("Values of the field that mean that it was done. None: all but those of `rejected`."),
  rejected: words("Values of the field that mean that nothing was done."),
  absent: z
    .enum(["unknown", "rejected"])
    .default("unknown")
    .describe(
      "What it means that nothing is found, by 404 or by an empty list: `rejected` only where a service finds all that it has ever accepted. It counts a minute after the last request.",
    ),
});

/** How a service treats repeated keys, and what its answers mean. */
export const upstreamProfile = z.strictObject({
  keyHeader: z
    .string()
    .regex(/^[A-Za-z0-9-]{1,64}$/)
    .default("Idempotency-Key")
    .describe("Header in which it takes the key."),
  honouredSeconds: z
    .number()
    .min(0)
    .default(0)
    .describe(
      "For how long it does nothing twice for one key, counted from the first request. Default 0: it forgets at once.",
    ),
  repeatsFailures: z
    .boolean()
    .default(false)
    .describe("It answers a repeated key with the failure of before: asking a third time teaches nothing."),
  done: statuses("Answers that mean that it was done; 2xx always does."),
  rejected: statuses("Answers that mean that it refused, and that nothing was done; 4xx mostly does."),
  undecided: statuses(
    "Answers that decide nothing, given before it looked at the request: the same key may be sent again. 401 and 429 always do.",
  ),
  id: z
    .string()
    .min(1)
    .max(128)
    .optional()
    .describe("Field of its JSON answers by which it knows what was done, as `id` or `data.id`."),
  probe: probe
    .optional()
    .describe("How it is asked what became of an effect that is unknown. Left out: people look."),
});
export type UpstreamProfile = z.infer<typeof upstreamProfile>;

const path = z.string().min(1);

export const gatewayConfig = controllerConfig
  .pick({ watchNamespaces: true, kubeconfig: true, listen: true, ops: true, logLevel: true })
  .extend({
    certificate: z
      .strictObject({ certFile: path, keyFile: path })
      .describe("Of the gateway: two PEM files, reloaded when they change."),
    database: z
      .strictObject({ urlFile: path, caFile: path.optional() })
      .describe(
        "Where the ledger is: files with the URL of a login that is a member of fenceline_worker, and with the certificates to trust. Read again every minute.",
      ),
    allowedUpstreams: z
      .array(
        z.string().regex(/^https?:\/\/[^\s/?#@]+(\/[^\s?#]*)?$/, {
          error: "give http(s)://host, maybe with port and path, as https://api.stripe.com",
        }),
      )
      .default([])
      .describe(
        "Services that FencedResources may name, each with everything below its path. Default: none.",
      ),
    upstreamCaFile: path
      .optional()
      .describe("Certificates to trust for them, PEM. Left out: those that this machine trusts."),
    answerSeconds: z
      .int()
      .min(1)
      .max(600)
      .default(80)
      .describe("Patience with a service that says nothing. After it nobody knows whether it was done."),
    profiles: z
      .record(z.string().regex(/^[a-z0-9]([-a-z0-9]*[a-z0-9])?$/), upstreamProfile)
      .default({})
      .describe("Your own, for `spec.boundary.gateway.profile`, beside those that are shipped."),
  });
export type GatewayConfig = z.infer<typeof gatewayConfig>;
