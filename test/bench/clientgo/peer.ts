/** Baseline for the coordinator benchmark: client-go leader election in processes that can be killed or paused. */
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { buildProgram } from "../../harness/local-cluster/build.ts";
import { childEnvironment } from "../../harness/local-cluster/config.ts";

/** Builds the candidate unless it is cached, and returns the binary's path. */
export const buildPeer = (): Promise<string> => buildProgram("clientgo-peer", import.meta.dirname);

/** One line of candidate output (see main.go). `at` is Unix time in seconds. */
export interface PeerEvent {
  at: number;
  id: string;
  event: "leading" | "newLeader" | "gap" | "stopped" | "exit";
  leader?: string;
  seconds?: number;
}

export interface CandidateOptions {
  binary: string;
  kubeconfig: string;
  context?: string;
  namespace: string;
  /** Lease name. */
  name: string;
  id: string;
  /** In seconds. Defaults: 15, 10 and 2. */
  timings?: { lease: number; deadline: number; retry: number };
}

/** One running candidate. It dies with this process. */
export class Candidate implements AsyncDisposable {
  readonly #child;
  readonly #events: PeerEvent[] = [];
  readonly #ended: Promise<void>;
  #wake = () => {};
  #errors = "";

  constructor({ binary, kubeconfig, context, namespace, name, id, timings }: CandidateOptions) {
    const flags: Record<string, string | undefined> = {
      kubeconfig,
      context,
      namespace,
      name,
      id,
      ...(timings && {
        lease: `${timings.lease}s`,
        deadline: `${timings.deadline}s`,
        retry: `${timings.retry}s`,
      }),
    };
    const args = Object.entries(flags).flatMap(([flag, value]) =>
      value === undefined ? [] : [`-${flag}=${value}`],
    );
    this.#child = spawn("setpriv", ["--pdeathsig", "KILL", binary, ...args], {
      stdio: ["ignore", "pipe", "pipe"],
      env: childEnvironment(),
    });
    this.#child.stderr.on(
      "data",
      (data: Buffer) => (this.#errors = `${this.#errors}${data.toString()}`.slice(-4096)),
    );
    createInterface(this.#child.stdout).on("line", (line) => {
      this.#events.push(JSON.parse(line) as PeerEvent);
      this.#wake();
    });
    this.#ended = new Promise((resolve) => {
      this.#child.on("close", () => {
        resolve();
        this.#wake();
      });
      this.#child.on("error", (error) => (this.#errors += error.message));
    });
  }

  /** Waits for the first event of this kind. Rejects on timeout or if the candidate exits first. */
  async event(kind: PeerEvent["event"], timeoutMs = 60_000): Promise<PeerEvent> {
    const late = AbortSignal.timeout(timeoutMs);
    for (;;) {
      const found = this.#events.find(({ event }) => event === kind);
      if (found !== undefined) return found;
      if (late.aborted || this.#child.exitCode !== null || this.#child.signalCode !== null)
        throw new Error(`the client-go candidate emitted no "${kind}" event ${this.#errors.trim()}`);
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
        late.addEventListener("abort", () => resolve(), { once: true });
      });
    }
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#child.kill("SIGKILL");
    await this.#ended;
  }
}

/** Signal sent to the leader. After SIGSTOP, it is resumed once the other candidate leads. */
export type LeaderSignal = "SIGKILL" | "SIGSTOP" | "SIGTERM";

export interface Takeover {
  /** Time from the signal until the other candidate leads. */
  takeoverMs: number;
  /** SIGSTOP only: how long the resumed leader kept working alongside its successor. */
  workedOnMs?: number;
}

/** Measures one takeover on a new Lease, signaling the leader `afterMs` after both candidates have started. */
export const takeover = async (
  leaderSignal: LeaderSignal,
  options: Omit<CandidateOptions, "name" | "id">,
  afterMs: number,
): Promise<Takeover> => {
  const name = `peer-${randomUUID()}`;
  await using first = new Candidate({ ...options, name, id: "first" });
  await first.event("leading");
  await using second = new Candidate({ ...options, name, id: "second" });
  await second.event("newLeader");
  await sleep(afterMs);
  const gone = Date.now();
  first.signal(leaderSignal);
  const takeoverMs = (await second.event("leading", 120_000)).at * 1000 - gone;
  if (leaderSignal !== "SIGSTOP") return { takeoverMs };
  const woken = Date.now();
  first.signal("SIGCONT");
  return { takeoverMs, workedOnMs: (await first.event("stopped", 120_000)).at * 1000 - woken };
};
