/**
 * How services treat repeated keys, and what their answers mean.
 *
 * Stripe: "Idempotent requests" in its API reference says that keys may be removed once they are 24 hours old, that v1
 * repeats the first answer, failures too, and that nothing is kept where a request conflicts with another one. "Advanced
 * error handling" says that 429, and 401 without an API key, come before the keys are looked at. "API v2 overview" says
 * that v2 knows a key for 30 days, and tries again what failed.
 *
 * PayPal: "Idempotency" in its REST reference says that a repeated `PayPal-Request-Id` gets the latest status, and that of
 * two at once the second may fail. How long an id is known differs: "Orders v2" says 6 hours, the least.
 *
 * Neither has a request that finds by such a key what was done: there is no probe for them.
 */
import type { FencedResourceSpec } from "../api/fenced-resource.ts";
import { type UpstreamProfile, upstreamProfile } from "../api/gateway-config.ts";
import type { SendEnd } from "../core/effect.ts";

const hour = 3600;

const shippedProfiles: Readonly<Record<string, UpstreamProfile>> = {
  "stripe-v1": upstreamProfile.parse({
    honouredSeconds: 24 * hour,
    repeatsFailures: true,
    id: "id",
  }),
  "stripe-v2": upstreamProfile.parse({ honouredSeconds: 30 * 24 * hour, id: "id" }),
  paypal: upstreamProfile.parse({
    keyHeader: "PayPal-Request-Id",
    honouredSeconds: 6 * hour,
    id: "id",
  }),
  none: upstreamProfile.parse({}),
};

/** `upstreamHonoursKey: true`, which names no end. */
const honoursKey: UpstreamProfile = {
  ...upstreamProfile.parse({}),
  honouredSeconds: Number.POSITIVE_INFINITY,
};

export type GatewaySpec = NonNullable<FencedResourceSpec["boundary"]["gateway"]>;

/** The profile that a resource names, with its own words about rejections; undefined where nobody knows that name. */
export const profileOf = (
  { profile, upstreamHonoursKey, rejectedStatuses }: GatewaySpec,
  own: Readonly<Record<string, UpstreamProfile>>,
): UpstreamProfile | undefined => {
  const byFlag = upstreamHonoursKey ? honoursKey : shippedProfiles["none"];
  const found = profile === undefined ? byFlag : (own[profile] ?? shippedProfiles[profile]);
  return found && { ...found, rejected: [...rejectedStatuses, ...found.rejected] };
};

/** What an answer with this status says about the effect. */
export const endOf = (
  { done, rejected, undecided, honouredSeconds }: UpstreamProfile,
  status: number,
): SendEnd => {
  if (rejected.includes(status)) return "rejected";
  if (done.includes(status)) return "succeeded";
  if (undecided.includes(status) || status === 401 || status === 429) return "undone";
  // The key is in use: an earlier request with it, which a proxy may have repeated, is under way.
  if (status === 409 && honouredSeconds > 0) return "unknown";
  if (status === 408 || status >= 500) return "unknown";
  // They ask for the same request at another place.
  return status >= 400 || [301, 307, 308].includes(status) ? "rejected" : "succeeded";
};
