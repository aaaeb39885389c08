/** Saves memory in watch caches: objects of one kind mostly repeat the same specs, conditions and strings. */

const isContainer = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" &&
  value !== null &&
  (Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype);

/**
 * Returns a value equal to `fresh` that reuses every equal part of `other`. It modifies `fresh`, and neither value may
 * be modified afterwards. The order of keys is preserved, because some specs are hashed as JSON.
 */
export const shareEqualParts = <T>(fresh: T, other: T): T => {
  if (Object.is(fresh, other)) return other;
  if (!isContainer(fresh) || !isContainer(other) || Array.isArray(fresh) !== Array.isArray(other))
    return fresh;
  const fields: Record<string, unknown> = fresh;
  const [keys, otherKeys] = [Object.keys(fresh), Object.keys(other)];
  let isEqual = keys.length === otherKeys.length;
  for (const [index, key] of keys.entries()) {
    if (Object.hasOwn(other, key)) fields[key] = shareEqualParts(fields[key], other[key]);
    isEqual &&= key === otherKeys[index] && Object.is(fields[key], other[key]);
  }
  return isEqual ? other : fresh;
};
