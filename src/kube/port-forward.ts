/** Port forwarding over the WebSocket channels of @kubernetes/client-node, as one duplex stream. */
import { type Duplex, duplexPair } from "node:stream";
// The library's PortForward class is a thin wrapper of this handler that adds 5 MB of generated APIs to the bundle.
import { WebSocketHandler } from "@kubernetes/client-node/dist/web-socket-handler.js";
import type { Access } from "./config.ts";
import { responseError, buildApiPath } from "./http.ts";
import { podKind } from "./kinds.ts";
import type { HttpRequest, Transport } from "./types.ts";

export interface PodPort {
  pod: { namespace: string; name: string };
  port: number;
}

const dataChannel = 0;

/** The library drops the body of a rejected upgrade. The same request without the upgrade returns the reason. */
const explainRejection = async (transport: Transport, path: string): Promise<Error> => {
  const request: HttpRequest = { method: "GET", path, verb: "get", resource: "pods/portforward" };
  return responseError(request, await transport.request(request), transport);
};

/**
 * Connects to a pod's port through the API server. Destroying the stream closes the connection.
 * @throws KubeError if the API server is unreachable or rejects the request.
 */
export const forwardPort = async (
  access: Access,
  transport: Transport,
  { pod, port }: PodPort,
): Promise<Duplex> => {
  const path = `${buildApiPath(podKind, pod.namespace, pod.name, "portforward")}?ports=${port}`;
  const [stream, podSide] = duplexPair();
  const openChannels = new Set<number>();
  const onMessage = (channel: number, data: Buffer): boolean => {
    // The first message of each channel holds the port number.
    if (!openChannels.has(channel)) openChannels.add(channel);
    else if (channel === dataChannel) podSide.write(data);
    else stream.destroy(new Error(`port-forward: ${data.toString().trim()}`));
    return !stream.destroyed;
  };
  // By default the handler would use this process's standard streams.
  const streams = { stdin: podSide, stdout: podSide, stderr: podSide };
  const socket = await new WebSocketHandler(await access.credentials.kubeConfig(), undefined, streams)
    .connect(path, null, onMessage)
    .catch(async () => {
      throw await explainRejection(transport, path);
    });
  WebSocketHandler.handleStandardInput(socket, podSide, dataChannel);
  socket.once("close", () => podSide.end());
  stream.once("close", () => socket.terminate());
  return stream;
};
