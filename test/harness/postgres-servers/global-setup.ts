import type { TestProject } from "vitest/node";
import { serverPrograms } from "./installed.ts";
import { type Lab, makeLab } from "./lab.ts";
import { bundledPrograms } from "./majors.ts";

declare module "vitest" {
  interface ProvidedContext {
    postgres: Lab;
  }
}

/** Creates the directory and data template that the files of a level share. */
export const setup = async (project: TestProject): Promise<() => Promise<void>> => {
  const lab = await makeLab(project.name === "guard" ? bundledPrograms() : serverPrograms());
  const { folder, programs, template } = lab;
  project.provide("postgres", { folder, programs, template });
  return async () => {
    await lab[Symbol.asyncDispose]();
  };
};
