/**
 * Which API server, and as whom: read from kubeconfig files or from the pod's service account, as the caller says. A
 * kubeconfig means here what it means to kubectl. Nothing is looked up: neither KUBECONFIG nor a file in HOME.
 */
import { readFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { parseDocument } from "yaml";
import type { z } from "zod";
import {
  clusterEntrySchema,
  contextEntrySchema,
  type KubeconfigCluster,
  type KubeconfigUser,
  kubeconfigSchema,
  userEntrySchema,
} from "../api/kubeconfig.ts";
import type { Clock } from "../runtime/clock.ts";
import { makeAuthProvider } from "./auth/auth-provider.ts";
import {
  type Credentials,
  type CredentialSource,
  type FieldNames,
  fileTrouble,
  type Headers,
  makeCredentials,
  type Pem,
} from "./auth/credentials.ts";
import { KubeError } from "./errors.ts";
import { makePlugin, type Plugin } from "./auth/plugin.ts";
import { proxyFor } from "./proxy.ts";

export type KubeSource =
  | {
      from: "file";
      /** Several: of what they name alike, the first has the word. */
      path: string | readonly string[];
      /** Default: the current-context. */
      context?: string | undefined;
      /** For plugins, and for HTTPS_PROXY and NO_PROXY. Left out: none. */
      env?: Readonly<Record<string, string | undefined>>;
    }
  | {
      from: "cluster";
      /** KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT of the pod. */
      host: string;
      port: string;
      /** Folder of token, ca.crt and namespace. Default: where Kubernetes mounts them. */
      folder?: string | undefined;
    };

export interface Access {
  server: URL;
  /** The proxy to reach it through: http, https or socks5. */
  proxy: string | undefined;
  /** Of the context, or of the pod. */
  namespace: string | undefined;
  /** "kubeconfig F, context C", for messages. */
  source: string;
  names: FieldNames;
  credentials: Credentials;
}

const serviceAccountFolder = "/var/run/secrets/kubernetes.io/serviceaccount";

const bad = (message: string, cause?: unknown) => new KubeError("bad_config", message, { cause });

const read = (path: string): string => {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    throw bad(`kubeconfig ${path}: ${fileTrouble(error)}`, error);
  }
};

/** The first complaint of a schema, with the path to it. */
const complaint = (error: z.ZodError, prefix: string): string => {
  const issue = error.issues[0];
  const path = issue?.path
    .map((part) => (typeof part === "number" ? `[${part}]` : `.${String(part)}`))
    .join("");
  const said = issue?.code === "invalid_type" && issue.message.endsWith("received undefined");
  return `${prefix}${path ?? ""} ${said ? "is missing" : `cannot be used: ${issue?.message}`}`.replace(
    /^\./,
    "",
  );
};

const parseYaml = (path: string, text: string) => {
  const document = parseDocument(text);
  const error = document.errors[0];
  if (error !== undefined) throw bad(`kubeconfig ${path}: not YAML: ${error.message.split("\n")[0]}`);
  const value: unknown = document.toJS();
  if (value === null) throw bad(`kubeconfig ${path}: the file is empty`);
  const parsed = kubeconfigSchema.safeParse(value);
  if (!parsed.success) throw bad(`kubeconfig ${path}: ${complaint(parsed.error, "")}`);
  return parsed.data;
};

/** Paths are relative to the file that names them. */
const beside = (file: string, path: string): string => resolve(dirname(file), path);

/** What stands in the file itself goes before a file that it names. */
const pemOf = (file: string, data: string | undefined, path: string | undefined): Pem => {
  if (data !== undefined) return { text: Buffer.from(data, "base64").toString("utf8") };
  return path === undefined ? undefined : { file: beside(file, path) };
};

