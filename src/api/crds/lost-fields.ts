/**
 * Detects spec fields that the CRDs of version 0.1.0 pruned from a stored object, for example after `helm rollback`.
 * Pruning leaves `metadata.managedFields` unchanged, whereas an edit that removes a field also removes its entry there.
 * A field that has an owner but no value was therefore lost.
 */

export interface PrunableField {
  /** `*` stands for any item of a list. */
  path: string;
  /** Applying null removes a list or section but leaves an empty entry, so only an entry with members counts. */
  needsMembers?: true;
}

export interface LostFields {
  /** Paths of the spec fields that were pruned. Derived while parsing, and never stored. */
  lostFields?: readonly string[] | undefined;
}

export const keysField = "spec.keys";
const outageToleranceField = "spec.lease.outageToleranceSeconds";
export const taskKeyField = "spec.key";
export const interruptedExitField = "spec.onInterruptedExit";

/** The fields without a default that at least one chart of version 0.1.0 lacks. Every new optional field belongs here. */
export const prunableFields: Readonly<Record<"FencedResource" | "FencedTask", readonly PrunableField[]>> = {
  FencedResource: [
    { path: keysField },
    { path: outageToleranceField },
    { path: "spec.boundary.postgresql.connectionTokens" },
    { path: "spec.boundary.postgresql.roles", needsMembers: true },
    { path: "spec.boundary.postgresql.transactionRoles", needsMembers: true },
    { path: "spec.boundary.postgresql.enforcement" },
    { path: "spec.boundary.postgresql.tables.*.keyColumn" },
    { path: "spec.boundary.gateway.profile" },
    { path: "spec.boundary.gateway.undecidedStatuses", needsMembers: true },
    { path: "spec.boundary.gateway.keySalt" },
    { path: "spec.boundary.kubernetes", needsMembers: true },
    { path: "spec.boundary.s3", needsMembers: true },
    { path: "spec.boundary.s3.keepPublications" },
  ],
  FencedTask: [
    { path: taskKeyField },
    { path: interruptedExitField },
    { path: "spec.maxAttemptsWithoutProgress" },
    { path: "spec.ttlSecondsAfterFinished" },
  ],
};

const listChildren = (node: unknown, name: string): unknown[] => {
  if (typeof node !== "object" || node === null) return [];
  if (name === "*") return Object.values(node);
  const child: unknown = Reflect.get(node, name);
  return child === undefined ? [] : [child];
};

/** The values at a path in parsed JSON. */
export const selectValues = (roots: unknown[], names: readonly string[]): unknown[] =>
  names.reduce((nodes, name) => nodes.flatMap((node) => listChildren(node, name)), roots);

/** Adds `lostFields` to the parsed form of `stored`, an object from the API server, if it has lost any. */
export const withLostFields = <T extends object>(
  parsed: T,
  stored: unknown,
  fields: readonly PrunableField[],
): T & LostFields => {
  const owners = selectValues([stored], ["metadata", "managedFields", "*", "fieldsV1"]);
  const lostFields = fields.flatMap(({ path, needsMembers }) => {
    const names = path.split(".");
    const entry = names.map((name) => (name === "*" ? name : `f:${name}`));
    const isOwned = selectValues(owners, needsMembers ? [...entry, "*"] : entry).length > 0;
    // Removing a section under the older CRD leaves the entries of its pruned fields behind.
    const hasSection = selectValues([stored], names.slice(0, -1)).length > 0;
    return isOwned && hasSection && selectValues([stored], names).length === 0 ? [path] : [];
  });
  return lostFields.length === 0 ? parsed : { ...parsed, lostFields };
};

/**
 * The lost fields of a FencedResource that stop it, or undefined if there are none. Without the outage tolerance,
 * holders only stop earlier.
 */
export const selectBlockingFields = (fields: readonly string[] = []): readonly string[] | undefined => {
  const blocking = fields.filter((field) => field !== outageToleranceField);
  return blocking.length === 0 ? undefined : blocking;
};

/** The cause and the fix, for conditions, events and errors. */
export const describeLostFields = (fields: readonly string[]): string =>
  `an older CRD, as after helm rollback, removed ${fields.join(", ")}: apply the original manifest again (see fenceline docs releases/0.2.0#lost-fields)`;
