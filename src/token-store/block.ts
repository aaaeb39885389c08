import { higher, lastToken, type Token } from "../core/token.ts";

/** The tokens in (base, ceiling]. */
export interface TokenBlock {
  base: Token;
  ceiling: Token;
}

/**
 * The next block above both `ceiling` and `atLeast`, capped at the largest token. Undefined if tokens are requested and
 * none remain.
 */
export const nextBlock = (ceiling: Token, count: bigint, atLeast: bigint): TokenBlock | undefined => {
  const base = higher(ceiling, upTo(atLeast));
  if (count > 0n && base === lastToken) return undefined;
  return { base, ceiling: upTo(base + count) };
};

const upTo = (value: bigint): Token => (value <= lastToken ? (value as Token) : lastToken);
