/** Authorizes the caller and checks the resource and its upstream before any other part of a request is used. */
import type { FastifyRequest } from "fastify";
import type { CustomProfiles } from "../api/crds/gateway-profile/profile.ts";
import type { Verb } from "../api/names.ts";
import { describeLostFields } from "../api/crds/lost-fields.ts";
import type { Problem } from "../api/http/problem.ts";
import { type ErrorFormat, errorFormatAt, isS3Sdk } from "../api/http/sdk-error.ts";
import { isAllowed } from "../runtime/http/destinations.ts";
import { ProblemError } from "../runtime/http/server.ts";
import { problemError } from "../runtime/problem-error.ts";
import { type GatewaySpec, type Profile, resolveProfile } from "./profiles.ts";
import { invalid, readBaseUrl, readTarget, resourceIn, type Target } from "./request.ts";
import type { UpstreamRequest } from "./upstream.ts";

export interface AdmissionDeps {
  /** Returns the authenticated user if it may perform `verb` on the resource, otherwise the error response. */
  authorize(
    authorization: string,
    address: string,
    resource: Target["resource"],
    verb: Verb | "get",
    /** Whether the caller has disconnected. */
    isGone: () => boolean,
  ): Promise<Problem | { user: string }>;
  /** The resource's `spec.boundary.gateway`; undefined if the resource does not exist or has no gateway boundary. */
  specOf(resource: Target["resource"]): GatewaySpec | undefined;
  /** The spec fields that an older CRD pruned from the resource, if any. */
  findLostFields?(resource: Target["resource"]): readonly string[] | undefined;
  /** Upstreams that the installation allows. */
  allowed: readonly string[];
  /** Custom profiles configured for this installation. */
  profiles: CustomProfiles;
}

/** The upstream configuration of a resource. */
export interface ResolvedUpstream {
  /** `namespace/name`. */
  resource: string;
  spec: GatewaySpec;
  profile: Profile;
  /** All requests stay under this path, which has no trailing slash. */
  upstream: Pick<UpstreamRequest, "origin" | "path">;
}

export interface AdmittedRequest extends ResolvedUpstream {
  target: Target;
  /** The authenticated user. */
  caller: string;
  /** The caller's URL for the upstream, without a trailing slash. */
  baseUrl: string;
  /** The destination of the upstream request. */
  to: Pick<UpstreamRequest, "origin" | "path" | "method">;
}

const withoutSlash = (path: string): string => path.replace(/\/$/, "");

export interface Admission {
  /** @throws ProblemError if the resource or its profile is unknown, or its upstream is not allowed. */
  resolveUpstream(resource: Target["resource"]): ResolvedUpstream;
  /** @throws ProblemError if the request is not admitted. */
  admit(request: FastifyRequest): Promise<AdmittedRequest>;
  /** Also works for a request that was not admitted. */
  errorFormat(request: FastifyRequest): ErrorFormat | undefined;
}

export const makeAdmission = (deps: AdmissionDeps): Admission => {
  /** Cached by object identity, because a changed spec is a new object. */
  const known = new WeakMap<GatewaySpec, ResolvedUpstream>();

  const read = (resource: string, spec: GatewaySpec): ResolvedUpstream => {
    const rejection = (...[code, detail]: Parameters<typeof problemError>) =>
      problemError(code, detail, { resource });
    const upstream = new URL(spec.upstream);
    if (!isAllowed(upstream, deps.allowed))
      throw rejection(
        "forbidden",
        `${resource} uses the upstream ${upstream.origin}, which this installation does not allow: add it to the gateway's allowedUpstreams`,
      );
    const profile = resolveProfile(spec, deps.profiles);
    if (profile === undefined)
      throw rejection(
        "not_ready",
        `${resource} uses the unknown gateway profile ${spec.profile}: see fenceline docs reference/gateway-profiles`,
      );
    return {
      resource,
      spec,
      profile,
      upstream: { origin: upstream.origin, path: withoutSlash(upstream.pathname) },
    };
  };

  const resolveUpstream: Admission["resolveUpstream"] = ({ namespace, name }) => {
    const resource = `${namespace}/${name}`;
    const spec = deps.specOf({ namespace, name });
    if (spec === undefined)
      throw problemError(
        "unknown_resource",
        `there is no FencedResource ${resource} with spec.boundary.gateway`,
        {
          resource,
        },
      );
    // Another profile or key salt could repeat a side effect.
    const lost = deps.findLostFields?.({ namespace, name });
    if (lost !== undefined)
      throw problemError("not_ready", `${resource}: ${describeLostFields(lost)}`, { resource });
    const before = known.get(spec);
    if (before !== undefined) return before;
    const found = read(resource, spec);
    known.set(spec, found);
    return found;
  };

  return {
    resolveUpstream,
    errorFormat({ url, headers }) {
      if (isS3Sdk(headers)) return "s3";
      const spec = deps.specOf(resourceIn(url));
      const profile = spec && (known.get(spec)?.profile ?? resolveProfile(spec, deps.profiles));
      return errorFormatAt(profile?.errorFormat, url);
    },
    async admit(request) {
      const target = readTarget(request.raw.url ?? "");
      const { namespace, name } = target.resource;
      const caller = request.headers["fenceline-authorization"];
      if (typeof caller !== "string" || !/^bearer +\S+ *$/i.test(caller))
        throw problemError("unauthenticated", "send the header Fenceline-Authorization: Bearer <token>", {
          resource: `${namespace}/${name}`,
        });
      const who = await deps.authorize(
        caller,
        request.ip,
        target.resource,
        "acquire",
        () => request.socket.destroyed,
      );
      if ("code" in who) throw new ProblemError(who);
      const found = resolveUpstream(target.resource);
      if (found.profile.allowEncodedSlashes !== true && /%2f/i.test(target.path))
        throw invalid(
          "the path has an encoded slash: decode it, or set allowEncodedSlashes in the profile",
          "path",
        );
      const { origin, path } = found.upstream;
      const to = { origin, path: (path + target.path || "/") + target.query, method: request.method };
      return { ...found, target, to, caller: who.user, baseUrl: readBaseUrl(request.raw, target) };
    },
  };
};
