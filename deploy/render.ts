/**
 * `npm run render`: writes `deploy/install.yaml`, the chart with its defaults for installation without Helm. Uses
 * `helm` from the PATH.
 */
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import path from "node:path";

const root = path.join(import.meta.dirname, "..");

const notice = `# Generated from the chart's defaults by \`npm run render\`. Do not edit.
# The default image is never pulled. To use your own, see fenceline docs getting-started/installation#the-default-image.
`;

const namespace = `apiVersion: v1
kind: Namespace
metadata:
  name: fenceline-system
  labels:
    app.kubernetes.io/name: fenceline
    fenceline.dev/keep: "true"
    pod-security.kubernetes.io/enforce: restricted
`;

export const chart = path.join(root, "charts/fenceline");

/** Runs `helm template` with extra arguments. Throws with Helm's error output on failure. */
export const template = (helm: string, args: readonly string[] = [], from = chart): string =>
  execFileSync(helm, ["template", "fenceline", from, "-n", "fenceline-system", ...args], {
    encoding: "utf8",
    stdio: "pipe",
  });

/** The namespace and the objects of a chart with its default values, for kubectl. */
export const renderManifest = (helm: string, from = chart): string =>
  `${namespace}${template(helm, [], from).replaceAll("app.kubernetes.io/managed-by: Helm", "app.kubernetes.io/managed-by: kubectl")}`;

/** The text of `deploy/install.yaml`. */
export const installManifest = (helm: string): string => `${notice}${renderManifest(helm)}`;

if (import.meta.main) writeFileSync(path.join(root, "deploy/install.yaml"), installManifest("helm"));