const impersonation = (user: KubeconfigUser, field: string): Headers => {
  const { as: name, "as-uid": uid, "as-groups": groups, "as-user-extra": extra } = user;
  const more = {
    ...(uid !== undefined && { "impersonate-uid": uid }),
    ...(groups.length > 0 && { "impersonate-group": groups }),
    ...Object.fromEntries(
      Object.entries(extra ?? {}).map(([key, values]) => [
        `impersonate-extra-${encodeURIComponent(key)}`.toLowerCase(),
        values,
      ]),
    ),
  };
  if (name !== undefined) return { "impersonate-user": name, ...more };
  if (Object.keys(more).length > 0) throw bad(`${field} has as-uid, as-groups or as-user-extra without as`);
  return {};
};

const serverUrl = (text: string, what: string): URL => {
  const url = URL.parse(text);
  if (url === null || !["http:", "https:"].includes(url.protocol))
    throw bad(`${what} is not an address: ${JSON.stringify(text)} should look like https://host:6443`);
  return url;
};

/** Who asks, as it is sent to a cluster that is reached over TLS. */
const identityOf = (
  path: string,
  field: string,
  user: KubeconfigUser,
  plugin: Pick<Parameters<typeof makePlugin>[0], "cluster" | "env" | "clock">,
): Partial<CredentialSource> => {
  const { exec, username, password } = user;
  const provider = user["auth-provider"];
  const at = (file: string) => beside(path, file);
  const made = (): Plugin | undefined => {
    if (exec && provider) throw bad(`${field} has exec and auth-provider: give one of them`);
    if (provider) return makeAuthProvider(provider, `${field}.auth-provider`);
    if (!exec) return undefined;
    const command = exec.command.includes("/") ? at(exec.command) : exec.command;
    return makePlugin({ ...plugin, exec: { ...exec, command }, field: `${field}.exec` });
  };
  return {
    certificate: pemOf(path, user["client-certificate-data"], user["client-certificate"]),
    key: pemOf(path, user["client-key-data"], user["client-key"]),
    token: user.token,
    tokenFile: user.tokenFile && at(user.tokenFile),
    basic:
      (username ?? password) === undefined
        ? undefined
        : { username: username ?? "", password: password ?? "" },
    plugin: made(),
  };
};

/** `spec.cluster` for a plugin that wants to know whom it is for. */
const clusterInfo = (cluster: KubeconfigCluster, ca: Pem): object => {
  const config = cluster.extensions.find(({ name }) => name === "client.authentication.k8s.io/exec");
  const authorities = ca && ("text" in ca ? ca.text : readFileSync(ca.file, "utf8"));
  return {
    server: cluster.server,
    "tls-server-name": cluster["tls-server-name"],
    "insecure-skip-tls-verify": cluster["insecure-skip-tls-verify"] || undefined,
    "certificate-authority-data": authorities && Buffer.from(authorities).toString("base64"),
    "proxy-url": cluster["proxy-url"],
    "disable-compression": cluster["disable-compression"] || undefined,
    config: config?.extension ?? null,
  };
};

const proxyUrl = (proxy: string | undefined, what: string): string | undefined => {
  if (proxy === undefined || ["http:", "https:", "socks5:"].includes(URL.parse(proxy)?.protocol ?? ""))
    return proxy;
  throw bad(`${what} is no proxy: ${JSON.stringify(proxy)} should look like http://host:3128`);
};

