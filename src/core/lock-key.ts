/** A key names one lock of a keyed resource. Keys are compared byte by byte, without normalization. */

/** Maximum length of a key in UTF-8. */
export const maxKeyBytes = 256;

/** The valid keys, for error messages. PostgreSQL text and environment variables cannot contain NUL. */
export const keyRequirement = `1 to ${maxKeyBytes} bytes of well-formed UTF-8 without NUL`;

export const isLockKey = (value: unknown): value is string =>
  typeof value === "string" &&
  /^[^\0\p{Cs}]+$/u.test(value) &&
  new TextEncoder().encode(value).length <= maxKeyBytes;

/** Quotes a key for messages and terminals, with control and formatting characters escaped. */
export const quoteKey = (key: string): string =>
  JSON.stringify(key).replaceAll(
    /[\p{C}\p{Zl}\p{Zp}]/gu,
    (character) => `\\u{${character.codePointAt(0)?.toString(16)}}`,
  );

/** `shop/orders`, or `shop/accounts key "42"`. Distinct locks have distinct descriptions. */
export const describeLock = (resource: string, key: string | undefined): string =>
  key === undefined ? resource : `${resource} key ${quoteKey(key)}`;
