/**
 * Checkpoints and side effects belong to a scope: `namespace/name`, or `namespace/name/KEY` for one key. A resource name
 * has exactly one slash, so the key needs no escaping.
 */

export const scopeOf = (resource: string, key: string | undefined): string =>
  key === undefined ? resource : `${resource}/${key}`;

export const splitScope = (scope: string): { resource: string; key: string | undefined } => {
  const [, resource = scope, key] = /^([^/]*\/[^/]*)\/(.*)$/s.exec(scope) ?? [];
  return { resource, key };
};

/** A resource includes its keys. */
export const isInScope = (stored: string, wanted: string): boolean =>
  stored === wanted || splitScope(stored).resource === wanted;

const escapeBytes = (text: string): string =>
  [...new TextEncoder().encode(text)].map((byte) => `\\x${byte.toString(16).padStart(2, "0")}`).join("");

/** Formats a scope as one shell argument without control characters, for messages that suggest a command. */
export const quoteScope = (scope: string): string =>
  /^[\w./:@-]+$/.test(scope) ? scope : `$'${scope.replaceAll(/[\p{C}\p{Zl}\p{Zp}'\\]/gu, escapeBytes)}'`;
