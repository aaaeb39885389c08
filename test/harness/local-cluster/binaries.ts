/** The programs of the test cluster. Each is installed or compiled on first use, and cached. */
import { link, symlink } from "node:fs/promises";
import path from "node:path";
import { isLongRun } from "../../support/long-run.ts";
import { installFromConda } from "../conda.ts";
import { buildProgram, cached, type ProgressReporter, reportToStderr, withProgress } from "./build.ts";
import { moduleDirectory } from "./config.ts";

/** The default run tests the oldest supported Kubernetes. The long run compiles the version in go.mod. */
const versions = { prebuilt: "1.33.4", compiled: "1.35.4", helm: "4.1.3" } as const;

const servers = ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy"];

const buildCommand = (name: string, say: ProgressReporter, linkerFlags: readonly string[] = []) =>
  buildProgram(name, moduleDirectory, { say, subdirectory: name, linkerFlags });

/** Nodes mount only the returned directory, so it has hard links to the programs. */
const installKubernetes = (etcd: string, say: ProgressReporter): Promise<string> =>
  cached("assets", [etcd, versions.prebuilt], say, async (directory) => {
    const kubectl = await withProgress(`installing Kubernetes ${versions.prebuilt}`, say, () =>
      installFromConda("kubernetes", versions.prebuilt, "kubectl"),
    );
    for (const file of [etcd, kubectl, ...servers.map((name) => path.join(kubectl, "..", name))])
      await link(file, path.join(directory, path.basename(file)));
  });

const compileKubernetes = async (etcd: string, say: ProgressReporter): Promise<string> => {
  const stamps = ["k8s.io/component-base/version", "k8s.io/client-go/pkg/version"].map(
    (name) => `-X ${name}.gitVersion=v${versions.compiled}`,
  );
  const files = [etcd, await buildCommand("kube", say, stamps), await buildCommand("kubectl", say, stamps)];
  return cached("assets", files, say, async (directory) => {
    for (const file of files) await link(file, path.join(directory, path.basename(file)));
    for (const name of servers) await symlink("kube", path.join(directory, name));
  });
};

/** Returns a directory with etcd, kubectl and the Kubernetes servers. KUBEBUILDER_ASSETS overrides it. */
export const findAssets = async (say = reportToStderr): Promise<string> =>
  process.env["KUBEBUILDER_ASSETS"] ||
  (isLongRun ? compileKubernetes : installKubernetes)(await buildCommand("etcd", say), say);

/** Returns the path of CoreDNS. conda-forge's build is from 2021. */
export const buildCoreDns = (say = reportToStderr): Promise<string> => buildCommand("coredns", say);

/** Returns the path of Helm. */
export const installHelm = (): Promise<string> => installFromConda("kubernetes-helm", versions.helm, "helm");
