import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { text } from "node:stream/consumers";
import { expect, it, onTestFinished } from "vitest";

const claim = new URL("../../../src/dev/claim.ts", import.meta.url).href;

/** Locks new directories after its input ends. The process that lags creates fewer of them, and catches up. */
const program = `
import { lockDirectory } from ${JSON.stringify(claim)};
console.log("ready");
await process.stdin.toArray();
for (let index = 0; index < 500; index += 1) lockDirectory(process.argv[1] + "/" + index + "/a/b/c/d");
`;

it("locks a directory that another process creates at the same time", { timeout: 60_000 }, async () => {
  const root = await mkdtemp(path.join(tmpdir(), "fenceline-claim-"));
  onTestFinished(() => rm(root, { recursive: true, force: true }));
  const children = [0, 1].map(() => spawn(process.execPath, ["--input-type=module", "-e", program, root]));
  const results = children.map(async (child) => {
    const [stderr] = await Promise.all([text(child.stderr), once(child, "exit")]);
    return { code: child.exitCode, stderr };
  });
  await Promise.all(children.map((child) => once(child.stdout, "data")));
  for (const child of children) child.stdin.end();
  const success = { code: 0, stderr: "" };
  expect(await Promise.all(results)).toEqual([success, success]);
});
