/**
 * Base class of the errors that the client library defines. Invalid arguments throw a plain `TypeError`.
 *
 * @example
 * ```ts
 * if (error instanceof FencelineError && error.code === "busy") return;
 * ```
 */
export abstract class FencelineError extends Error {
  /** Stable identifier in snake_case. Match on this or on the class; messages can change. */
  abstract readonly code: string;
}
