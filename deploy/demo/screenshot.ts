/**
 * `npm run demo:screenshot`: runs the demo and renders its output as the manual's picture. Requires `rsvg-convert` and
 * the font DejaVu Sans Mono (Debian: librsvg2-bin, fonts-dejavu-core).
 */
import { execFileSync } from "node:child_process";
import path from "node:path";

const picture = path.join(import.meta.dirname, "../../docs/images/handover.png");
const [margin, lineHeight, characterWidth] = [24, 20, 8.43];

/** The SVG attributes for each ANSI style that the demo uses. Other codes end a style. */
const styles: Readonly<Record<string, string>> = {
  1: 'font-weight="bold"',
  2: 'fill="#8b949e"',
  31: 'fill="#ff7b72"',
  35: 'fill="#d2a8ff"',
  36: 'fill="#79c0ff"',
};

const renderLine = (line: string, index: number): string => {
  const spans = line
    .replaceAll("&", "&amp;")
    .replaceAll("<", "&lt;")
    .replaceAll(/\p{Cc}\[(\d+)m/gu, (_, code: string) =>
      code in styles ? `<tspan ${styles[code]}>` : "</tspan>",
    );
  return `<text x="${margin}" y="${margin + (index + 0.7) * lineHeight}" xml:space="preserve">${spans}</text>`;
};

const { NO_COLOR: _, ...env } = process.env;
const output = execFileSync(process.execPath, [path.join(import.meta.dirname, "demo.ts")], {
  env: { ...env, FORCE_COLOR: "1" },
  encoding: "utf8",
}).split("\n");
const lines = output.slice(1, -1);
if (!lines.some((line) => / Fenced +True /.test(line)))
  throw new Error(`the demo did not report Fenced:\n${output.join("\n")}`);

const columns = Math.max(...lines.map((line) => line.replaceAll(/\p{Cc}\[\d+m/gu, "").length));
const width = Math.ceil(2 * margin + columns * characterWidth);
const svg = `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${2 * margin + lines.length * lineHeight}"
  font-family="DejaVu Sans Mono" font-size="14" fill="#e6edf3">${lines.map(renderLine).join("\n")}</svg>`;
execFileSync("rsvg-convert", ["--background-color=#0d1117", `--output=${picture}`], { input: svg });
console.log(`wrote ${picture}`);
