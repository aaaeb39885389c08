/**
 * RFC 9110 (15.2) requires clients to accept 1xx responses that they did not request, but undici closes the connection on
 * a 100. That would make a completed effect unknown, so interim responses are removed before undici reads them.
 */
import { subscribe } from "node:diagnostics_channel";
import type { Socket } from "node:net";
import type { DiagnosticsChannel } from "undici";

const maxHeadBytes = 65_536;
const statusLineBytes = "HTTP/1.1 100".length;

const skipUntilFinalResponse = (socket: Socket): void => {
  let pending: Buffer = Buffer.alloc(0);
  const skip = (): void => {
    for (let chunk: unknown = socket.read(); Buffer.isBuffer(chunk); chunk = socket.read())
      pending = pending.length === 0 ? chunk : Buffer.concat([pending, chunk]);
    while (/^HTTP\/1\.1 10[023]/.test(pending.toString("latin1", 0, statusLineBytes))) {
      const end = pending.indexOf("\r\n\r\n");
      if (end >= 0) pending = pending.subarray(end + 4);
      else if (pending.length < maxHeadBytes) return;
      else break;
    }
    if (pending.length < statusLineBytes) return;
    socket.off("readable", skip).unshift(pending);
  };
  socket.prependListener("readable", skip);
};

const sockets = new WeakSet<Socket>();

subscribe("undici:client:sendHeaders", (message) => {
  const { request, socket } = message as DiagnosticsChannel.ClientSendHeadersMessage;
  if (request.method !== "GET" && sockets.has(socket)) skipUntilFinalResponse(socket);
});

/** Applies to each request on `socket` that can have a body. Requires that requests are not pipelined. */
export const skipInterimResponses = <T extends Socket | null>(socket: T): T => {
  if (socket !== null) sockets.add(socket);
  return socket;
};
