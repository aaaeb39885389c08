/** What the kubelet and Prometheus ask, on the pod's address: health, and nothing that is worth hiding. */
import type { ServerResponse } from "node:http";
import { probePaths, startedPath } from "../api/agent-config.ts";
import { type PlainServer, servePlain } from "../runtime/http/plain-server.ts";
import { metricsText } from "./metrics.ts";
import type { PodHolds } from "./pod-holds.ts";

const answer = (response: ServerResponse, status: number, text: string): void => {
  response.writeHead(status, {
    "content-type": "text/plain; charset=utf-8",
    "content-length": Buffer.byteLength(text),
  });
  response.end(text);
};

/** 200, or 503 with what is in the way. */
const answerProbe = (response: ServerResponse, trouble: string | undefined): void =>
  answer(response, trouble === undefined ? 200 : 503, `${trouble ?? "ok"}\n`);

/**
 * Answers once the app may start, however long that takes: a pod that waits is healthy, and a probe that fails meanwhile
 * would show as a warning each second.
 */
const start = async (podHolds: PodHolds, response: ServerResponse): Promise<void> => {
  const gone = new AbortController();
  response.on("close", () => gone.abort());
  answerProbe(response, (await podHolds.startable(gone.signal)) ? undefined : "the agent ends");
};

const startedPattern = new RegExp(`^${startedPath("([a-z0-9-]{1,63})")}$`);

/** Serves until closed, on every address: the kubelet comes from outside the pod. Throws where the port cannot be had. */
export const serveProbes = (port: number, podHolds: PodHolds): Promise<PlainServer> =>
  servePlain({ local: false, port, connections: 64 }, ({ url = "" }, response) => {
    if (url === probePaths.live) return answerProbe(response, podHolds.fault());
    if (url === probePaths.startup) return void start(podHolds, response);
    if (url === "/metrics") return answer(response, 200, metricsText(podHolds));
    const container = startedPattern.exec(url)?.[1];
    if (container === undefined) return answer(response, 404, "not found\n");
    podHolds.started(container);
    answerProbe(response, undefined);
  });
