import { networkInterfaces } from "node:os";

const addresses = Object.values(networkInterfaces()).flatMap((found) => found ?? []);

/** Loopback addresses in URL form, including IPv6 if available. */
export const loopbacks = [
  "127.0.0.1",
  ...(addresses.some(({ address }) => address === "::1") ? ["[::1]"] : []),
];
