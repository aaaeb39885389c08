/** A real registry inside the sandbox, with substitutes for the Dockerfile's base images. */
import { spawn } from "node:child_process";
import { closeSync, cpSync, mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { childEnvironment } from "../local-cluster/config.ts";
import { exec } from "../local-cluster/exec.ts";
import { pushBuilder } from "../local-cluster/image.ts";
import { registryHost } from "../local-cluster/node.ts";
import { until } from "../local-cluster/process.ts";
import { installReleaseTools } from "./install.ts";

/** The registry that releases go to. */
export const releaseRegistry = `${registryHost}/releases`;

/** skopeo reads this file only below its home directory. */
const registriesFile = ".config/containers/registries.conf";

const isServing = () =>
  fetch(`http://${registryHost}/v2/`).then(
    ({ ok }) => ok,
    () => false,
  );

/** Serves `directory` on every address of the sandbox, until it is disposed of or the sandbox ends. */
export const startRegistry = async (directory: string): Promise<Disposable> => {
  mkdirSync(directory, { recursive: true });
  const config = path.join(directory, "registry.yaml");
  const storage = { filesystem: { rootdirectory: directory } };
  const http = { addr: registryHost.replace("localhost", "") };
  writeFileSync(config, JSON.stringify({ version: "0.1", storage, http }));
  const log = openSync(path.join(directory, "registry.log"), "a");
  const server = spawn((await installReleaseTools()).registry, ["serve", config], {
    env: { OTEL_TRACES_EXPORTER: "none" },
    stdio: ["ignore", log, log],
    detached: true,
  });
  closeSync(log);
  server.unref();
  await until("start of the registry", 30_000, isServing);
  return { [Symbol.dispose]: () => void server.kill() };
};

/** The environment of a maintainer whose tools keep their state in `directory` and get base images from the registry. */
export const releaseEnvironment = async (directory: string): Promise<NodeJS.ProcessEnv> => {
  const { helm, buildah, netavark, skopeo, clientBuildEnv } = await installReleaseTools();
  const programs = [process.execPath, helm, buildah, skopeo].map((file) => path.dirname(file));
  return childEnvironment({
    PATH: [...programs, process.env["PATH"]].join(":"),
    CONTAINERS_CONF: path.join(directory, "containers.conf"),
    CONTAINERS_HELPER_BINARY_DIR: path.dirname(netavark),
    CONTAINERS_REGISTRIES_CONF: path.join(directory, registriesFile),
    CONTAINERS_STORAGE_CONF: path.join(directory, "storage.conf"),
    BUILDAH_ISOLATION: "chroot",
    HELM_CACHE_HOME: directory,
    HELM_CONFIG_HOME: directory,
    npm_config_offline: "true",
    ...clientBuildEnv,
  });
};

/** Writes the files of {@link releaseEnvironment}. Each command of an image build gets `volumes`. */
export const configureTools = (directory: string, volumes: readonly string[] = []): void => {
  const files = {
    // By default buildah raises both limits, which fails where root lacks CAP_SYS_RESOURCE.
    "containers.conf": `[containers]\nvolumes = ${JSON.stringify(volumes)}\ndefault_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]`,
    "storage.conf": `[storage]\ndriver = "overlay"\ngraphroot = "${directory}/images"\nrunroot = "${directory}/run"`,
    [registriesFile]: ["docker.io", registryHost]
      .map((prefix) => `[[registry]]\nprefix = "${prefix}"\nlocation = "${registryHost}"\ninsecure = true`)
      .join("\n"),
  };
  mkdirSync(path.dirname(path.join(directory, registriesFile)), { recursive: true });
  for (const [name, text] of Object.entries(files)) writeFileSync(path.join(directory, name), `${text}\n`);
};

/** The Dockerfile's default for a build argument, in the local registry. */
const baseImage = (argument: string): string => {
  const dockerfile = readFileSync(path.join(import.meta.dirname, "../../../Dockerfile"), "utf8");
  return `${registryHost}/${new RegExp(`^ARG ${argument}=docker\\.io/(.+)`, "m").exec(dockerfile)?.[1]}`;
};

/**
 * Configures the tools and pushes the base images. Like the real Node image, the substitute
 * has both architectures under one name. The foreign one has Node but not its shared libraries, so it cannot run.
 */
export const pushBaseImages = async (directory: string): Promise<void> => {
  const { buildah, foreign } = await installReleaseTools();
  const [go, node] = [baseImage("GO_BUILDER"), baseImage("BASE")];
  configureTools(directory, await pushBuilder(go));
  const context = path.join(directory, "foreign");
  cpSync(foreign.node, path.join(context, "node"));
  writeFileSync(path.join(context, "Dockerfile"), "FROM scratch\nCOPY node /usr/local/bin/node\n");
  const env = await releaseEnvironment(directory);
  const list = "localhost/node-list";
  for (const args of [
    ["build", `--platform=linux/${foreign.architecture}`, `--manifest=${list}`, context],
    ["manifest", "add", "--tls-verify=false", list, `docker://${go}`],
    ["manifest", "push", "--all", "--rm", "--tls-verify=false", list, `docker://${node}`],
  ])
    await exec(buildah, args, { env });
};
