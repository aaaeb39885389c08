import { accessSync, constants, existsSync, mkdirSync, rmdirSync } from "node:fs";
import path from "node:path";
import { checkGo } from "./build.ts";
import { hierarchies } from "./cgroup.ts";
import { serverPrograms } from "../postgres-servers/installed.ts";
import { moduleDirectory } from "./config.ts";
import { exec } from "./exec.ts";
import { chooseCluster } from "./choose-cluster.ts";
import { releasedCommits } from "./released-image.ts";

/** Selects prerequisites for a control plane (`api`), a sandboxed cluster with nodes (`nodes`), or a test level. */
export type Purpose = "api" | "nodes" | "cluster" | "e2e" | "postgres" | "sdk" | "s3" | "model" | "system";

/** A missing prerequisite. */
export interface Missing {
  name: string;
  /** One sentence: why it is needed, or what is wrong. */
  reason: string;
  /** Debian packages that provide it, if any. */
  packages: readonly string[];
  /** Only some tests of the level need it, so the others still run. */
  isPartial?: true;
}

/** Programs, what they are for, and the Debian package of each. */
const programs: Record<Purpose, readonly (readonly [program: string, use: string, debianPackage: string])[]> =
  {
    api: [
      ["openssl", "generates the cluster's certificates", "openssl"],
      ["setpriv", "stops the cluster when its parent exits", "util-linux"],
      ["flock", "lets one process build at a time", "util-linux"],
    ],
    nodes: [
      ["unshare", "creates the sandbox", "util-linux"],
      ["nsenter", "enters the sandbox", "util-linux"],
      ["ip", "configures the sandbox network", "iproute2"],
      ["iptables", "is needed for kube-proxy and network partitions", "iptables"],
      ["sysctl", "lets nodes forward packets", "procps"],
      ["containerd", "runs containers", "containerd"],
      ["ctr", "loads images", "containerd"],
      ["runc", "runs containers", "runc"],
      ["/usr/lib/cni/bridge", "connects pods", "containernetworking-plugins"],
      ["busybox", "runs in test pods", "busybox-static"],
      ["buildah", "builds the image", "buildah"],
    ],
    cluster: [["promtool", "tests the alerts and dashboard", "prometheus"]],
    e2e: [],
    postgres: [
      ["setpriv", "stops the servers when their parent exits", "util-linux"],
      ["cc", "compiles the hook that imitates a managed service", "gcc"],
      ["/usr/bin/patroni", "fails over between two servers", "patroni"],
      ["/usr/lib/python3/dist-packages/etcd/__init__.py", "connects Patroni to etcd", "python3-etcd"],
      ["/usr/lib/postgresql/15/bin/pg_repack", "rebuilds guarded tables", "postgresql-15-repack"],
      ["/usr/share/doc/postgresql-15-partman", "maintains guarded partitions", "postgresql-15-partman"],
      ["/usr/sbin/pgbouncer", "is the pooler between workers and server", "pgbouncer"],
      ["/usr/share/doc/python3-venv", "runs the README's Python example", "python3-venv"],
      ["javac", "compiles the Java package", "openjdk-17-jdk-headless"],
      ["mvn", "builds and tests the Java package", "maven"],
      ["/usr/sbin/nginx", "is a service behind the gateway", "nginx-light"],
      [
        "/usr/lib/python3/dist-packages/psycopg/__init__.py",
        "is the driver for Python workers",
        "python3-psycopg",
      ],
      ["/usr/share/doc/ruby-activerecord", "runs the Rails recipe", "ruby-activerecord"],
      ["/usr/share/doc/ruby-pg", "is the driver for Rails", "ruby-pg"],
    ],
    sdk: [["/usr/bin/pip3", "installs Python SDKs and applications", "python3-pip"]],
    s3: [
      ["setpriv", "stops the servers when their parent exits", "util-linux"],
      ["flock", "lets one process install at a time", "util-linux"],
    ],
    system: [
      ["python3", "opens pseudo-terminals", "python3"],
      ["ps", "lists processes", "procps"],
      ["flock", "locks the build cache", "util-linux"],
    ],
    model: [
      ["spin", "checks the model of the protocol", "spin"],
      ["cc", "is needed to compile the Spin verifier", "gcc"],
      ["/usr/include/stdio.h", "is needed to compile the Spin verifier", "libc6-dev"],
    ],
  };

/** The bundled server lacks the client and backup programs. */
const missingServer = (): Missing[] => {
  try {
    serverPrograms();
    return [];
  } catch {
    return [
      {
        name: "postgresql",
        reason: "PostgreSQL and its client programs run the test databases",
        packages: ["postgresql-15"],
      },
    ];
  }
};

/** Debian packages required to run every test level. */
export const allPackages = (): string[] => [
  ...new Set([
    ...Object.values(programs)
      .flat()
      .map(([, , name]) => name),
    "postgresql-15",
  ]),
];

