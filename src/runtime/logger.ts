import { destination, pino } from "pino";
import { clean, cleanText, type LogFields } from "./redact.ts";

/** Messages are constant. Put variable data in fields. */
export interface Logger {
  debug(fields: LogFields, message: string): void;
  info(fields: LogFields, message: string): void;
  warn(fields: LogFields, message: string): void;
  error(fields: LogFields, message: string): void;
}

export type LogLevel = "debug" | "info" | "warn" | "error" | "silent";

/** A logger for tests and for commands that have nothing to report. */
export const silentLogger: Logger = { debug() {}, info() {}, warn() {}, error() {} };

export interface LoggerOptions {
  level: LogLevel;
  /** Default: stderr, written synchronously so that no line is lost on exit. */
  sink?: { write(line: string): void };
}

/** Writes one JSON line per call, with a UTC timestamp. Redacts secrets, so callers do not have to. */
export const makeLogger = ({ level, sink }: LoggerOptions): Logger => {
  const out = pino(
    {
      level,
      base: null,
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
    },
    sink ?? destination({ dest: 2, sync: true }),
  );
  const at = (name: "debug" | "info" | "warn" | "error") => (fields: LogFields, message: string) => {
    if (out.isLevelEnabled(name)) out[name](clean(fields), cleanText(message));
  };
  return { debug: at("debug"), info: at("info"), warn: at("warn"), error: at("error") };
};
