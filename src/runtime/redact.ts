/** Redacts secrets for all loggers. */

/** Allowed log field values. Plain objects are excluded, so that payloads and headers cannot be logged by accident. */
export type LogValue = string | number | bigint | boolean | null | undefined | Error | readonly string[];

/**
 * Fields of one line. Usual ones: `resource` (namespace/name), `holder`, `token` (the fencing token), `attempt`,
 * `traceId`, `error`.
 */
export type LogFields = Readonly<Record<string, LogValue>>;

const hidden = "[redacted]";

/** Field names that are always redacted. Fields named "token" are checked by value, because fencing tokens are digits. */
const secretName =
  /authorization|bearer|cookie|credential|passw|secret|api-?key|private|^jwt$|connectionstring/i;

/**
 * Patterns for secrets in text: authorization headers, JWTs, passwords in URLs and settings, and keys. Repetitions are
 * bounded to avoid quadratic matching time.
 */
const secretText: readonly [RegExp, string][] = [
  [/-----BEGIN [^-]*PRIVATE KEY-----[\s\S]*?(-----END [^-]*-----|$)/g, hidden],
  [/\b(bearer|basic)\s+[\w.~+/=-]{8,}/gi, `$1 ${hidden}`],
  // API keys with a known prefix: Stripe, GitHub, GitLab, Slack and AWS.
  [/\b([rs]k_(live|test)_|gh[oprsu]_|github_pat_|glpat-|xox[a-z]-|AKIA)[\w-]{10,}/g, hidden],
  [/\beyJ[\w-]{5,2048}\.[\w-]+(\.[\w-]*)?/g, hidden],
  [/(\b[a-z][a-z0-9+.-]{0,30}:\/\/[^\s:/@]{0,256}):[^\s@]{0,1024}@/gi, `$1:${hidden}@`],
  [/(\bhttps?:\/\/)[^\s/@:]{1,1024}@/gi, `$1${hidden}@`],
  // Match a quoted value up to its closing quote, and an unquoted one up to the next delimiter.
  [
    /((?:passw(?:or)?d|secret|token|api[_-]?key|signature)\\?["']?\s*[=:]\s*\\?["']?)(?!\d{1,19}\b)(?:(?<=["'])[^"'\\]+|[^\s"'\\&,;]+)/gi,
    `$1${hidden}`,
  ],
];

const maxTextLength = 2048;

const withoutSecrets = (text: string): string =>
  secretText.reduce((now, [pattern, instead]) => now.replace(pattern, instead), text);

/** Redacts secrets and truncates long text. */
export const cleanText = (text: string): string => {
  const whole = withoutSecrets(text);
  return whole.length > maxTextLength ? `${whole.slice(0, maxTextLength)}…` : whole;
};

const cleanError = (error: Error): Record<string, string> => ({
  name: error.name,
  message: cleanText(error.message),
  ...("code" in error && typeof error.code === "string" ? { code: error.code } : {}),
  ...(error.stack ? { stack: cleanText(error.stack) } : {}),
  ...(error.cause instanceof Error
    ? { cause: cleanText(`${error.cause.name}: ${error.cause.message}`) }
    : {}),
});

const isFencingToken = (value: unknown): boolean => /^\d{1,19}$/.test(String(value));

/** Whether the whole field must be redacted. */
const isSecret = (name: string, value: unknown): boolean =>
  secretName.test(name) || (/token/i.test(name) && !isFencingToken(value));

const cleanValue = (name: string, value: LogValue): unknown => {
  if (value === undefined || value === null) return value;
  if (isSecret(name, value)) return hidden;
  if (/token/i.test(name)) return String(value);
  if (typeof value === "bigint") return String(value);
  if (typeof value === "string") return cleanText(value);
  if (typeof value === "number" || typeof value === "boolean") return value;
  if (value instanceof Error) return cleanError(value);
  // Redact an object that bypassed the type check.
  return Array.isArray(value) ? value.map((item) => cleanText(String(item))) : hidden;
};

/** Recursively redacts strings by content and field name, so that external data is safe to share. */
export const cleanDeep = (value: unknown, name = ""): unknown => {
  if (Array.isArray(value)) return value.map((item) => cleanDeep(item, name));
  if (typeof value === "object" && value !== null)
    return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, cleanDeep(inner, key)]));
  if (typeof value !== "string") return value;
  return isSecret(name, value) ? hidden : withoutSecrets(value);
};

/** Redacts the fields of a log line. */
export const clean = (fields: LogFields): Record<string, unknown> => {
  const result: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields)) result[name] = cleanValue(name, value);
  return result;
};
