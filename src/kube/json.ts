/**
 * Lossless JSON. An integer beyond 2^53 is parsed as a `bigint` and serialized with the same digits, so a schema that
 * expects a number rejects it instead of accepting a rounded value.
 */

/**
 * A cheap precheck: parsing with a reviver is several times slower, and large integers are rare. The 16 digits are
 * spelled out, because V8 then skips ahead instead of testing every position.
 */
const perhapsBig = /\d\d\d\d\d\d\d\d\d\d\d\d\d\d\d\d\s*(?:[,\]}]|$)/;

type Reviver = (this: unknown, key: string, value: unknown, context: { source?: string }) => unknown;

const keepDigits: Reviver = (_key, value, context) =>
  typeof value === "number" && !Number.isSafeInteger(value) && /^-?\d+$/.test(context.source ?? "")
    ? BigInt(context.source ?? "")
    : value;

/** @throws SyntaxError if the text is not valid JSON. */
export const parseJson = (text: string): unknown =>
  perhapsBig.test(text)
    ? (JSON.parse as (text: string, reviver: Reviver) => unknown)(text, keepDigits)
    : JSON.parse(text);

const { rawJSON } = JSON as typeof JSON & { rawJSON: (text: string) => unknown };

export const formatJson = (value: unknown): string =>
  JSON.stringify(value, (_key, inner: unknown) =>
    typeof inner === "bigint" ? rawJSON(inner.toString()) : inner,
  );
