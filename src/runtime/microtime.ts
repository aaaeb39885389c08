import { type WallTime, wallTime } from "../core/time.ts";

/**
 * Kubernetes MicroTime: RFC 3339 with exactly six fractional digits. The API server returns 400 for any other
 * precision, including the three digits that `Date` produces.
 */
const form = /^(\d{4}-\d{2}-\d{2}T\d{2}:\d{2}:\d{2})\.(\d{6})(?:Z|([+-])(\d{2}):(\d{2}))$/;

const microsecondsPerMs = 1000n;
const microsecondsPerMinute = 60_000_000n;

/** Parses a MicroTime. Returns undefined for other text, including dates and times that do not exist. */
export const parseMicroTime = (text: string): WallTime | undefined => {
  const [, second = "", fraction = "", sign, hours, minutes] = form.exec(text) ?? [];
  const date = new Date(`${second}Z`);
  // Date rolls 31 April over into May, and hour 24 into the next day.
  if (date.getUTCDate() !== Number(second.slice(8, 10))) return undefined;
  const [offsetHours, offsetMinutes] = [Number(hours ?? 0), Number(minutes ?? 0)];
  if (offsetHours > 23 || offsetMinutes > 59) return undefined;
  const offset = BigInt(offsetHours * 60 + offsetMinutes) * microsecondsPerMinute;
  const local = BigInt(date.getTime()) * microsecondsPerMs + BigInt(fraction);
  return wallTime(sign === "-" ? local + offset : local - offset);
};

/** Parses an RFC 3339 time with millisecond precision. The input must be valid. */
export const parseTime = (text: string): WallTime => wallTime(BigInt(Date.parse(text)) * microsecondsPerMs);

const digits = (value: number, many: number): string => value.toString().padStart(many, "0");

/**
 * Formats a MicroTime in UTC. It avoids `toISOString`, which loads 1 MB of otherwise unused time zone names.
 *
 * @throws RangeError outside the years 0 to 9999.
 */
export const formatMicroTime = (time: WallTime): string => {
  const second = 1_000_000n;
  const fraction = ((time % second) + second) % second;
  const date = new Date(Number((time - fraction) / microsecondsPerMs));
  const year = date.getUTCFullYear();
  if (!(year >= 0 && year <= 9999))
    throw new RangeError(`cannot format a MicroTime: year ${year} is outside 0 to 9999`);
  const day = [year, date.getUTCMonth() + 1, date.getUTCDate()].map((part, at) => digits(part, at ? 2 : 4));
  const clock = [date.getUTCHours(), date.getUTCMinutes(), date.getUTCSeconds()].map((part) =>
    digits(part, 2),
  );
  return `${day.join("-")}T${clock.join(":")}.${digits(Number(fraction), 6)}Z`;
};
