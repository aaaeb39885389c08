/** The shipped gateway, at the address of `fenceline dev`, before the services that manifests name. */
import type { CustomProfiles } from "../api/gateway-profile.ts";
import type { AdmissionDeps } from "../gateway/admission.ts";
import { addGateway, type Gateway } from "../gateway/http.ts";
import type { GatewaySpec } from "../gateway/profiles.ts";
import { makeUpstreams } from "../gateway/upstream.ts";
import type { Ledger } from "../ledger/port.ts";
import type { Clock, Random } from "../runtime/clock.ts";
import type { HttpsApp } from "../runtime/http/server.ts";
import { silentLogger } from "../runtime/logger.ts";
import { makeGatewayMetrics } from "../runtime/metrics.ts";

/** Patience with a service that says nothing: less than that of the server with its caller. */
const answerMs = 80_000;

export const addDevGateway = (
  app: HttpsApp,
  {
    services,
    ...deps
  }: {
    ledger: Ledger;
    authorize: AdmissionDeps["authorize"];
    services: ReadonlyMap<string, GatewaySpec>;
    profiles: CustomProfiles;
    clock: Clock;
    random: Random;
  },
): Gateway => {
  const upstreams = makeUpstreams({ answerMs });
  const gateway = addGateway(app, {
    ...deps,
    upstreams,
    specOf: ({ namespace, name }) => services.get(`${namespace}/${name}`),
    // Whoever wrote the manifest allows it.
    allowed: [...services.values()].map(({ upstream }) => upstream),
    log: silentLogger,
    metrics: makeGatewayMetrics(),
  });
  app.addHook("onClose", () => upstreams.close());
  return gateway;
};