const isInstalled = (program: string): boolean => {
  const mode = /\.(h|py)$/.test(program) ? constants.R_OK : constants.X_OK;
  const folders = program.startsWith("/") ? [""] : (process.env["PATH"] ?? "").split(":");
  return folders.some((folder) => {
    try {
      accessSync(path.join(folder, program), mode);
      return true;
    } catch {
      return false;
    }
  });
};

const missingPrograms = (purpose: Purpose): Missing[] =>
  programs[purpose]
    .filter(([program]) => !isInstalled(program))
    .map(([name, use, debianPackage]) => ({ name, reason: `${name} ${use}`, packages: [debianPackage] }));

const fact = (name: string, reason: string): Missing => ({ name, reason, packages: [] });

const missingMicromamba = (): Missing[] =>
  isInstalled("micromamba")
    ? []
    : [
        fact(
          "micromamba",
          "micromamba installs servers from conda-forge: put it on the PATH (https://mamba.readthedocs.io)",
        ),
      ];

const missingBuilder = async (): Promise<Missing[]> => {
  try {
    await checkGo();
    return [];
  } catch (error) {
    return [fact("go", error instanceof Error ? error.message : String(error))];
  }
};

/** Tries to create namespaces and cgroups, because even root may lack the privileges. */
const missingPrivileges = async (): Promise<Missing[]> => {
  if (process.getuid?.() !== 0)
    return [fact("root", "pods need root to create networks, mounts and cgroups")];
  const found: Missing[] = [];
  const isolate = [
    "--net",
    "--mount",
    "--pid",
    "--ipc",
    "--uts",
    "--cgroup",
    "--fork",
    "--mount-proc",
    "true",
  ];
  if (isInstalled("unshare"))
    await exec("unshare", isolate).catch((error: Error) =>
      found.push(fact("namespaces", `cannot create namespaces, even as root: ${error.message}`)),
    );
  if (hierarchies().length === 0) found.push(fact("cgroups", "no cgroups are mounted on /sys/fs/cgroup"));
  for (const point of hierarchies()) {
    const probe = path.join(point, `fenceline-probe-${crypto.randomUUID()}`);
    try {
      mkdirSync(probe);
      rmdirSync(probe);
    } catch {
      found.push(fact("cgroups", `cannot create a cgroup in ${point}`));
    }
  }
  return found;
};

const missingHistory = (): Promise<Missing[]> =>
  exec("git", ["rev-list", "--no-walk", ...releasedCommits, "--"], { cwd: moduleDirectory }).then(
    () => [],
    () => [
      fact(
        "git history",
        "the upgrade tests read released commits: use a git clone, and run git fetch --unshallow",
      ),
    ],
  );

const partial = (...found: Missing[][]): Missing[] =>
  found.flat().map((item) => ({ ...item, isPartial: true }));

const missingInstallers = async () => [...(await missingBuilder()), ...missingMicromamba()];

const finders: Record<Purpose, () => Missing[] | Promise<Missing[]>> = {
  api: async () => [
    ...missingPrograms("api"),
    ...(chooseCluster(process.env).kind === "build" ? await missingInstallers() : []),
  ],
  nodes: async () => [
    ...missingPrograms("api"),
    ...(await missingInstallers()),
    ...missingPrograms("nodes"),
    ...(await missingPrivileges()),
  ],
  system: async () => partial(missingPrograms("system"), await missingHistory()),
  model: () => missingPrograms("model"),
  postgres: async () => [
    ...missingServer(),
    ...partial(
      missingPrograms("postgres"),
      missingPrograms("sdk"),
      await missingInstallers(),
      await missingHistory(),
    ),
  ],
  sdk: () => missingPrograms("sdk"),
  s3: async () => [...missingPrograms("s3"), ...missingMicromamba(), ...partial(await missingHistory())],
  cluster: async () => [
    ...(await finders.api()),
    ...partial(
      missingPrograms("cluster"),
      missingPrograms("sdk"),
      missingServer(),
      await missingInstallers(),
      await missingHistory(),
    ),
  ],
  e2e: async () => [
    ...(await finders.nodes()),
    ...missingServer(),
    ...partial(missingPrograms("sdk"), await missingHistory()),
  ],
};

/**
 * Lists the prerequisites that this machine lacks for `purpose`.
 * @throws ClusterError if an external test cluster is configured incorrectly.
 */
export const missing = async (purpose: Purpose): Promise<Missing[]> => {
  if (process.platform !== "linux" || !existsSync("/proc/self/stat"))
    return [fact("linux", "Linux with /proc is required")];
  const found = await finders[purpose]();
  return found.filter((item) => item === found.find(({ name }) => name === item.name));
};

/** Formats missing prerequisites and the command that installs them. */
export const describeMissing = (found: readonly Missing[], separator = "; "): string => {
  const packages = [...new Set(found.flatMap((item) => item.packages))];
  const install = packages.length > 0 ? [`on Debian 12, run apt-get install ${packages.join(" ")}`] : [];
  return [...found.map((item) => item.reason), ...install].join(separator);
};
