import type { IncomingHttpHeaders } from "node:http";

/** Kubernetes audit log verbs. Non-resource paths use the lowercase HTTP method. */
export type Verb =
  | "get"
  | "list"
  | "watch"
  | "create"
  | "update"
  | "patch"
  | "delete"
  | "deletecollection"
  | "post"
  | "put"
  | "head"
  | "options";

/** A parsed Kubernetes API path. */
export interface Target {
  verb: Verb;
  /** For example `leases` or `fencedresources/status`. For a non-resource request, the path. */
  resource: string;
  /** "" for the core group, undefined outside the API. */
  group?: string;
  namespace?: string;
  name?: string;
}

/** A request that reached the proxy. */
export interface Call extends Target {
  method: string;
  /** Raw path, including the query string. */
  path: string;
  headers: IncomingHttpHeaders;
  body: Buffer;
  /** Aborted if the client disconnects before the response is complete. */
  gone: AbortSignal;
}

const plainVerbs: Record<string, Verb> = {
  POST: "post",
  PUT: "put",
  HEAD: "head",
  OPTIONS: "options",
  PATCH: "patch",
  DELETE: "delete",
};
const objectVerbs: Record<string, Verb> = { POST: "create", PUT: "update", PATCH: "patch" };

const parseVerb = (method: string, named: boolean, query: URLSearchParams): Verb => {
  if (method === "DELETE") return named ? "delete" : "deletecollection";
  const verb = objectVerbs[method];
  if (verb !== undefined) return verb;
  if (["1", "true"].includes(query.get("watch") ?? "")) return "watch";
  return named ? "get" : "list";
};

/** Reads method and path as the API server does (k8s.io/apiserver, RequestInfo). */
export const parseTarget = (method: string, path: string): Target => {
  const { pathname, searchParams } = new URL(path, "http://proxy");
  const segments = pathname
    .split("/")
    .filter((segment) => segment !== "")
    .map(decodeURIComponent);
  const [root, ...rest] = segments;
  const group = root === "api" ? "" : rest.shift();
  const [version, ...parts] = rest;
  if ((root !== "api" && root !== "apis") || group === undefined || version === undefined || !parts[0])
    return { verb: plainVerbs[method] ?? "get", resource: pathname };
  const inNamespace =
    parts[0] === "namespaces" && parts.length > 2 && !["status", "finalize"].includes(parts[2] ?? "");
  const [resource = "", name, ...sub] = inNamespace ? parts.slice(2) : parts;
  return {
    verb: parseVerb(method, name !== undefined, searchParams),
    resource: [resource, ...sub].join("/"),
    group,
    ...(inNamespace && parts[1] !== undefined && { namespace: parts[1] }),
    ...(name !== undefined && { name }),
  };
};

/** Request selector. An omitted field matches any value. */
export interface Match {
  method?: string;
  /** Exact path including the query string, or a pattern. */
  path?: string | RegExp;
  verb?: Verb | readonly Verb[];
  resource?: string | readonly string[];
  namespace?: string;
  name?: string;
  when?: (call: Call) => boolean;
}

const among = <T>(wanted: T | readonly T[] | undefined, value: T): boolean =>
  wanted === undefined || (Array.isArray(wanted) ? wanted.includes(value) : wanted === value);

export const matches = (match: Match, call: Call): boolean =>
  among(match.method, call.method) &&
  among(match.verb, call.verb) &&
  among(match.resource, call.resource) &&
  among(match.namespace, call.namespace) &&
  among(match.name, call.name) &&
  (match.path instanceof RegExp ? match.path.test(call.path) : among(match.path, call.path)) &&
  (match.when?.(call) ?? true);
