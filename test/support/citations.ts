/** Finds the pages of the manual that messages, help texts and manifests cite. */
import { globSync, readFileSync } from "node:fs";
import path from "node:path";

const root = path.join(import.meta.dirname, "../..");

/** The sources of all text that users see outside the manual. */
export const readShippedTexts = (): string[] =>
  globSync(
    [
      "src/**/*.{ts,sql}",
      "{charts,crds,deploy,openapi}/**/*.{yaml,json,txt,tpl}",
      "clients/**/*.{py,java}",
      "launcher/*.go",
    ],
    // The generator names the pages that it writes.
    { cwd: root, exclude: ["src/manifests/generate.ts"] },
  ).map((file) => readFileSync(path.join(root, file), "utf8"));

/** Every argument of `fenceline docs` in those texts. */
export const listCitedPages = (): string[] => {
  const cited = readShippedTexts().flatMap(
    (text) => text.match(/(?<=(?:fenceline |")docs )[\w-]+\/[\w./#-]*\w/g) ?? [],
  );
  return [...new Set(cited)].toSorted();
};
