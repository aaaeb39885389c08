/** Helpers that build a JSON patch. Existing entries are addressed by index, so a patch never repeats the pod's content. */
import { isDeepStrictEqual } from "node:util";

/** One operation of a JSON patch (RFC 6902). */
export type Operation =
  | { op: "add" | "replace"; path: string; value: unknown }
  | { op: "move"; from: string; path: string }
  | { op: "remove"; path: string };

type Entries = readonly Readonly<Record<string, unknown>>[] | null | undefined;

/** Sets a field, or removes it if `value` is undefined. */
export const setField = (path: string, current: unknown, value: unknown): Operation[] => {
  if (isDeepStrictEqual(current, value)) return [];
  return [value === undefined ? { op: "remove", path } : { op: "add", path, value }];
};

/** Makes `wanted` the only entries with an `owned` name in a list that may not exist yet. Other entries are kept. */
export const setEntries = (
  path: string,
  current: Entries,
  wanted: readonly { name: string }[],
  owned: readonly unknown[] = wanted.map(({ name }) => name),
): Operation[] => {
  const entries = current ?? [];
  const indexes = entries.flatMap(({ name }, index) => (owned.includes(name) ? [index] : []));
  const isPresent = (value: unknown) => indexes.some((index) => isDeepStrictEqual(entries[index], value));
  if (indexes.length === wanted.length && wanted.every(isPresent)) return [];
  if (entries.length === 0) return [{ op: "add", path, value: wanted }];
  return [
    ...indexes.toReversed().map((index): Operation => ({ op: "remove", path: `${path}/${index}` })),
    ...wanted.map((value): Operation => ({ op: "add", path: `${path}/-`, value })),
  ];
};

/** Rearranges the list `current` into `wanted`. Entries are compared by identity. */
export const arrange = (path: string, current: readonly object[], wanted: readonly object[]): Operation[] => {
  if (current.length === 0) return [{ op: "add", path, value: wanted }];
  const remaining = [...current];
  const placed = wanted.flatMap((value, index): Operation[] => {
    const offset = remaining.indexOf(value);
    if (offset < 0) return [{ op: "add", path: `${path}/${index}`, value }];
    remaining.splice(offset, 1);
    return offset === 0 ? [] : [{ op: "move", from: `${path}/${index + offset}`, path: `${path}/${index}` }];
  });
  return [...placed, ...remaining.map((): Operation => ({ op: "remove", path: `${path}/${wanted.length}` }))];
};
