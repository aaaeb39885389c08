/** The file `SHA256SUMS`, which lists the other files of a release. */
import { hash } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import path from "node:path";

export const checksumsFile = "SHA256SUMS";

export const sha256 = (content: Buffer | string): string => hash("sha256", content);

export const formatChecksums = (files: Record<string, Buffer | string>): string =>
  Object.entries(files)
    .map(([name, content]) => `${sha256(content)}  ${name}\n`)
    .join("");

/** Returns the names of the files in `directory` that are missing, unlisted or differ from their checksums. */
export const listDamagedFiles = (directory: string): string[] => {
  const list = path.join(directory, checksumsFile);
  if (!existsSync(list)) return [checksumsFile];
  const lines = readFileSync(list, "utf8").matchAll(/^(\S+) {2}(.+)$/gm);
  const expected = new Map([...lines].map(([, checksum, name = ""]) => [name, checksum]));
  return [...new Set([...expected.keys(), ...readdirSync(directory)])].filter((name) => {
    const file = path.join(directory, name);
    return name !== checksumsFile && !(existsSync(file) && sha256(readFileSync(file)) === expected.get(name));
  });
};
