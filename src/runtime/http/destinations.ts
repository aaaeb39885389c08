/** Limits the servers that a FencedResource can make Fenceline connect to. */
import { BlockList, isIP } from "node:net";

/** Whether `url` is at or below one of the `allowed` URL prefixes. */
export const isAllowed = (url: URL, allowed: readonly string[]): boolean =>
  allowed.some((text) => {
    const { origin, pathname } = new URL(text);
    return origin === url.origin && `${url.pathname}/`.startsWith(`${pathname.replace(/\/$/, "")}/`);
  });

/** Link-local ranges host cloud metadata services, which expose credentials. */
const linkLocal = new BlockList();
linkLocal.addSubnet("169.254.0.0", 16);
linkLocal.addSubnet("fe80::", 10, "ipv6");

export const isLinkLocal = (address: string): boolean =>
  linkLocal.check(address, isIP(address) === 6 ? "ipv6" : "ipv4");
