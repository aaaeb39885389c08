/** Two PostgreSQL servers under Patroni with asynchronous replication, and their etcd, on loopback. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  chownSync,
  closeSync,
  existsSync,
  mkdtempSync,
  openSync,
  readFileSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { freePorts } from "../local-cluster/ports.ts";
import { until } from "../local-cluster/process.ts";
import { installFromConda } from "../conda.ts";
import { type Lab, runProgram, serverEnvironment, serverUser, type User } from "./lab.ts";

const timeoutMs = 120_000;

/** Returns a function that kills the process. If the test dies instead, SIGTERM makes Patroni stop its server. */
const startProcess = (command: readonly string[], logFile: string, user?: User) => {
  const log = openSync(logFile, "a");
  const child = spawn("setpriv", ["--pdeathsig=TERM", ...command], {
    ...user,
    cwd: "/",
    env: serverEnvironment(),
    stdio: ["ignore", log, log],
  });
  closeSync(log);
  const exited = once(child, "exit");
  return async (): Promise<void> => {
    child.kill("SIGKILL");
    await exited;
  };
};

const succeeds = (url: string, init?: RequestInit): Promise<boolean> =>
  fetch(url, init).then(
    ({ ok }) => ok,
    () => false,
  );

const startMember = async (lab: Lab, directory: string, etcd: string, name: string) => {
  const [port = 0, apiPort] = await freePorts(2);
  const [address, api] = [`127.0.0.1:${port}`, `127.0.0.1:${apiPort}`];
  const data = path.join(directory, name);
  const config = {
    scope: "shop",
    name,
    etcd3: { host: etcd },
    restapi: { listen: api, connect_address: api },
    watchdog: { mode: "off" },
    bootstrap: {
      dcs: { ttl: 30, loop_wait: 1, retry_timeout: 14, maximum_lag_on_failover: 2 ** 30 },
      initdb: ["no-sync", { auth: "trust" }, { encoding: "UTF8" }],
    },
    postgresql: {
      listen: address,
      connect_address: address,
      data_dir: data,
      bin_dir: lab.programs,
      pgpass: `${data}.pgpass`,
      authentication: { superuser: { username: "postgres" }, replication: { username: "replicator" } },
      basebackup: ["no-sync", { checkpoint: "fast" }],
      parameters: { unix_socket_directories: directory, fsync: "off", shared_buffers: "32MB" },
    },
  };
  writeFileSync(`${data}.yaml`, JSON.stringify(config), { mode: 0o644 });
  const kill = startProcess(["/usr/bin/patroni", `${data}.yaml`], `${data}.log`, serverUser());
  return {
    name,
    port,
    api: `http://${api}`,
    /** Uses the health check that a load balancer would. */
    waitFor: (role: "primary" | "replica") =>
      until(`${name} becomes the ${role}`, timeoutMs, () => succeeds(`http://${api}/${role}`), 200).catch(
        (cause: unknown) => {
          throw new Error(readFileSync(`${data}.log`, "utf8").slice(-2000), { cause });
        },
      ),
    /** Ends Patroni and its server, as the loss of their machine would. */
    async crash(): Promise<void> {
      await kill();
      if (existsSync(path.join(data, "postmaster.pid")))
        runProgram("pg_ctl", ["stop", "-D", data, "-m", "immediate"], undefined, lab.programs);
    },
  };
};

type Member = Awaited<ReturnType<typeof startMember>>;

/** Resolves when `first` is the primary and `second` is its replica. */
export const startPatroni = async (lab: Lab) => {
  await using stack = new AsyncDisposableStack();
  const directory = mkdtempSync(path.join(lab.folder, "patroni-"));
  const { uid, gid } = serverUser();
  chownSync(directory, uid, gid);
  const [clients = "", peers] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const etcd = [
    await installFromConda("etcd", "3.4.16", "etcd"),
    `--data-dir=${directory}/etcd`,
    `--listen-client-urls=http://${clients}`,
    `--advertise-client-urls=http://${clients}`,
    `--listen-peer-urls=http://${peers}`,
    `--initial-advertise-peer-urls=http://${peers}`,
    `--initial-cluster=default=http://${peers}`,
  ];
  stack.defer(startProcess(etcd, path.join(directory, "etcd.log")));
  await until("etcd starts", timeoutMs, () => succeeds(`http://${clients}/health`));
  const join = async (name: string, role: "primary" | "replica"): Promise<Member> => {
    const member = stack.adopt(await startMember(lab, directory, clients, name), (one) => one.crash());
    await member.waitFor(role);
    return member;
  };
  const first = await join("first", "primary");
  const second = await join("second", "replica");
  const processes = stack.move();
  return {
    first,
    second,
    async switchOver(from: Member, to: Member): Promise<void> {
      await to.waitFor("replica");
      const request = { method: "POST", body: JSON.stringify({ leader: from.name, candidate: to.name }) };
      // Patroni rejects the request until etcd lists the candidate as healthy.
      const isDone = async () =>
        (await succeeds(`${to.api}/primary`)) || succeeds(`${from.api}/switchover`, request);
      await until("switchover", timeoutMs, isDone, 1000);
      await to.waitFor("primary");
    },
    [Symbol.asyncDispose]: () => processes.disposeAsync(),
  };
};
