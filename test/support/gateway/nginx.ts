/** A single-process nginx on a free port of 127.0.0.1, which exits with the test process. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import path from "node:path";
import { freePorts } from "../../harness/local-cluster/ports.ts";

export interface Nginx extends AsyncDisposable {
  port: number;
  pid: number;
}

const isListening = async (port: number): Promise<boolean> => {
  const socket = connect(port, "127.0.0.1");
  const open = await once(socket, "connect").then(
    () => true,
    () => false,
  );
  socket.destroy();
  return open;
};

/** Starts nginx with all its files in one directory. `http` returns the contents of the `http` block. */
export const startNginx = async (directory: string, http: (port: number) => string): Promise<Nginx> => {
  const [port = 0] = await freePorts(1);
  mkdirSync(directory, { recursive: true });
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (kind) => `${kind}_temp_path ${path.join(directory, `temporary-${kind}`)};`,
  );
  const configuration = path.join(directory, "nginx.conf");
  writeFileSync(
    configuration,
    `daemon off; master_process off; error_log stderr crit; pid ${path.join(directory, "nginx.pid")};
events { worker_connections 1024; }
http { access_log off; ${temporary.join(" ")}
${http(port)} }`,
  );
  const args = ["--pdeathsig", "KILL", "nginx", "-p", directory, "-e", "stderr", "-c", configuration];
  const child = spawn("setpriv", args, {
    stdio: ["ignore", "ignore", "inherit"],
    // Debian installs nginx in /usr/sbin, which is only on root's PATH.
    env: { ...process.env, PATH: `${process.env["PATH"]}:/usr/sbin` },
  });
  const ended = once(child, "exit");
  while (child.exitCode === null && !(await isListening(port)));
  if (child.exitCode !== null) throw new Error(`nginx exited during startup with code ${child.exitCode}`);
  return {
    port,
    pid: child.pid ?? 0,
    [Symbol.asyncDispose]: async () => {
      child.kill();
      await ended;
    },
  };
};
