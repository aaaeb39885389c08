/**
 * A connection to a port of a pod through the API server, as `kubectl port-forward` makes one. Each message of the protocol
 * begins with its channel, and the first of each channel holds the port.
 */
import { Duplex } from "node:stream";
import { WebSocket } from "undici";
import type { Access } from "./config.ts";
import { answerError, pathOf } from "./http.ts";
import { podKind } from "./kinds.ts";
import { makePool } from "./pool.ts";
import type { HttpRequest, Ref, Transport } from "./types.ts";

const protocol = "v4.channel.k8s.io";
const dataChannel = Buffer.of(0);
const connectMs = 10_000;

export interface PodPort {
  pod: Ref;
  port: number;
}

export interface PortForward {
  /** To what `find` finds. Rejects as that does, and with a KubeError where the API server says no. */
  open(find: () => Promise<PodPort>): Promise<Duplex>;
  close(): Promise<void>;
}

export const makePortForward = (
  access: Access,
  transport: Pick<Transport, "request" | "source">,
): PortForward => {
  const pool = makePool(access, connectMs);

  /** A refused upgrade comes without its reason: the same request without it has one. */
  const refusal = async (path: string): Promise<Error> => {
    const request: HttpRequest = { method: "GET", path, verb: "get", resource: "pods/portforward" };
    const answer = await transport.request(request);
    return answerError(request, answer, transport);
  };

  const dial = async (path: string): Promise<WebSocket> => {
    const credential = await access.credentials.current();
    const { origin, pathname } = access.server;
    return new WebSocket(`${origin.replace(/^http/, "ws")}${pathname.replace(/\/$/, "")}${path}`, {
      protocols: protocol,
      dispatcher: pool.for(credential),
      headers: Object.entries(credential.headers).flatMap(([name, values]) =>
        [values].flat().map((value): [string, string] => [name, value]),
      ),
    });
  };

  return {
    async open(find) {
      const { pod, port } = await find();
      const path = `${pathOf(podKind, pod.namespace, pod.name, "portforward")}?ports=${port}`;
      const socket = await dial(path);
      socket.binaryType = "arraybuffer";
      const opened = Promise.withResolvers<void>();
      const stream = new Duplex({
        read: () => undefined,
        write(chunk: Buffer, _encoding, done) {
          socket.send(Buffer.concat([dataChannel, chunk]));
          done();
        },
        destroy(error, done) {
          socket.close();
          done(error);
        },
      });
      const begun = new Set<number>();
      socket.addEventListener("message", ({ data }) => {
        const message = Buffer.from(data as ArrayBuffer);
        const [channel = 0] = message;
        const content = message.subarray(1);
        if (!begun.has(channel)) begun.add(channel);
        else if (channel === dataChannel[0]) stream.push(content);
        else stream.destroy(new Error(`port-forward: ${content.toString("utf8").trim()}`));
      });
      socket.addEventListener("open", () => opened.resolve());
      socket.addEventListener("close", () => {
        opened.reject(new Error("closed"));
        stream.push(null);
      });
      await opened.promise.catch(async () => {
        throw await refusal(path);
      });
      return stream;
    },
    close: () => pool.destroy(),
  };
};
