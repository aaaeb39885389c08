/**
 * The message of any thrown value. Falls back to the code, because a failed connection to several addresses has no
 * message.
 */
export const messageOf = (error: unknown): string => {
  if (!(error instanceof Error)) return String(error);
  return error.message || ("code" in error ? String(error.code) : error.name);
};

export const errorOf = (error: unknown): Error => (error instanceof Error ? error : new Error(String(error)));
