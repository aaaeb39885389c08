/**
 * Fencing tokens are strictly increasing integers from 1 to 2^63−1; 0 means "none yet".
 *
 * They are `bigint` in memory and decimal strings when serialized, so they are never rounded and never overflow.
 */

declare const token: unique symbol;

export type Token = bigint & { readonly [token]: true };

/** Means that no token has been granted. Lower than every valid token. */
export const noToken = 0n as Token;

/** The largest token: 2^63−1, the maximum of SQL's `bigint`. */
export const lastToken = 9_223_372_036_854_775_807n as Token;

const decimal = /^(0|[1-9][0-9]{0,18})$/;

/**
 * Reads a token, or the mark or ceiling of a sequence, from its decimal text.
 * Undefined for everything else: signs, leading zeros, exponents, blanks, values above 2^63−1.
 */
export const parseToken = (text: string): Token | undefined => {
  if (!decimal.test(text)) return undefined;
  const value = BigInt(text);
  return value <= lastToken ? (value as Token) : undefined;
};

export const higher = (a: Token, b: Token): Token => (a >= b ? a : b);
