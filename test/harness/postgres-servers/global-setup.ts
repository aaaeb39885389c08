import type { TestProject } from "vitest/node";
import { type Lab, makeLab } from "./lab.ts";
import { serverPrograms } from "./installed.ts";

declare module "vitest" {
  interface ProvidedContext {
    postgres: Lab;
  }
}

/** Creates the directory and data template shared by all `postgres` test files. */
export const setup = async (project: TestProject): Promise<() => Promise<void>> => {
  const lab = await makeLab(serverPrograms());
  const { folder, programs, template } = lab;
  project.provide("postgres", { folder, programs, template });
  return async () => {
    await lab[Symbol.asyncDispose]();
  };
};
