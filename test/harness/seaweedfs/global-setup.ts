/** Starts both SeaweedFS versions once for the level. Tests use separate prefixes. */
import type { TestProject } from "vitest/node";
import { seaweedVersions } from "./install.ts";
import { installRclone } from "./rclone.ts";
import { startSeaweed } from "./server.ts";

declare module "vitest" {
  interface ProvidedContext {
    seaweed: Record<keyof typeof seaweedVersions, string>;
  }
}

export const setup = async (project: TestProject) => {
  const [sound, racy] = await Promise.all([
    startSeaweed(),
    startSeaweed(seaweedVersions.racy),
    installRclone(),
  ]);
  project.provide("seaweed", { sound: sound.endpoint, racy: racy.endpoint });
  return async () => {
    await Promise.all([sound[Symbol.asyncDispose](), racy[Symbol.asyncDispose]()]);
  };
};
