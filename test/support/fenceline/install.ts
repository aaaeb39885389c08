/**
 * Installs Fenceline on a test cluster: manifests, a local controller process that uses the real service account, and
 * worker credentials.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, mkdtemp, writeFile } from "node:fs/promises";
import path from "node:path";
import { createInterface } from "node:readline";
import { audience, leaderLease, systemAccount, systemNamespace } from "../../../src/api/names.ts";
import { startApi } from "../../harness/local-cluster/api.ts";
import type { Cluster } from "../../harness/local-cluster/cluster.ts";
import { childEnvironment } from "../../harness/local-cluster/config.ts";
import { ExecError } from "../../harness/local-cluster/exec.ts";
import type { Lab } from "../../harness/local-cluster/lab.ts";
import { until } from "../../harness/local-cluster/process.ts";
import { type Certificate, makeCertificate } from "../../harness/fault-proxy/certificate.ts";
import { script } from "../cli/script.ts";

const root = path.join(import.meta.dirname, "../../..");
export const fenceline = script;

/** The NODE_OPTIONS that the chart sets for the controller. */
export const chartNodeOptions = "--max-semi-space-size=4";

/** Applies the CRDs, policies and roles, and waits until they take effect. */
export const install = async (cluster: Cluster): Promise<void> => {
  await cluster.kubectl(["apply", "--server-side", "--force-conflicts", "-f", path.join(root, "crds")]);
  await cluster.kubectl([
    "wait",
    "--for=condition=Established",
    "--timeout=30s",
    "-f",
    path.join(root, "crds"),
  ]);
  for (const directory of ["deploy/rbac", "deploy/policies"])
    await cluster.kubectl(["apply", "--server-side", "--force-conflicts", "-f", path.join(root, directory)]);
  await until("the policies to be in force", 30_000, () => arePoliciesEnforced(cluster));
};

/** Starts a cluster for one test file or benchmark, and installs the manifests. */
export const startInstalled = async (): Promise<Lab> => {
  const lab = await startApi();
  await install(lab);
  return lab;
};

/** Checks whether a forbidden Lease is denied yet, because admission policies take effect asynchronously. */
const arePoliciesEnforced = async (cluster: Cluster): Promise<boolean> => {
  const foreign = {
    apiVersion: "coordination.k8s.io/v1",
    kind: "Lease",
    metadata: {
      name: "fenceline-probe",
      namespace: systemNamespace,
      labels: { "fenceline.dev/resource": "probe" },
    },
  };
  try {
    await cluster.kubectl(["create", "--dry-run=server", "-f", "-"], { input: JSON.stringify(foreign) });
    return false;
  } catch (error) {
    if (error instanceof ExecError && error.stderr.includes("ValidatingAdmissionPolicy")) return true;
    throw error;
  }
};

/** Writes a kubeconfig for a service account and returns its path. `through` can point it at a fault proxy. */
export const accountKubeconfig = async (
  cluster: Cluster,
  account: { namespace: string; sa: string },
  through: { server?: string; caFile?: string } = {},
): Promise<string> => {
  const token = await cluster.token({ ...account, expirationSeconds: 86_400 });
  const text = await cluster.kubectl(["config", "view", "--minify", "--flatten", "--raw", "-o", "json"]);
  const config = JSON.parse(text) as {
    clusters: [{ cluster: Record<string, string> }];
    users: [{ user: Record<string, string> }];
  };
  config.users[0].user = { token };
  if (through.server !== undefined) config.clusters[0].cluster["server"] = through.server;
  if (through.caFile !== undefined) {
    delete config.clusters[0].cluster["certificate-authority-data"];
    config.clusters[0].cluster["certificate-authority"] = through.caFile;
  }
  const file = path.join(
    cluster.access.cache,
    `${account.namespace}-${account.sa}-${crypto.randomUUID()}.kubeconfig`,
  );
  await writeFile(file, JSON.stringify(config), { mode: 0o600 });
  return file;
};

export interface ControllerOptions {
  /** Replica name, also used for its directory. */
  replica?: string;
  /** Overrides the API server address and CA. */
  through?: { server?: string; caFile?: string };
  /** Keeps its certificate in this Secret of the system namespace instead of files. */
  secret?: string;
  /** Defaults to a newly generated certificate. */
  certificate?: Certificate;
  /** Configuration that extends or overrides the test defaults. */
  config?: object;
  /** Path of another build's `bin/fenceline.js`. */
  program?: string | undefined;
}

/** A running controller process. */
export interface Controller {
  replica: string;
  /** `https://127.0.0.1:PORT` of the API. */
  server: string;
  ops: string;
  caFile: string;
  child: ChildProcess;
  /** Log lines so far. */
  log: readonly string[];
  /** Shuts down gracefully and resolves with the exit code. */
  stop(): Promise<number | null>;
  kill(): Promise<void>;
}

/** The controller processes that this test file has started and that have not exited. */
export const runningControllers = new Set<Pick<Controller, "kill">>();

