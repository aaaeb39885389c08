import { createHash } from "node:crypto";
import os from "node:os";
import path from "node:path";

/** Directory of the Go module. */
export const moduleDirectory = import.meta.dirname;

export const goEnvironment = { CGO_ENABLED: "0", GOFLAGS: "-buildvcs=false" } as const;

/** Omits debug information. The standard library keeps its default flags so that its cached build is reused. */
export const compileFlags: readonly string[] = ["-trimpath", "-gcflags=all=-dwarf=false", "-gcflags=std="];

/** Where built binaries are kept from run to run. */
export const cacheDirectory = (): string =>
  path.join(process.env["XDG_CACHE_HOME"] || path.join(os.homedir(), ".cache"), "fenceline", "cluster");

/** Parent directory of running clusters. In a sandbox, it is inside the sandbox directory. */
export const labsDirectory = (): string =>
  process.env["FENCELINE_CLUSTER_DIR"] ||
  path.join(os.tmpdir(), `fenceline-cluster-${process.getuid?.() ?? "user"}`);

/** Distinguishes this checkout from others in directories that they share. */
export const checkoutId = createHash("sha256").update(moduleDirectory).digest("hex").slice(0, 8);

/** Where logs of failed tests are put. */
export const failureLogDirectory = (): string =>
  process.env["FENCELINE_TEST_LOGS"] || path.join(os.tmpdir(), "fenceline-test-logs", checkoutId);

/** An expected failure, with a one-line message giving the cause and fix. Any other error is a bug. */
export class ClusterError extends Error {
  override readonly name = "ClusterError";
}

const clusterEnvPattern = /^(KUBECONFIG|KUBERC|KUBECACHEDIR|KUBERNETES_.*)$/;

/** Environment for a child process, without kubectl preferences or variables that could point to a real cluster. */
export const childEnvironment = (more: NodeJS.ProcessEnv = {}): NodeJS.ProcessEnv => ({
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !clusterEnvPattern.test(name))),
  KUBERC: "off",
  ...more,
});

/** Removes cluster-related environment variables from this process so that no child inherits them. */
export const clearClusterEnv = (): void => {
  for (const name of Object.keys(process.env)) if (clusterEnvPattern.test(name)) delete process.env[name];
};
