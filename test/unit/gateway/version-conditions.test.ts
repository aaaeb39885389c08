import { expect, test } from "vitest";
import { startScripted } from "../../support/gateway/scripted.ts";

test("with If-Match, a request that was in flight during a takeover cannot overwrite the new holder's write", async () => {
  const { gateway, upstream } = await startScripted("none");
  const stored = { version: 1, writer: "" };
  const delayed = Promise.withResolvers<() => void>();
  upstream.answer = (request, response) => {
    const writer = String(request.headers["x-writer"]);
    const respond = () => {
      if (request.method === "PUT") {
        if (request.headers["if-match"] !== `"${stored.version}"`) return response.writeHead(412).end();
        Object.assign(stored, { version: stored.version + 1, writer });
      }
      return response.writeHead(200, { etag: `"${stored.version}"` }).end();
    };
    return writer === "a" ? delayed.resolve(respond) : respond();
  };
  const update = async (writer: string, token: string) => {
    const read = await gateway.ask("GET", "/doc", { headers: { "fencing-token": token } });
    const headers = {
      "fencing-token": token,
      "idempotency-key": writer,
      "x-writer": writer,
      "if-match": String(read.headers["etag"]),
    };
    return gateway.ask("PUT", "/doc", { headers, body: writer });
  };

  const inFlight = update("a", "42");
  const deliver = await delayed.promise;
  gateway.state.mark = 43n;
  expect(await update("b", "43")).toMatchObject({ status: 200 });
  deliver();
  expect(await inFlight).toMatchObject({ status: 412 });
  expect(await update("a-again", "42")).toMatchObject({ code: "stale_fencing_token" });
  expect(stored).toEqual({ version: 2, writer: "b" });
});
