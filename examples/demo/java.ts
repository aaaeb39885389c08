/** Installs the Java package and builds the JDBC example against its jar. */
import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { cp, mkdtempDisposable } from "node:fs/promises";
import { homedir, tmpdir } from "node:os";
import path from "node:path";
import { examplesDirectory, start, type Variables } from "./programs.ts";

/** These make a short run start faster. */
export const javaFlags = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];

/** The local Maven repository. There is one for each checkout, because their jars have the same version. */
export const repository = path.join(
  process.env["XDG_CACHE_HOME"] || path.join(homedir(), ".cache"),
  "fenceline/maven",
  hash("sha256", examplesDirectory).slice(0, 16),
);

/** Uses the example's own repository, so the user's never gets an unreleased jar. Returns the output. */
export const runMaven = (project: string, args: readonly string[], env: Variables = {}): Promise<string> =>
  start(
    "jdbc",
    ["mvn", "--batch-mode", "--quiet", `-Dmaven.repo.local=${repository}`, "--file", project, ...args],
    { MAVEN_OPTS: javaFlags.join(" "), ...process.env, ...env },
  ).succeeded();

export const installJavaExample = async (): Promise<void> => {
  await using copy = await mkdtempDisposable(path.join(tmpdir(), "fenceline-java-"));
  for (const name of ["pom.xml", "src"])
    await cp(path.join(examplesDirectory, "../clients/java", name), path.join(copy.path, name), {
      recursive: true,
    });
  await runMaven(copy.path, ["compiler:compile", "jar:jar", "install:install"]);
  await runMaven(".", ["compiler:compile"]);
};

/** The example's POM lists every jar that it needs. */
export const javaClassPath = (): string => {
  const pom = readFileSync(path.join(examplesDirectory, "jdbc/pom.xml"), "utf8");
  const jars = [
    ...pom.matchAll(/<dependency>\s+<groupId>(.+)<.+\s+<artifactId>(.+)<.+\s+<version>(.+)</g),
  ].map(([, group = "", name = "", version = ""]) =>
    path.join(repository, ...group.split("."), name, version, `${name}-${version}.jar`),
  );
  return [path.join(examplesDirectory, "jdbc/target/classes"), ...jars].join(path.delimiter);
};
