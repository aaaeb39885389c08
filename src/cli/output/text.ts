/** Text for terminals. */
import { stripVTControlCharacters, styleText } from "node:util";
import Table from "cli-table3";
import type { CliDeps, Out } from "../deps.ts";

/** Without controls, formats and line breaks: what others wrote cannot move a cursor nor turn a line around. */
export const printable = (text: string): string => text.replaceAll(/[\p{C}\p{Zl}\p{Zp}]+/gu, " ").trim();

/** {@link printable} for every text in a value. */
export const printableDeep = (value: unknown): unknown => {
  if (typeof value === "string") return printable(value);
  if (Array.isArray(value)) return value.map(printableDeep);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, inner]) => [printable(name), printableDeep(inner)]),
  );
};

type Style = Parameters<typeof styleText>[0];

/** Colours where a person looks on and did not ask for none (NO_COLOR). */
export type Paint = (style: Style, text: string) => string;

export const paintFor = (out: Out, env: CliDeps["env"]): Paint =>
  out.isTTY === true && !env["NO_COLOR"] && env["TERM"] !== "dumb"
    ? (style, text) => styleText(style, text, { validateStream: false })
    : (_, text) => text;

const noLines = {
  top: "",
  "top-mid": "",
  "top-left": "",
  "top-right": "",
  bottom: "",
  "bottom-mid": "",
  "bottom-left": "",
  "bottom-right": "",
  left: "",
  "left-mid": "",
  mid: "",
  "mid-mid": "",
  right: "",
  "right-mid": "",
  middle: "   ",
};

/** Cells that the widest text takes at most: what is not Latin may take two for each character. */
const widest = (texts: readonly string[]): number =>
  Math.max(0, ...texts.map((text) => text.replaceAll(/[^\u0020-\u00ff]/g, "  ").length));

/**
 * Columns as kubectl prints them; every line ends in a line break. Within `width` the texts of the last column are
 * wrapped between words, as far as its longest word allows.
 */
export const columns = (rows: readonly (readonly string[])[], indent = "", width?: number): string => {
  const plain = rows.map((row) => row.map((text) => stripVTControlCharacters(text)));
  const last = (rows[0]?.length ?? 1) - 1;
  const before = Array.from({ length: last }, (_, at) => widest(plain.map((row) => row[at] ?? "")));
  const words = plain.flatMap((row) => (row[last] ?? "").split(" "));
  const room = (width ?? 0) - indent.length - before.reduce((sum, each) => sum + each + 3, 0);
  const table = new Table({
    ...(width === undefined
      ? {}
      : { wordWrap: true, colWidths: [...before.map(() => null), Math.max(room, widest(words))] }),
    chars: noLines,
    style: { "padding-left": 0, "padding-right": 0, head: [], border: [], compact: true },
  });
  table.push(...rows.map((row) => [...row]));
  return table
    .toString()
    .split("\n")
    .map((line) => `${indent}${line.trimEnd()}\n`)
    .join("");
};

/** A span of seconds as kubectl writes it: the two largest units at most. */
export const span = (seconds: number): string => {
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
