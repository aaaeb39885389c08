import { spawn } from "node:child_process";
import { existsSync, openSync, closeSync, readFileSync, writeFileSync } from "node:fs";
import https from "node:https";
import path from "node:path";
import { ClusterError, childEnvironment } from "./config.ts";
import type { Fault, Faults } from "./faults.ts";
import { type ProcessId, alive, ended, identify, signal, until } from "./process.ts";

/** A component's launch configuration. Serializable so that another process can manage the component. */
export interface ComponentSpec {
  name: string;
  argv: string[];
  /** Readiness URL, which must return 200 to the cluster administrator. */
  ready?: string;
}

/** State shared by all components of a test cluster. */
export interface ComponentContext {
  folder: string;
  /** Whether components exit with the thread that started them. False in a sandbox, where they exit with the sandbox. */
  tethered: boolean;
  faults: Faults;
}

/** TLS credentials of the test cluster's administrator. */
export const administrator = (folder: string) => ({
  ca: readFileSync(path.join(folder, "pki/ca.crt")),
  cert: readFileSync(path.join(folder, "pki/admin.crt")),
  key: readFileSync(path.join(folder, "pki/admin.key")),
});

const respondsOk = (url: string, options: https.RequestOptions) =>
  new Promise<boolean>((resolve) => {
    const request = https.get(url, { ...options, timeout: 2_000, agent: false }, (response) => {
      response.resume();
      resolve(response.statusCode === 200);
    });
    request.on("timeout", () => request.destroy());
    request.on("error", () => resolve(false));
  });

/** A control plane process, tracked by its PID file. */
export class Component {
  readonly spec: ComponentSpec;
  readonly #at: ComponentContext;

  constructor(spec: ComponentSpec, at: ComponentContext) {
    this.spec = spec;
    this.#at = at;
  }

  get name(): string {
    return this.spec.name;
  }

  get logFile(): string {
    return path.join(this.#at.folder, "logs", `${this.name}.log`);
  }

  get process(): ProcessId | undefined {
    return existsSync(this.#pidFile)
      ? (JSON.parse(readFileSync(this.#pidFile, "utf8")) as ProcessId)
      : undefined;
  }

  get running(): boolean {
    return this.process !== undefined && alive(this.process);
  }

  /** Starts it and waits until it is ready (at most 60 s). */
  async start(): Promise<void> {
    if (this.running) throw new ClusterError(`${this.name} is running already`);
    const log = openSync(this.logFile, "a");
    const tether = this.#at.tethered ? ["setpriv", "--pdeathsig", "KILL", "--"] : [];
    const [file = "", ...args] = [...tether, ...this.spec.argv];
    const child = spawn(file, args, {
      env: childEnvironment(),
      cwd: this.#at.folder,
      stdio: ["ignore", log, log],
      detached: !this.#at.tethered,
    });
    closeSync(log);
    child.unref();
    await new Promise((resolve, reject) => child.once("spawn", resolve).once("error", reject));
    const id = identify(child.pid ?? 0);
    if (id) writeFileSync(this.#pidFile, JSON.stringify(id));
    await this.untilReady();
  }

  async untilReady(): Promise<void> {
    const url = this.spec.ready;
    if (url === undefined) return;
    const options = administrator(this.#at.folder);
    await until(`${this.name} ready (log: ${this.logFile})`, 60_000, () => {
      if (!this.running) throw new ClusterError(`${this.name} ended: ${this.#lastWords()}`);
      return respondsOk(url, options);
    });
  }

  /** SIGKILL. Healing starts it again. */
  async kill(): Promise<Fault> {
    await this.stop();
    return this.#at.faults.add(`${this.name} killed`, async () => {
      if (!this.running) await this.start();
    });
  }

  /** Sends SIGSTOP, leaving connections open but unresponsive. Healing resumes the process. */
  async pause(): Promise<Fault> {
    this.#signal("SIGSTOP");
    return this.#at.faults.add(`${this.name} paused`, () => this.resume());
  }

  async resume(): Promise<void> {
    this.#signal("SIGCONT");
  }

  /** SIGKILL, and waits until it is gone. */
  async stop(): Promise<void> {
    const id = this.process;
    if (!id) return;
    signal(id, "SIGKILL");
    await ended(id);
  }

  get #pidFile() {
    return path.join(this.#at.folder, "pids", this.name);
  }

  #signal(name: NodeJS.Signals) {
    if (this.process) signal(this.process, name);
  }

  #lastWords() {
    const lines = readFileSync(this.logFile, "utf8").trim().split("\n");
    return `${lines.findLast((line) => /err|fatal|^[EF]\d{4}/i.test(line)) ?? lines.at(-1)} (log: ${this.logFile})`;
  }
}
