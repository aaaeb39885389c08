import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, expect, test } from "vitest";
import { findBrokenLinks } from "../../../site/links.ts";

const site = mkdtempSync(path.join(tmpdir(), "fenceline-site-"));
mkdirSync(path.join(site, "guides"));
writeFileSync(path.join(site, "guides/index.html"), '<h2 id="hooks">Hooks</h2> &lt;a id="text">');
afterAll(() => rmSync(site, { recursive: true }));

const check = (link: string): string[] => {
  writeFileSync(path.join(site, "index.html"), `<a id="top" href="${link}">link</a>`);
  return findBrokenLinks(site, "/manual/");
};

test.each(["/manual/guides/", "./guides/index.html#hooks", "#top", "https://example.com/missing"])(
  "accepts the link %s",
  (link) => expect(check(link)).toEqual([]),
);

test.each(["/guides/", "/manual/missing.html", "guides/#missing", "guides/#text", "#hooks"])(
  "reports the link %s",
  (link) => expect(check(link)).toEqual([`/manual/index.html: ${link}`]),
);
