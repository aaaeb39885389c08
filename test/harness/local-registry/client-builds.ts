/** Lets a release build the Python and Java packages without a network. */
import { cp, mkdtempDisposable, readFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { buildClients } from "../../../deploy/release/clients.ts";
import { releaseVersion } from "../../../src/api/release.ts";
import { cached, reportToStderr } from "../local-cluster/build.ts";
import { exec } from "../local-cluster/exec.ts";

const clients = path.join(import.meta.dirname, "../../../clients");

const read = (file: string) => readFile(path.join(clients, file), "utf8");

const toEnvironment = (cache: string) => ({
  MAVEN_OPTS: `${process.env["MAVEN_OPTS"] ?? ""} -Dmaven.repo.local=${cache}/maven`,
  PIP_NO_INDEX: "1",
  PIP_FIND_LINKS: cache,
});

/** Builds a copy of the checkout's packages. */
export const buildClientsCopy = async (env: NodeJS.ProcessEnv): Promise<Record<string, Buffer>> => {
  await using tree = await mkdtempDisposable(path.join(tmpdir(), "fenceline-clients-"));
  await cp(clients, path.join(tree.path, "clients"), {
    recursive: true,
    filter: (file) => path.basename(file) !== "target",
  });
  return buildClients(tree.path, releaseVersion, { ...process.env, ...env });
};

/** Returns the path of the JDBC example's PostgreSQL driver. The first call needs the network. */
export const cacheJdbcDriver = async (): Promise<string> => {
  const version = /<artifactId>postgresql<.+\s+<version>(.+)</.exec(
    await read("../examples/jdbc/pom.xml"),
  )?.[1];
  const artifact = `org.postgresql:postgresql:${version}`;
  const directory = await cached("jdbc-driver", [artifact], reportToStderr, async (cwd) => {
    const copy = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy";
    const flags = [`-Dmaven.repo.local=${cwd}/maven`, `-Dartifact=${artifact}`, `-DoutputDirectory=${cwd}`];
    await exec("mvn", ["--batch-mode", "--quiet", copy, ...flags], { cwd });
  });
  return path.join(directory, `postgresql-${version}.jar`);
};

/** Returns the environment variables that select the cache. The first call needs the network. */
export const cacheClientBuildTools = async (): Promise<NodeJS.ProcessEnv> => {
  const backend: string[] = JSON.parse(
    /^requires = (.+)/m.exec(await read("python/pyproject.toml"))?.[1] ?? "",
  );
  const inputs = [...backend, await read("java/pom.xml")];
  return toEnvironment(
    await cached("client-build-tools", inputs, reportToStderr, async (cwd) => {
      await exec("pip3", ["download", ...backend], { cwd });
      await buildClientsCopy(toEnvironment(cwd));
    }),
  );
};
