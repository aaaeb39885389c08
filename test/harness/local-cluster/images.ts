import { createHash } from "node:crypto";
import { globSync } from "node:fs";
import { copyFile, cp, mkdir, mkdtemp, readFile, rm, symlink, writeFile } from "node:fs/promises";
import path from "node:path";
import { exec } from "./exec.ts";

/**
 * Images preloaded on every node, so no registry is needed. `busybox:1`, used by the examples, is an alias. `httpd -f
 * -p 8080 -h /www` serves `hello`. Resolve names only with `nslookup`: static busybox applets that use glibc's
 * resolver, such as `wget`, crash.
 */
export const images = { busybox: "localhost/busybox:1", pause: "localhost/pause:1" } as const;

const reproducible = ["--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mtime=@0"];

/** OCI architecture name. */
const architecture = process.arch === "x64" ? "amd64" : process.arch;

interface Image {
  names: string[];
  config: object;
}

/** Writes single-layer images as a Docker archive. The layer has the host's static busybox plus files from `fill`. */
const writeArchive = async (
  target: string,
  fill: (root: string) => Promise<void>,
  made: readonly Image[],
): Promise<void> => {
  const folder = await mkdtemp(`${target}.part-`);
  const root = path.join(folder, "root");
  const bin = path.join(root, "bin");
  await mkdir(bin, { recursive: true });
  await mkdir(path.join(root, "tmp"), { mode: 0o1777 });
  const busybox = (await exec("sh", ["-c", "command -v busybox"])).trim();
  await copyFile(busybox, path.join(bin, "busybox"));
  const applets = (await exec(busybox, ["--list"])).trim().split("\n");
  await Promise.all(
    applets.filter((name) => name !== "busybox").map((name) => symlink("busybox", path.join(bin, name))),
  );
  await fill(root);
  const layer = path.join(folder, "layer.tar");
  await exec("tar", [...reproducible, "-cf", layer, "-C", root, "."]);
  const digest = createHash("sha256")
    .update(await readFile(layer))
    .digest("hex");
  const describe = async ({ names, config }: Image) => {
    const file = `${names.join().replaceAll(/\W/g, "-")}.json`;
    const rootfs = { type: "layers", diff_ids: [`sha256:${digest}`] };
    await writeFile(path.join(folder, file), JSON.stringify({ architecture, os: "linux", config, rootfs }));
    return { Config: file, RepoTags: names, Layers: ["layer.tar"] };
  };
  const manifest = await Promise.all(made.map(describe));
  await writeFile(path.join(folder, "manifest.json"), JSON.stringify(manifest));
  const configs = manifest.map(({ Config }) => Config);
  await exec("tar", [...reproducible, "-cf", target, "-C", folder, "manifest.json", ...configs, "layer.tar"]);
  await rm(folder, { recursive: true });
};

const Env = ["PATH=/bin"];

/** Writes the {@link images}. */
export const writeImages = (target: string): Promise<void> =>
  writeArchive(
    target,
    async (root) => {
      await mkdir(path.join(root, "www"));
      await writeFile(path.join(root, "www/index.html"), "hello\n");
    },
    [
      { names: [images.busybox, "docker.io/library/busybox:1"], config: { Env, Cmd: ["sh"] } },
      { names: [images.pause], config: { Env, Entrypoint: ["/bin/sleep", "2147483647"] } },
    ],
  );

/** Writes an image whose only file is the static executable `program`, in the root directory. */
export const writeScratchImage = (target: string, name: string, program: string): Promise<void> => {
  const fill = async (root: string) => {
    await rm(path.join(root, "bin"), { recursive: true });
    await copyFile(program, path.join(root, path.basename(program)));
  };
  return writeArchive(target, fill, [{ names: [name], config: {} }]);
};

const copyInto = (root: string, file: string) =>
  cp(file, path.join(root, file), { recursive: true, dereference: true });

/** Copies the shared libraries that `programs` link against to the same paths under `root`. */
export const copyLibraries = async (root: string, programs: readonly string[]): Promise<void> => {
  const libraries = (await exec("ldd", programs)).match(/\/\S+(?= \(0x)/g);
  for (const library of new Set(libraries)) await copyInto(root, library);
};

const isNeededByPython = (file: string) => !/\/(__pycache__|config-3[^/]*)$/.test(file);

/** Writes a stand-in for a Python image, from the system's Python. Each of `sources` is copied into `/app`. */
export const writePythonImage = async (
  target: string,
  name: string,
  sources: readonly string[],
): Promise<void> => {
  const python = "/usr/bin/python3";
  const library = (await exec(python, ["-c", "import os; print(os.path.dirname(os.__file__))"])).trim();
  const fill = async (root: string) => {
    for (const file of [python, "/usr/share/zoneinfo/UTC"]) await copyInto(root, file);
    await cp(library, path.join(root, library), { recursive: true, filter: isNeededByPython });
    await mkdir(path.join(root, "app"));
    await exec("cp", ["--recursive", ...sources, path.join(root, "app")]);
    const extensions = globSync([`${library}/lib-dynload/*.so`, `${root}/app/**/*.so`]);
    const linked = (await exec("ldd", [python, ...extensions])).match(/\/\S+(?= \(0x)/g);
    for (const file of new Set(linked)) if (!file.startsWith(root)) await copyInto(root, file);
  };
  const config = { Env: ["PATH=/bin:/usr/bin"], WorkingDir: "/app", User: "65532:65532" };
  await writeArchive(target, fill, [{ names: [name], config }]);
};

/** Like the official image: local connections are trusted, and remote ones need a password. */
const startPostgres = `set -e
mkdir -p /data /var/run/postgresql
chown 999:999 /data /var/run/postgresql
echo "$POSTGRES_PASSWORD" > /password
as_postgres="/usr/bin/setpriv --reuid=999 --regid=999 --clear-groups"
$as_postgres initdb -D /data --pwfile=/password --auth=trust --encoding=UTF8 --no-sync
echo "host all all all scram-sha-256" >> /data/pg_hba.conf
exec $as_postgres postgres -D /data -c listen_addresses='*' -c jit=off`;

/** Writes a stand-in for the image `postgres:17` from the Debian PostgreSQL server and clients in `bin`. */
export const writePostgresImage = async (target: string, bin: string): Promise<void> => {
  const names = ["postgres", "initdb", "psql", "pg_isready", "../lib/plpgsql.so", "../lib/dict_snowball.so"];
  const programs = [...names.map((name) => path.join(bin, name)), "/usr/bin/setpriv", "/usr/bin/locale"];
  const share = (await exec(path.join(bin, "pg_config"), ["--sharedir"])).trim();
  const fill = async (root: string) => {
    for (const file of [...programs, share, "/usr/share/zoneinfo/UTC"]) await copyInto(root, file);
    await copyLibraries(root, programs);
    await mkdir(path.join(root, "etc"));
    await writeFile(
      path.join(root, "etc/passwd"),
      "root:x:0:0::/:/bin/sh\npostgres:x:999:999::/data:/bin/sh\n",
    );
  };
  const config = { Env: [`PATH=/bin:/usr/bin:${bin}`], Cmd: ["sh", "-c", startPostgres] };
  await writeArchive(target, fill, [{ names: ["docker.io/library/postgres:17"], config }]);
};
