/** Configuration of `fenceline gateway`: one YAML file, strict like that of the controller. */
import { z } from "zod";
import { controllerConfig, databaseFiles } from "./config.ts";
import { customProfiles } from "./gateway-profile.ts";

const path = z.string().min(1);

export const gatewayConfig = controllerConfig
  .pick({ watchNamespaces: true, kubeconfig: true, listen: true, ops: true, logLevel: true })
  .extend({
    certificate: z
      .strictObject({ certFile: path, keyFile: path })
      .describe("Of the gateway: two PEM files, reloaded when they change."),
    database: databaseFiles.describe(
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
    profiles: customProfiles
      .default({})
      .describe("Your own, for `spec.boundary.gateway.profile`, beside those that are shipped."),
  });
export type GatewayConfig = z.infer<typeof gatewayConfig>;
