/** Serves the in-memory API server over HTTP for CLI commands such as `get`, `describe` and `watch`. */
import type { FastifyReply, FastifyRequest } from "fastify";
import type { HttpRequest, Transport } from "../kube/types.ts";
import type { HttpsApp } from "../runtime/http/server.ts";

const methods = ["GET", "POST", "PUT", "PATCH", "DELETE"] as const;

const toHttpRequest = ({ method, url, body, headers }: FastifyRequest): HttpRequest => ({
  method: methods.find((known) => known === method) ?? "GET",
  path: url,
  body: typeof body === "string" && body !== "" ? body : undefined,
  contentType: headers["content-type"],
  verb: method.toLowerCase(),
  resource: "",
});

const sendLines = async (request: FastifyRequest, reply: FastifyReply, transport: Transport) => {
  const gone = new AbortController();
  reply.raw.on("close", () => gone.abort());
  const { status, headers, lines } = await transport.open(toHttpRequest(request), gone.signal);
  reply.hijack();
  reply.raw.writeHead(status, headers);
  reply.raw.flushHeaders();
  try {
    for await (const line of lines) reply.raw.write(`${line}\n`);
  } catch {
    // The client disconnected or the server is stopping.
  }
  reply.raw.end();
};

/** Adds `/version`, `/api` and `/apis`. An earlier hook authenticates the requests. */
export const addKubeRoutes = (app: HttpsApp, transport: Transport): void => {
  void app.register(async (scope) => {
    scope.removeAllContentTypeParsers();
    scope.addContentTypeParser("*", { parseAs: "string" }, (_request, body, done) => done(null, body));
    for (const root of ["/version", "/api/*", "/apis/*"])
      scope.route({
        method: [...methods],
        url: root,
        bodyLimit: 1024 * 1024,
        async handler(request, reply) {
          const { watch } = request.query as Record<string, string>;
          if (watch === "true" || watch === "1") return sendLines(request, reply, transport);
          const { status, headers, body } = await transport.request(toHttpRequest(request));
          return reply.code(status).headers(headers).send(body);
        },
      });
  });
};
