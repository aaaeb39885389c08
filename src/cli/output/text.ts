/** Text formatting for terminals. */
import { styleText } from "node:util";
import stringWidth from "string-width";
import wrapAnsi from "wrap-ansi";
import type { CliDeps, Out } from "../deps.ts";

/**
 * Replaces control characters, format characters and line breaks, so untrusted text cannot move the cursor or reverse a
 * line.
 */
export const printable = (text: string): string => text.replaceAll(/[\p{C}\p{Zl}\p{Zp}]+/gu, " ").trim();

/** Applies {@link printable} to every string in a value, or `onKey` to a field named `key`. */
export const printableDeep = (value: unknown, onKey: (key: string) => unknown = printable): unknown => {
  if (typeof value === "string") return printable(value);
  if (Array.isArray(value)) return value.map((inner) => printableDeep(inner, onKey));
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, inner]) => [
      printable(name),
      name === "key" && typeof inner === "string" ? onKey(inner) : printableDeep(inner, onKey),
    ]),
  );
};

type Style = Parameters<typeof styleText>[0];

/** Styles text if the output is a terminal and NO_COLOR is not set. */
export type Paint = (style: Style, text: string) => string;

export const paintFor = (out: Out, env: CliDeps["env"]): Paint =>
  out.isTTY === true && !env["NO_COLOR"] && env["TERM"] !== "dumb"
    ? (style, text) => styleText(style, text, { validateStream: false })
    : (_, text) => text;

const gap = 3;

const widest = (texts: readonly string[]): number =>
  texts.reduce((most, text) => Math.max(most, stringWidth(text)), 0);

/**
 * Aligns rows as kubectl does, in time linear in their number. Every line ends in a line break. With `width`, the last
 * column wraps between words, but never becomes narrower than its longest word.
 */
export const columns = (rows: readonly (readonly string[])[], indent = "", width?: number): string => {
  const last = rows.reduce((most, row) => Math.max(most, row.length - 1), 0);
  const widthOf = (column: number, separator: RegExp) =>
    widest(rows.flatMap((row) => row[column]?.split(separator) ?? []));
  const widths = Array.from({ length: last }, (_, column) => widthOf(column, /\n/) + gap);
  const used = widths.reduce((sum, each) => sum + each, indent.length);
  const room = width === undefined ? undefined : Math.max(width - used, widthOf(last, /\s/));
  const pad = (text: string, column: number) =>
    text + " ".repeat(Math.max(0, (widths[column] ?? 0) - stringWidth(text)));
  return rows
    .flatMap((row) => {
      const cells = row.map((text, column) =>
        (column === last && room !== undefined ? wrapAnsi(text, room) : text).split("\n"),
      );
      const height = Math.max(1, ...cells.map((lines) => lines.length));
      return Array.from({ length: height }, (_, line) =>
        cells.map((lines, column) => pad(lines[line] ?? "", column)),
      );
    })
    .map((cells) => `${indent}${cells.join("").trimEnd()}\n`)
    .join("");
};

/** Formats a duration as kubectl does, with at most two units. */
export const formatSeconds = (seconds: number): string => {
  const whole = Math.max(0, Math.floor(seconds));
  const [minutes, hours, days] = [60, 3600, 86_400].map((unit) => Math.floor(whole / unit)) as [
    number,
    number,
    number,
  ];
  if (whole < 120) return `${whole}s`;
  if (minutes < 10) return `${minutes}m${whole % 60 === 0 ? "" : `${whole % 60}s`}`;
  if (hours < 3) return `${minutes}m`;
  if (hours < 8) return `${hours}h${minutes % 60 === 0 ? "" : `${minutes % 60}m`}`;
  if (days < 2) return `${hours}h`;
  if (days < 8) return `${days}d${hours % 24 === 0 ? "" : `${hours % 24}h`}`;
  return `${days}d`;
};