export const coordinatorCertificate = (days = 60): Certificate =>
  makeCertificate({
    commonName: "coordinator",
    names: ["localhost", "127.0.0.1"],
    validTo: new Date(Date.now() + days * 86_400_000),
  });

/** Starts `fenceline controller` as its service account, and resolves once it serves. */
export const startController = async (
  cluster: Cluster,
  options: ControllerOptions = {},
): Promise<Controller> => {
  const replica = options.replica ?? "controller-0";
  const directory = path.join(cluster.access.cache, `${replica}-${crypto.randomUUID()}`);
  await mkdir(directory, { recursive: true });
  const file = (name: string) => path.join(directory, name);
  const certificate = options.certificate ?? coordinatorCertificate();
  await writeFile(file("tls.crt"), certificate.cert);
  await writeFile(file("tls.key"), certificate.key, { mode: 0o600 });
  if (options.secret !== undefined)
    await cluster.apply({
      apiVersion: "v1",
      kind: "Secret",
      type: "kubernetes.io/tls",
      metadata: { name: options.secret, namespace: systemNamespace },
      stringData: { "tls.crt": certificate.cert, "tls.key": certificate.key },
    });
  const kubeconfig = await accountKubeconfig(
    cluster,
    { namespace: systemNamespace, sa: systemAccount },
    options.through,
  );
  const config = {
    replica,
    kubeconfig: { file: kubeconfig },
    listen: { host: "127.0.0.1", port: 0 },
    ops: { host: "127.0.0.1", port: 0 },
    certificate:
      options.secret === undefined
        ? { certFile: file("tls.crt"), keyFile: file("tls.key") }
        : { secret: options.secret },
    ...options.config,
  };
  await writeFile(file("config.yaml"), JSON.stringify(config));
  const child = spawn(
    process.execPath,
    [options.program ?? fenceline, "controller", "--config", file("config.yaml")],
    {
      env: childEnvironment({ NODE_OPTIONS: chartNodeOptions }),
      stdio: ["ignore", "ignore", "pipe"],
    },
  );
  const log: string[] = [];
  createInterface({ input: child.stderr }).on("line", (line) => log.push(line));
  const exited = once(child, "exit");
  const running = {
    async kill() {
      child.kill("SIGKILL");
      await exited;
    },
  };
  runningControllers.add(running);
  child.once("exit", () => runningControllers.delete(running));
  const serving = await until("the controller to serve", 90_000, () => {
    if (child.exitCode !== null) throw new Error(`the controller exited during startup:\n${log.join("\n")}`);
    return log.find((line) => line.includes('"msg":"serving"'));
  });
  const { port, opsPort } = JSON.parse(serving) as { port: number; opsPort: number };
  return {
    replica,
    server: `https://127.0.0.1:${port}`,
    ops: `http://127.0.0.1:${opsPort}`,
    caFile: file("tls.crt"),
    child,
    log,
    async stop() {
      child.kill("SIGTERM");
      await exited;
      return child.exitCode;
    },
    ...running,
  };
};

/** Kills controllers and deletes the leader election Lease, so that replacements need not wait for it to expire. */
export const killAll = async (
  cluster: Cluster,
  controllers: readonly Pick<Controller, "kill">[],
): Promise<void> => {
  await Promise.all(controllers.map((controller) => controller.kill()));
  await cluster.kubectl(["delete", "lease", leaderLease, "-n", systemNamespace, "--ignore-not-found"]);
};

/** Creates a service account that may acquire in its namespace, and returns the path of its bearer token file. */
export const workerToken = async (cluster: Cluster, namespace: string, sa: string): Promise<string> => {
  const token = await cluster.token({ namespace, sa, audience, expirationSeconds: 3600 });
  const rbac = "rbac.authorization.k8s.io";
  const [group, resource] = ["fenceline.dev", "fencedresources"];
  await cluster.create(`/apis/${rbac}/v1/namespaces/${namespace}/roles`, {
    metadata: { name: "fenceline-worker" },
    rules: [{ apiGroups: [group], resources: [resource], verbs: ["get", "acquire"] }],
  });
  await cluster.create(`/apis/${rbac}/v1/namespaces/${namespace}/rolebindings`, {
    metadata: { name: `fenceline-worker-${sa}` },
    roleRef: { apiGroup: rbac, kind: "Role", name: "fenceline-worker" },
    subjects: [{ kind: "ServiceAccount", name: sa, namespace }],
  });
  // The API server loads roles and bindings asynchronously.
  const user = `system:serviceaccount:${namespace}:${sa}`;
  const spec = { user, resourceAttributes: { namespace, group, resource, verb: "acquire" } };
  await until(`${user} to be allowed to acquire`, 30_000, async () => {
    const review = await cluster.post("/apis/authorization.k8s.io/v1/subjectaccessreviews", { spec });
    return (JSON.parse(review) as { status: { allowed: boolean } }).status.allowed;
  });
  // Each call has its own file, because a concurrent call would truncate a shared one while it is being read.
  const file = path.join(await mkdtemp(path.join(cluster.access.cache, `${namespace}-${sa}-`)), "token");
  await writeFile(file, token, { mode: 0o600 });
  return file;
};
