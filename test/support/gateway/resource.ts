/** `fenceline dev` in this process, with the resource shop/orders behind its gateway. */
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { stringify } from "yaml";
import { startDev } from "../../../src/dev/testing.ts";

/** `gateway` is the resource's `spec.boundary.gateway`, and `profiles` the content of a `--profiles` file. */
export const startResourceGateway = async (gateway: object, profiles?: string, spec: object = {}) => {
  const directory = await mkdtemp(join(tmpdir(), "fenceline-gateway-"));
  const write = async (name: string, text: string) => {
    await writeFile(join(directory, name), text);
    return join(directory, name);
  };
  const resource = {
    apiVersion: "fenceline.dev/v1alpha1",
    kind: "FencedResource",
    metadata: { name: "orders", namespace: "shop" },
    spec: { ...spec, boundary: { type: "Gateway", gateway } },
  };
  const dev = await startDev({
    files: [await write("orders.yaml", stringify(resource))],
    ...(profiles !== undefined && { profilesFile: await write("profiles.yaml", profiles) }),
  });
  const { server, caFile, tokenFile, env } = dev;
  return {
    directory,
    env,
    found: { server, caFile, tokenFile },
    /** Ends the lease without telling its holder. */
    async expireHolder() {
      await dev.pause("shop/orders");
      await dev.expire("shop/orders");
    },
    async [Symbol.asyncDispose]() {
      await dev.close();
      await rm(directory, { recursive: true });
    },
  };
};
