/** Stand-ins for providers on 127.0.0.1. They count requests and created objects for each order. */
import { randomBytes } from "node:crypto";
import type { ServerResponse } from "node:http";
import { gzipSync } from "node:zlib";
import { type RecordedRequest, startUpstream } from "../support/gateway/upstream.ts";

type Reply = [status: number, body: unknown, headers?: Record<string, string>];

/** How one provider words its responses. */
interface ProviderApi {
  /** The header by which it deduplicates requests, if it does. */
  keyHeader?: string;
  authorization: string;
  created(id: string): Reply;
  declined: Reply;
  limited: Reply;
  /** One item per page. `next` is undefined on the last page. */
  page(id: string, next: URL | undefined): Reply;
}

const cursorPage: ProviderApi["page"] = (id, next) => [
  200,
  { object: "list", url: "/v1/charges", data: [{ id }], has_more: next !== undefined },
];

export const apis = {
  stripe: {
    keyHeader: "idempotency-key",
    authorization: "Bearer test-key",
    created: (id) => [200, { id, object: "charge" }],
    declined: [402, { error: { type: "card_error", code: "card_declined", message: "declined" } }],
    limited: [429, { error: { type: "invalid_request_error", code: "rate_limit", message: "slow down" } }],
    page: cursorPage,
  },
  paypal: {
    keyHeader: "paypal-request-id",
    authorization: "Bearer access-token",
    created: (id) => [201, { id, status: "COMPLETED" }],
    declined: [
      422,
      {
        name: "UNPROCESSABLE_ENTITY",
        message: "declined",
        debug_id: "1",
        details: [{ issue: "INSTRUMENT_DECLINED" }],
      },
    ],
    limited: [429, { name: "RATE_LIMIT_REACHED", message: "slow down", debug_id: "1" }],
    page: (id) => [200, { plans: [{ id }], total_pages: 3 }],
  },
  twilio: {
    authorization: `Basic ${btoa("AC00:test-key")}`,
    created: (sid) => [201, { sid }],
    declined: [400, { code: 21_614, message: "declined", status: 400 }],
    limited: [429, { code: 20_429, message: "slow down", status: 429 }],
    page: (sid, next) => [
      200,
      { messages: [{ sid }], next_page_uri: next ? next.pathname + next.search : null },
    ],
  },
  github: {
    authorization: "token test-key",
    created: (id) => [201, { id }],
    declined: [422, { message: "declined" }],
    limited: [403, { message: "secondary rate limit" }, { "retry-after": "1" }],
    page: (id, next) => [200, [{ id }], next ? { link: `<${next.href}>; rel="next"` } : {}],
  },
  openai: {
    authorization: "Bearer test-key",
    created: (id) => [200, { id, choices: [] }],
    declined: [400, { error: { code: "context_length_exceeded", message: "declined" } }],
    limited: [
      429,
      { error: { code: "rate_limit_exceeded", message: "slow down" } },
      { "retry-after-ms": "10" },
    ],
    page: cursorPage,
  },
} satisfies Record<string, ProviderApi>;

const orderOf = ({ body }: RecordedRequest): string => /order-[a-z-]+/.exec(body)?.[0] ?? "";

const pageAt = (api: ProviderApi, url: URL): Reply => {
  const after = /after=item-(\d)/.exec(url.search)?.[1] ?? 0;
  const page = Number(url.searchParams.get("page") ?? Number(after) + 1);
  return api.page(`item-${page}`, page < 3 ? new URL(`?page=${page + 1}`, url) : undefined);
};

const send = (request: RecordedRequest, response: ServerResponse, [status, body, headers]: Reply): void => {
  const text = JSON.stringify(body);
  const gzip = request.headers["accept-encoding"]?.includes("gzip") === true;
  response.writeHead(status, {
    "content-type": "application/json",
    ...(gzip && { "content-encoding": "gzip" }),
    ...headers,
  });
  response.end(gzip ? gzipSync(text) : text);
};

/** A word in the order's name selects the behavior: `declined`, `large` or `stream`; for its first request, `limited` or `lost`. */
export const startProvider = async (api: ProviderApi) => {
  const upstream = await startUpstream();
  const created: { order: string; key: unknown; id: string }[] = [];
  const streams: ServerResponse[] = [];
  const counts = (order: string) => ({
    requests: upstream.arrived.filter((request) => orderOf(request) === order).length,
    created: created.filter((object) => object.order === order).length,
  });

  const create = (request: RecordedRequest, response: ServerResponse): Reply | undefined => {
    const order = orderOf(request);
    const isFirst = counts(order).requests === 1;
    if (order.includes("declined")) return api.declined;
    if (order.includes("limited") && isFirst) return api.limited;
    const key = request.headers[api.keyHeader ?? ""];
    const known = created.find((object) => key !== undefined && object.key === key);
    if (known !== undefined) return api.created(known.id);
    const id = `${order}#${counts(order).created + 1}`;
    created.push({ order, key, id });
    if (order.includes("lost") && isFirst) return void response.destroy();
    if (order.includes("large")) return [200, { id, sid: id, padding: randomBytes(100_000).toString("hex") }];
    if (!order.includes("stream")) return api.created(id);
    response.writeHead(200, { "content-type": "text/event-stream" }).write('data: {"id":"first"}\n\n');
    return void streams.push(response);
  };

  const route = (request: RecordedRequest, response: ServerResponse): Reply | undefined => {
    const url = new URL(request.url, upstream.url);
    if (url.pathname === "/v1/oauth2/token")
      return [200, { access_token: "access-token", token_type: "Bearer", expires_in: 3600 }];
    if (request.headers.authorization !== api.authorization)
      return [401, { error: { message: "wrong API key" } }];
    if (url.pathname.includes("/renamed/"))
      return [307, {}, { location: url.href.replace("renamed", "site") }];
    return request.method === "GET" ? pageAt(api, url) : create(request, response);
  };

  upstream.answer = (_incoming, response, request) => {
    for (const stream of streams.splice(0)) stream.end('data: {"id":"last"}\n\ndata: [DONE]\n\n');
    const reply = route(request, response);
    if (reply !== undefined) send(request, response, reply);
  };
  return Object.assign(upstream, { counts });
};
