import { createHash } from "node:crypto";

/**
 * Maps any text to one of `partitions` keys, `"0"` to `String(partitions - 1)`: the first four bytes of the SHA-256 of
 * its UTF-8, big-endian, modulo `partitions`. Stop all workers before changing `partitions`, or a value has two owners.
 *
 * @throws TypeError if `value` is not a string, or `partitions` is not an integer from 1 to 2^32.
 * @example
 * ```ts
 * await using holding = await acquire(client, "shop/accounts", { key: partitionKey(customer.email, 64) });
 * ```
 */
export const partitionKey = (value: string, partitions: number): string => {
  if (typeof value !== "string")
    throw new TypeError(`partitionKey: the value is of type ${typeof value}: pass a string`);
  if (!Number.isInteger(partitions) || partitions < 1 || partitions > 2 ** 32)
    throw new TypeError(`partitionKey: partitions is ${partitions}: pass an integer from 1 to ${2 ** 32}`);
  return String(createHash("sha256").update(value).digest().readUInt32BE() % partitions);
};
