/** Runs the CLI and kubectl with each kubeconfig and compares the credentials that the server receives. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer as createHttp, type IncomingMessage, type ServerResponse } from "node:http";
import { createServer as createHttps } from "node:https";
import { type AddressInfo, connect, createServer as createTcp, type Server, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TLSSocket } from "node:tls";
import { afterAll, beforeAll, expect, test } from "vitest";
import { stringify } from "yaml";
import { findAssets } from "../../harness/local-cluster/binaries.ts";
import { makeCertificate } from "../../harness/fault-proxy/certificate.ts";
import { inheritedEnv } from "../../support/cli/process.ts";
import { script } from "../../support/cli/script.ts";

const directory = mkdtempSync(join(tmpdir(), "kubeconfig-"));
const file = (name: string, content: string): string => {
  writeFileSync(join(directory, name), content);
  return join(directory, name);
};

const ca = makeCertificate({ commonName: "ca" });
const names = ["127.0.0.1", "api.example.test"];
const serving = makeCertificate({ commonName: "server", names, issuer: ca });
const alice = makeCertificate({ commonName: "alice", issuer: ca });
const base64 = (text: string) => Buffer.from(text).toString("base64");

/** The first request that the local server received. */
interface ReceivedRequest {
  authorization?: string | undefined;
  certificate?: string | undefined;
  as?: string | undefined;
  groups?: string | undefined;
  /** Proxies that the request passed through, with their targets. */
  through: string[];
}
let received: Omit<ReceivedRequest, "through"> | undefined;
let through: string[] = [];

const handleRequest = ({ headers, socket }: IncomingMessage, response: ServerResponse) => {
  const peer = "getPeerCertificate" in socket ? (socket as TLSSocket).getPeerCertificate() : undefined;
  received ??= {
    authorization: headers.authorization,
    certificate: peer?.subject?.CN?.toString(),
    as: headers["impersonate-user"]?.toString(),
    groups: headers["impersonate-group"]?.toString(),
  };
  response.setHeader("content-type", "application/json");
  response.end('{"apiVersion":"v1","kind":"List","metadata":{"resourceVersion":"1"},"items":[]}');
};

const servers: Server[] = [];
const sockets = new Set<Socket>();
const listen = async (server: Server): Promise<number> => {
  server.on("connection", (socket) => sockets.add(socket));
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  servers.push(server);
  return (server.address() as AddressInfo).port;
};

const ports = { api: 0, plain: 0, proxy: 0, socks: 0 };
let kubectl = "";
const couple = (one: Socket, other: Socket) => {
  for (const socket of [one, other]) socket.on("error", () => {});
  one.pipe(other).pipe(one);
};

beforeAll(async () => {
  kubectl = join(await findAssets(), "kubectl");
  ports.api = await listen(
    createHttps({ ...serving, ca: ca.cert, requestCert: true, rejectUnauthorized: false }, handleRequest),
  );
  ports.plain = await listen(createHttp(handleRequest));
  const proxy = createHttp();
  proxy.on("connect", ({ url = "" }: IncomingMessage, socket: Socket) => {
    through.push(`http ${url}`);
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    couple(socket, connect(ports.api, "127.0.0.1"));
  });
  ports.proxy = await listen(proxy);
  // SOCKS5 (RFC 1928) without authentication: greeting, then one request to connect.
  ports.socks = await listen(
    createTcp((socket) => {
      socket.on("error", () => {});
      socket.once("data", () => {
        socket.write(Buffer.from([5, 0]));
        socket.once("data", () => {
          through.push("socks5");
          socket.write(Buffer.from([5, 0, 0, 1, 127, 0, 0, 1, 0, 0]));
          couple(socket, connect(ports.api, "127.0.0.1"));
        });
      });
    }),
  );
});
afterAll(() => {
  for (const socket of sockets) socket.destroy();
  for (const server of servers) server.close();
  rmSync(directory, { recursive: true });
});

interface Row {
  /** Cluster settings in addition to the server URL and CA. */
  cluster?: object;
  /** Defaults to a user with the bearer token `a`. */
  user?: object;
  env?: Record<string, string>;
  /** More files for KUBECONFIG, after the first. */
  more?: object;
}

const apiVersion = "client.authentication.k8s.io/v1";
const execInfoFile = join(directory, "told");
/** An exec plugin with a path relative to the kubeconfig. */
const plugin = (more: Record<string, unknown> = {}) => ({
  exec: { apiVersion, command: "./bin/login", interactiveMode: "Never", ...more },
});
const printed = { apiVersion, kind: "ExecCredential", status: { token: "of-plugin" } };
mkdirSync(join(directory, "bin"));
const loginScript = `#!/bin/sh
printf %s "$KUBERNETES_EXEC_INFO" > ${execInfoFile}
echo "log in as $WHO" >&2
echo '${JSON.stringify(printed)}'
`;
chmodSync(file("bin/login", loginScript), 0o755);

const resetRecording = () => {
  received = undefined;
  through = [];
  rmSync(execInfoFile, { force: true });
};

/** Returns the request that the server received, the plugin's input and the plugin's prompt. */
const run = async (program: string, args: string[], env: Record<string, string>) => {
  resetRecording();
  const child = spawn(program, args, {
    cwd: directory,
    env: { ...inheritedEnv, HOME: directory, KUBERC: "off", KUBECONFIG: "config", ...env },
    stdio: ["ignore", "ignore", "pipe"],
  });
  let output = "";
  child.stderr.setEncoding("utf8").on("data", (text: string) => (output += text));
  await once(child, "close");
  return {
    seen: received === undefined ? "rejected" : { ...received, through: [...new Set(through)] },
    info: existsSync(execInfoFile) ? (JSON.parse(readFileSync(execInfoFile, "utf8")) as unknown) : undefined,
    asked: /log in as .*/.exec(output)?.[0],
  };
};

