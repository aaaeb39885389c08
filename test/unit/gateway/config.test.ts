import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { readGatewayConfig } from "../../../src/server/config.ts";
import { cli } from "../../support/cli/in-process.ts";

let folder: string;
beforeAll(async () => {
  folder = await mkdtemp(path.join(tmpdir(), "fenceline-gateway-"));
});
afterAll(() => rm(folder, { recursive: true }));

const read = async (text: string) => {
  const file = path.join(folder, "gateway.yaml");
  await writeFile(file, text);
  return readGatewayConfig(file);
};

const least = "certificate: { certFile: a, keyFile: b }\ndatabase: { urlFile: c }\n";

const readPage = (page: string) => readFile(path.join(import.meta.dirname, "../../../docs", page), "utf8");

test("accepts the documented configuration", async () => {
  const [, example = ""] = /```yaml\n(listen:[^]*?)```/.exec(await readPage("reference/gateway.md")) ?? [];
  expect(await read(example)).toMatchObject({ allowedUpstreams: ["https://api.stripe.com"] });
});

test("allows no upstream by default", async () => {
  expect(await read(least)).toMatchObject({ allowedUpstreams: [], profiles: {}, answerSeconds: 80 });
});

test.each([
  ["certificate: {}", "certificate.certFile"],
  [`${least}allowedUpstream: []`, "unknown field allowedUpstream: correct its name, or remove it"],
  [`${least}allowedUpstreams: [api.stripe.com]`, "allowedUpstreams[0]: give http(s)://host"],
  [`${least}profiles: { bank: { honoured: 5 } }`, "unknown field profiles.bank.honoured"],
  [
    `${least}profiles: { bank: { probe: { path: /payments } } }`,
    "give a path below the upstream with {key} or {id}",
  ],
  ["a: [", "configuration"],
])("rejects %j with a one-line error", async (text, words) => {
  const rejected = await read(text).catch((error: Error) => error.message);
  expect(rejected).toContain(words);
  expect(rejected).not.toContain("\n");
});

test("the CLI starts the gateway and requires --config", async () => {
  const started: unknown[] = [];
  const gateway = async (options: unknown) => void started.push(options);
  expect(await cli(["gateway", "--config", "f"], { gateway })).toMatchObject({ code: 0 });
  expect(started).toEqual([{ config: "f" }]);
  expect(await cli(["gateway"])).toMatchObject({ code: 2, stderr: expect.stringContaining("--config") });
});

test.each(["reference/gateway.md", "reference/gateway-profiles.md"])(
  "the profiles in %s are valid",
  async (page) => {
    const examples = (await readPage(page)).match(/(?<=```yaml\n(?:#.*\n)?)profiles:[^`]*/g) ?? [];
    expect(examples).not.toEqual([]);
    for (const example of examples)
      expect(Object.keys((await read(least + example)).profiles)).toHaveLength(1);
  },
);
