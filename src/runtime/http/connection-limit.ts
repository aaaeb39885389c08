import type { Server, Socket } from "node:net";

/**
 * Limits concurrent connections. At the limit, the address with the most connections loses its oldest one, so a flood
 * can neither lock out other clients nor fail the kubelet's probes. Returns a function that closes all connections.
 */
export const evictOldest = (server: Server, most: number): (() => void) => {
  const open = new Map<string, Set<Socket>>();
  let total = 0;

  const forget = (address: string, socket: Socket): void => {
    const own = open.get(address);
    if (own?.delete(socket) !== true) return;
    total -= 1;
    if (own.size === 0) open.delete(address);
  };

  const makeRoom = (): void => {
    let [[address, most] = ["", new Set<Socket>()]] = open;
    for (const [other, own] of open) if (own.size > most.size) [address, most] = [other, own];
    const [oldest] = most;
    if (oldest === undefined) return;
    // Remove it now, because its `close` event can arrive after the next connection.
    forget(address, oldest);
    oldest.destroy();
  };

  server.on("connection", (socket) => {
    const address = socket.remoteAddress ?? "";
    if (total >= most) makeRoom();
    const own = open.get(address) ?? new Set();
    open.set(address, own);
    own.add(socket);
    total += 1;
    socket.once("close", () => forget(address, socket));
  });
  return () => {
    for (const own of open.values()) for (const socket of own) socket.destroy();
  };
};