const fromFile = (source: Extract<KubeSource, { from: "file" }>, clock: Clock): Access => {
  const { env = {} } = source;
  const paths = [source.path].flat();
  const configs = paths.map((path) => ({ path, ...parseYaml(path, read(path)) }));
  const all = `kubeconfig ${paths.join(":")}`;
  const name = source.context || configs.find((each) => each["current-context"])?.["current-context"];
  if (name === undefined) throw bad(`${all}: current-context is not set: set it, or name a context`);

  const find = <T>(
    list: "contexts" | "clusters" | "users",
    wanted: string,
    from: string,
    schema: z.ZodType<T>,
  ): T & { path: string } => {
    for (const { path, [list]: entries } of configs) {
      const entry = entries.find((each) => each.name === wanted);
      if (entry === undefined) continue;
      const parsed = schema.safeParse(entry);
      if (!parsed.success) throw bad(`kubeconfig ${path}: ${complaint(parsed.error, `${list}[${wanted}]`)}`);
      return { ...parsed.data, path };
    }
    const known = configs.flatMap((each) => each[list].map((entry) => entry.name)).join(", ") || "none";
    throw bad(`${all}: ${list} has no ${JSON.stringify(wanted)}${from}; it has: ${known}`);
  };
  const { context } = find("contexts", name, "", contextEntrySchema);
  const named = `, which context ${JSON.stringify(name)} names`;
  const { cluster, path } = find("clusters", context.cluster, named, clusterEntrySchema);
  const found = context.user ? find("users", context.user, named, userEntrySchema) : undefined;

  const clusterField = `kubeconfig ${path}: clusters[${context.cluster}].cluster`;
  const userField = `kubeconfig ${found?.path ?? path}: users[${context.user ?? ""}].user`;
  const names: FieldNames = {
    server: `${clusterField}.server`,
    ca: `${clusterField}.certificate-authority`,
    serverName: `${clusterField}.tls-server-name`,
    certificate: `${userField}.client-certificate`,
    key: `${userField}.client-key`,
    token: `${userField}.${found?.user?.tokenFile === undefined ? "token" : "tokenFile"}`,
    user: userField,
  };
  const server = serverUrl(cluster.server, names.server);
  const ca = pemOf(path, cluster["certificate-authority-data"], cluster["certificate-authority"]);
  const plugin = { cluster: () => clusterInfo(cluster, ca), env, clock };
  return {
    server,
    proxy:
      proxyUrl(cluster["proxy-url"], `${clusterField}.proxy-url`) ??
      proxyUrl(proxyFor(server, env), "HTTPS_PROXY"),
    namespace: context.namespace,
    source: `${all}, context ${name}`,
    names,
    credentials: makeCredentials({
      ca,
      insecure: cluster["insecure-skip-tls-verify"],
      serverName: cluster["tls-server-name"],
      headers: found?.user ? impersonation(found.user, userField) : {},
      // Nothing that is worth hiding goes over plain http.
      ...(found?.user && server.protocol === "https:"
        ? identityOf(found.path, userField, found.user, plugin)
        : {}),
      names,
      clock,
    }),
  };
};

const fromCluster = (source: Extract<KubeSource, { from: "cluster" }>, clock: Clock): Access => {
  const { host, port, folder = serviceAccountFolder } = source;
  const tokenFile = join(folder, "token");
  let namespace: string;
  try {
    namespace = readFileSync(join(folder, "namespace"), "utf8").trim();
  } catch (error) {
    throw bad(
      `service account ${join(folder, "namespace")}: ${fileTrouble(error)}: let the pod mount its service account, or name a kubeconfig`,
      error,
    );
  }
  const address = `https://${host.includes(":") ? `[${host}]` : host}:${port}`;
  const names: FieldNames = {
    server: "KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT",
    ca: `service account ${join(folder, "ca.crt")}`,
    serverName: "KUBERNETES_SERVICE_HOST",
    certificate: `service account ${folder}`,
    key: `service account ${folder}`,
    token: `service account ${tokenFile}`,
    user: `service account ${folder}`,
  };
  return {
    server: serverUrl(address, names.server),
    proxy: undefined,
    namespace,
    source: `service account ${folder}`,
    names,
    credentials: makeCredentials({
      ca: { file: join(folder, "ca.crt") },
      tokenFile,
      names,
      clock,
    }),
  };
};

/** Throws a KubeError `bad_config` whose one line names file and field. */
export const loadKubeConfig = (source: KubeSource, clock: Clock): Access =>
  source.from === "file" ? fromFile(source, clock) : fromCluster(source, clock);
