/** Paths of the applications that the test runner installs from package.json, requirements.txt and go.mod. */
import path from "node:path";

export const applicationFile = (file: string): string => path.join(import.meta.dirname, file);

/** The executable of an npm package, or a compiled Go program. */
export const applicationBinary = (name: string): string => applicationFile(`node_modules/.bin/${name}`);

export const python = "/usr/bin/python3";
export const pythonEnvironment = {
  PYTHONPATH: applicationFile("node_modules/.python"),
  PYTHONPYCACHEPREFIX: applicationFile("node_modules/.pycache"),
};
