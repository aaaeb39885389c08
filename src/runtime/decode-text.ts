const byteOrderMarks: Record<string, string> = { fffe: "utf-16le", feff: "utf-16be" };

/** Decodes a text file: UTF-8, or UTF-16 with a byte order mark, as Windows saves it. */
export const decodeText = (bytes: Buffer): string =>
  new TextDecoder(byteOrderMarks[bytes.toString("hex", 0, 2)] ?? "utf-8").decode(bytes);
