/** The FencedTask routes of the local API. */
import type { IncomingMessage, ServerResponse } from "node:http";
import { checkpointBodyMax, checkpointMaxBytes } from "../api/agent-config.ts";
import { parseCheckpoint } from "../holder/task-client.ts";
import { readBody } from "../runtime/http/plain-server.ts";
import { sendJson, sendProblem } from "./responses.ts";
import type { PodTask, Said } from "./pod-task.ts";

/** Parses the body. Returns `{}` if it is empty, and undefined if it is not a JSON object. */
const fieldsOf = async (request: IncomingMessage): Promise<Record<string, unknown> | undefined> => {
  const text = await readBody(request, checkpointBodyMax);
  if (text === "") return {};
  try {
    const value: unknown = JSON.parse(text ?? "");
    return typeof value === "object" && value !== null ? (value as Record<string, unknown>) : undefined;
  } catch {
    return undefined;
  }
};

const answer = async (response: ServerResponse, saying: Promise<Said<object>>): Promise<void> => {
  const said = await saying;
  if (said.kind === "ok") return sendJson(response, 200, said.value);
  const { code, detail } = said.problem;
  sendProblem(response, code, { detail });
};

type Route = (task: PodTask, request: IncomingMessage, response: ServerResponse) => unknown;

/** Keyed by HTTP method and last path segment. */
export const taskRoutes: ReadonlyMap<string, Route> = new Map<string, Route>([
  [
    "GET resume",
    (task, _, response) => {
      const last = task.checkpoint();
      if (last === undefined) response.writeHead(204).end();
      else sendJson(response, 200, last);
    },
  ],
  [
    "POST checkpoint",
    async (task, request, response) => {
      const checkpoint = parseCheckpoint(await fieldsOf(request));
      if (checkpoint !== undefined && Buffer.byteLength(checkpoint.value) <= checkpointMaxBytes)
        return answer(response, task.keep(checkpoint));
      sendProblem(response, "invalid_request", {
        detail: `expected {"sequence": 1, "value": "…"} with an increasing integer and a string of at most ${checkpointMaxBytes} bytes`,
      });
    },
  ],
  ["POST complete", (task, _, response) => answer(response, task.end("Succeeded"))],
  [
    "POST fail",
    async (task, request, response) => {
      const body = await fieldsOf(request);
      const reason = body?.["reason"];
      if (body !== undefined && (reason === undefined || typeof reason === "string"))
        return answer(response, task.end("Failed", reason));
      sendProblem(response, "invalid_request", { detail: 'expected {"reason": "…"} or an empty body' });
    },
  ],
]);
