import { expect, test } from "vitest";
import { startGateway } from "../../support/gateway/serve.ts";
import { startUpstream } from "../../support/gateway/upstream.ts";

test("rejects requests until a lost field of the resource is applied again", async () => {
  await using upstream = await startUpstream();
  await using gateway = await startGateway({ upstream: upstream.url });
  const charge = () => gateway.ask("POST", "/charges", { body: "{}" });
  gateway.state.lostFields = ["spec.boundary.gateway.keySalt"];
  expect(await charge()).toMatchObject({ status: 503, body: expect.stringContaining("keySalt") });
  gateway.state.lostFields = undefined;
  expect(await charge()).toMatchObject({ status: 201 });
});
