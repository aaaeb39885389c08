/** The way to the coordinator where nobody names one. That it leads there is shown with real pods, in test/e2e. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, expect, it } from "vitest";
import { cli } from "./in-process.ts";
import { memoryInstallation } from "./installation.ts";

const installation = memoryInstallation();
const tokenFile = path.join(mkdtempSync(path.join(tmpdir(), "fenceline-forward-")), "token");
writeFileSync(tokenFile, "operator\n");
afterAll(() => rmSync(path.dirname(tokenFile), { recursive: true }));
const words = [
  "release",
  "shop/orders",
  "--force",
  "--reason",
  "the node is gone",
  "--token-file",
  tokenFile,
];
const release = () => cli([...words, ...installation.flags()]);

it("without a replica that is ready it says so, and what else there is", async () => {
  await installation.remove("EndpointSlice", "fenceline-1", "fenceline-system");
  expect(await release()).toEqual({
    code: 6,
    stdout: "",
    stderr:
      "fenceline: no pod of the Service fenceline in fenceline-system is ready: see fenceline doctor, or name an address by --server\n",
  });
});

it("without the right to look it names the right, and the address to give instead", async () => {
  installation.api.fault({ when: ({ request }) => request.path.includes("/endpointslices") }, async () => ({
    status: 403,
    headers: {},
    body: JSON.stringify({ kind: "Status", reason: "Forbidden", message: "you may not list endpointslices" }),
  }));
  const said = await release();
  expect(said.code).toBe(1);
  expect(said.stderr).toMatch(
    /may not list endpointslices; .* in a pod https:\/\/fenceline\.fenceline-system\.svc:8443\n$/,
  );
});

it("where the API server lets nobody through, it hands on why", async () => {
  const said = await release();
  expect(said).toMatchObject({ code: 6, stdout: "" });
  expect(said.stderr).toMatch(
    /^fenceline: shop\/orders: the coordinator did not answer: .*pods\/fenceline-a\/portforward: 404: .*\n$/,
  );
});