const bearer = (token: string) => ({ authorization: `Bearer ${token}` });
const api = (port = ports.api, host = "127.0.0.1") => `https://${host}:${port}`;
const missing = { "certificate-authority-data": undefined };

const rows: [name: string, row: () => Row, want: Partial<ReceivedRequest> | "rejected", asked?: string][] = [
  ["a token", () => ({}), bearer("a")],
  [
    "prefers tokenFile to token",
    () => ({ user: { token: "a", tokenFile: file("token", "b\n") } }),
    bearer("b"),
  ],
  [
    "falls back to token if tokenFile is missing",
    () => ({ user: { token: "a", tokenFile: "nowhere" } }),
    bearer("a"),
  ],
  ["a token and a password", () => ({ user: { token: "a", username: "b", password: "c" } }), "rejected"],
  [
    "a certificate, from files beside the kubeconfig",
    () => {
      file("alice.crt", alice.cert);
      file("alice.key", alice.key);
      return { user: { "client-certificate": "alice.crt", "client-key": "alice.key" } };
    },
    { certificate: "alice" },
  ],
  [
    "impersonates a user and groups",
    () => ({ user: { token: "a", as: "bob", "as-groups": ["red", "blue"] } }),
    { ...bearer("a"), as: "bob", groups: "red, blue" },
  ],
  ["a plugin beside the kubeconfig", () => ({ user: plugin() }), bearer("of-plugin"), "log in as "],
  [
    "a plugin with env and provideClusterInfo",
    () => ({
      user: plugin({ provideClusterInfo: true, env: [{ name: "WHO", value: "carol" }] }),
      cluster: {
        "tls-server-name": "api.example.test",
        extensions: [{ name: "client.authentication.k8s.io/exec", extension: { audience: "x" } }],
      },
    }),
    bearer("of-plugin"),
    "log in as carol",
  ],
  ["prefers a token to a plugin", () => ({ user: { token: "a", ...plugin() } }), bearer("a")],
  [
    "rejects a plugin without interactiveMode",
    () => ({ user: plugin({ interactiveMode: undefined }) }),
    "rejected",
  ],
  [
    "rejects an interactive plugin without a terminal",
    () => ({ user: plugin({ interactiveMode: "Always" }) }),
    "rejected",
  ],
  [
    "rejects plugin output with another apiVersion",
    () => ({ user: plugin({ apiVersion: "client.authentication.k8s.io/v1beta1" }) }),
    "rejected",
    "log in as ",
  ],
  [
    "uses HTTPS_PROXY",
    () => ({
      cluster: { server: api(443, "api.example.test") },
      env: { HTTPS_PROXY: `127.0.0.1:${ports.proxy}`, NO_PROXY: "example.test:80,.api.example.test" },
    }),
    { ...bearer("a"), through: ["http api.example.test:443"] },
  ],
  [
    "ignores https_proxy for loopback addresses",
    () => ({ env: { https_proxy: `http://127.0.0.1:${ports.proxy}` } }),
    bearer("a"),
  ],
  [
    "uses proxy-url regardless of NO_PROXY",
    () => ({ cluster: { "proxy-url": `http://127.0.0.1:${ports.proxy}` }, env: { NO_PROXY: "*" } }),
    { ...bearer("a"), through: ["http 127.0.0.1:PORT"] },
  ],
  [
    "a socks5 proxy",
    () => ({ cluster: { "proxy-url": `socks5://127.0.0.1:${ports.socks}` } }),
    { ...bearer("a"), through: ["socks5"] },
  ],
  ["rejects an unknown CA", () => ({ cluster: missing }), "rejected"],
  [
    "trusts a system CA",
    () => ({ cluster: missing, env: { SSL_CERT_FILE: file("ca.crt", ca.cert) } }),
    bearer("a"),
  ],
  [
    "sends no credentials over plain HTTP",
    () => ({ cluster: { ...missing, server: `http://127.0.0.1:${ports.plain}` }, user: { token: "a" } }),
    {},
  ],
  [
    "gives the first of several files precedence",
    () => ({
      more: { users: [{ name: "u", user: { token: "b" } }], "current-context": "other" },
      env: { KUBECONFIG: "nowhere:config:more" },
    }),
    bearer("a"),
  ],
];

test.for(rows)("%s", async ([, row, want, asked]) => {
  const { cluster, user, env = {}, more } = row();
  const authority = { server: api(), "certificate-authority-data": base64(ca.cert) };
  const config = {
    apiVersion: "v1",
    kind: "Config",
    "current-context": "x",
    contexts: [{ name: "x", context: { cluster: "c", user: "u" } }],
    clusters: [{ name: "c", cluster: { ...authority, ...cluster } }],
    users: [{ name: "u", user: user ?? { token: "a" } }],
  };
  file("config", stringify(config));
  if (more !== undefined) file("more", stringify({ apiVersion: "v1", kind: "Config", ...more }));
  const ours = await run(process.execPath, [script, "get"], env);
  const theirs = await run(kubectl, ["get", "--raw", "/x"], env);
  expect(ours).toEqual(theirs);
  const seen = want === "rejected" ? want : { through: [], ...want };
  const text = JSON.stringify(theirs.seen).replaceAll(`:${ports.api}`, ":PORT");
  expect(JSON.parse(text)).toEqual(seen);
  expect(theirs.asked).toBe(asked);
});
