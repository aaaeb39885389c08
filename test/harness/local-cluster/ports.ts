import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { existsSync, readFileSync } from "node:fs";
import net from "node:net";

const rangeFile = "/proc/sys/net/ipv4/ip_local_port_range";

/** Start of the ephemeral port range. An outgoing connection could take such a port while a component is down. */
const firstEphemeral = () =>
  existsSync(rangeFile) ? Number(readFileSync(rangeFile, "utf8").split(/\s/)[0]) : 32_768;

const isFree = (port: number) =>
  new Promise<boolean>((resolve) => {
    const server = net.createServer();
    server.once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });

/**
 * Reserves a port number among test processes until this one exits, because a port also looks free while its server
 * starts or is down. The UDP port of the same number serves as a lock that has the same scope and needs no cleanup.
 */
const reserve = (port: number) =>
  new Promise<boolean>((resolve) => {
    const socket = createSocket("udp4").unref();
    socket.once("error", () => socket.close(() => resolve(false)));
    socket.bind(port, "127.0.0.1", () => resolve(true));
  });

/** `count` free TCP ports on 127.0.0.1 that no other running test process has received. */
export const freePorts = async (count: number): Promise<number[]> => {
  const found = new Set<number>();
  while (found.size < count) {
    const port = randomInt(10_000, Math.max(firstEphemeral(), 11_000));
    if ((await reserve(port)) && (await isFree(port))) found.add(port);
  }
  return [...found];
};
