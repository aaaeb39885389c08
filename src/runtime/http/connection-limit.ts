import type { Server, Socket } from "node:net";

/**
 * Keeps `most` connections at a time. For ports that anybody may reach and that a kubelet must: room for the next one is made
 * by whichever address has the most, of its oldest. So who opens connections without end keeps nobody else out, and ends no
 * container. Returns what ends them all.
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
    // Its `close` comes after the next connection.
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
