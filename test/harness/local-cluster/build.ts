import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { mkdtemp, readFile, readdir, rename, rm, stat, utimes } from "node:fs/promises";
import path from "node:path";
import {
  ClusterError,
  cacheDirectory,
  childEnvironment,
  compileFlags,
  goEnvironment,
  moduleDirectory,
} from "./config.ts";
import { exec } from "./exec.ts";
import { withLock } from "./lock.ts";

/** Reports progress, one line per step. */
export type ProgressReporter = (line: string) => void;

export const reportToStderr: ProgressReporter = (line) => void process.stderr.write(`${line}\n`);

/** Without the test run's GOGC, which would multiply the linker's memory. */
const goEnv = () => childEnvironment({ ...goEnvironment, GOGC: undefined });

const number = (version: string) => version.split(".").map((part) => Number.parseInt(part, 10));

/** Returns Go's version and platform. Throws with installation advice if Go is missing or too old. */
export const checkGo = async (): Promise<{ version: string; platform: string }> => {
  const wanted = /^go (\S+)$/m.exec(await readFile(path.join(moduleDirectory, "go.mod"), "utf8"))?.[1] ?? "";
  const install = `install Go ${wanted} or newer from https://go.dev/dl`;
  const response = await exec("go", ["env", "GOVERSION", "GOOS", "GOARCH"], {
    cwd: moduleDirectory,
    env: goEnv(),
  }).catch((error: Error) => {
    const why = "code" in error && error.code === "ENOENT" ? "there is no go in PATH" : error.message;
    throw new ClusterError(`Go compiles etcd, the launcher and test programs: ${why}; ${install}`);
  });
  const [version = "", os = "", arch = ""] = response.trim().split("\n");
  const [major = 0, minor = 0] = number(version.replace("go", ""));
  const [wantedMajor = 0, wantedMinor = 0] = number(wanted);
  if (major < wantedMajor || (major === wantedMajor && minor < wantedMinor))
    throw new ClusterError(
      `Go compiles etcd, the launcher and test programs: ${version} is too old; ${install}`,
    );
  return { version, platform: `${os}/${arch}` };
};

/** Reports progress periodically during a long step. */
export const withProgress = async <T>(
  what: string,
  say: ProgressReporter,
  work: () => Promise<T>,
): Promise<T> => {
  const begin = performance.now();
  const elapsed = () => {
    const seconds = Math.round((performance.now() - begin) / 1000);
    return `${Math.floor(seconds / 60)}m${String(seconds % 60).padStart(2, "0")}s`;
  };
  say(`${what} …`);
  const timer = setInterval(() => say(`${what} … ${elapsed()}`), 10_000);
  try {
    const result = await work();
    say(`${what}: done in ${elapsed()}`);
    return result;
  } finally {
    clearInterval(timer);
  }
};

const maxCachedBuilds = 5;
/** Longer than a test run, which may still read a build that it looked up at its start. */
const inUseMs = 3 * 3_600_000;

/** Evicts the least recently used builds, except those that another checkout may be building or using. */
const pruneCache = async (name: string): Promise<void> => {
  const folders = (await readdir(cacheDirectory()))
    .filter((entry) => entry.startsWith(`${name}-`) && !entry.endsWith(".lock"))
    .map((entry) => path.join(cacheDirectory(), entry));
  const used = await Promise.all(
    folders.map(async (folder) => ({
      folder,
      at: (await stat(folder).catch(() => undefined))?.mtimeMs ?? 0,
    })),
  );
  for (const { folder, at } of used.toSorted((one, other) => other.at - one.at).slice(maxCachedBuilds))
    if (Date.now() - at > inUseMs) await rm(folder, { recursive: true, force: true });
};

/**
 * Returns a cache directory that `make` fills once per hash of `parts`. It is built under a lock and renamed into
 * place, so it is never seen incomplete.
 */
export const cached = async (
  name: string,
  parts: readonly string[],
  say: ProgressReporter,
  make: (folder: string) => Promise<void>,
): Promise<string> => {
  const hash = createHash("sha256").update(JSON.stringify(parts)).digest("hex").slice(0, 16);
  const folder = path.join(cacheDirectory(), `${name}-${hash}`);
  const use = async () => {
    await utimes(folder, new Date(), new Date());
    return folder;
  };
  if (existsSync(folder)) return use();
  const wait = () => say(`waiting for another process that builds ${name}`);
  return withLock(
    `${folder}.lock`,
    async () => {
      if (existsSync(folder)) return use();
      for (const stale of await readdir(cacheDirectory()))
        if (stale.startsWith(`${name}-${hash}.part-`))
          await rm(path.join(cacheDirectory(), stale), { recursive: true });
      const stagingDirectory = await mkdtemp(`${folder}.part-`);
      await make(stagingDirectory);
      await rename(stagingDirectory, folder);
      await use();
      await pruneCache(name);
      return folder;
    },
    wait,
  );
};

/** Names and contents of a Go module's source files. go.sum covers its dependencies. */
const sources = async (folder: string): Promise<string[]> => {
  const files = (await readdir(folder)).filter((file) => /\.go$|^go\.(mod|sum)$/.test(file)).toSorted();
  const texts = await Promise.all(files.map((file) => readFile(path.join(folder, file), "utf8")));
  return [...files, ...texts];
};

interface BuildOptions {
  say?: ProgressReporter;
  /** The main package's directory in the module. Default: the module's root. */
  subdirectory?: string;
  linkerFlags?: readonly string[];
}

/** Builds and caches a program of the Go module in `directory`. Returns the binary's path. */
export const buildProgram = async (
  name: string,
  directory: string,
  { say = reportToStderr, subdirectory = ".", linkerFlags = [] }: BuildOptions = {},
): Promise<string> => {
  const go = await checkGo();
  const cwd = path.join(directory, subdirectory);
  const flags = [...compileFlags, "-ldflags", ["-s", "-w", ...linkerFlags].join(" ")];
  const parts = [...(await sources(directory)), ...(await sources(cwd)), go.version, go.platform, ...flags];
  const made = await cached(name, parts, say, async (stagingDirectory) => {
    await withProgress(`building ${name}`, say, () =>
      exec("go", ["build", ...flags, "-o", path.join(stagingDirectory, name), "."], { cwd, env: goEnv() }),
    );
  });
  return path.join(made, name);
};
