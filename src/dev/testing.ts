/**
 * For the tests of programs that hold rights: Fenceline in the process of the test, with a clock that can be moved, and
 * with the faults that matter. Needs no network, no database and no cluster.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { readProfiles } from "../server/config.ts";
import type { DevFault } from "../api/dev-faults.ts";
import { resourceText } from "../api/text.ts";
import { type Client, connect } from "../client/holding.ts";
import { fenceRefusal } from "../client/refusal.ts";
import type { Token } from "../core/token.ts";
import { systemClock, systemRandom } from "../runtime/clock.ts";
import { makeMovableClock } from "./clock.ts";
import { readManifests } from "./manifests.ts";
import type { ScratchRow } from "./row.ts";
import { sqlstates } from "./scratch.ts";
import { runServer } from "./server.ts";

/** Of the server that a test starts. */
export interface DevOptions {
  /** Lease of resources that nobody declared; they are made on first use. Default 15. */
  leaseSeconds?: number;
  /** Manifests that are applied before it serves, as by `fenceline dev -f`. */
  files?: readonly string[];
  /** YAML file with custom gateway profiles, as for `fenceline dev --profiles`. */
  profilesFile?: string;
}

/** `holder` is a label, or `namespace/name` of what it holds now. Rejects where there is no such one. */
export interface TestServer extends AsyncDisposable {
  /** The coordinator, its authority and a token: what programs in other processes are given. */
  readonly server: string;
  readonly caFile: string;
  readonly tokenFile: string;
  /** For the environment of child processes: `connect()` and `fenceline exec` find this server by it. */
  readonly env: { readonly FENCELINE_DEV: string };
  /** A client of it. What is still held at the end is given back. */
  connect(): Client;
  /** Moves the clock of the coordinator: leases run out that are not renewed meanwhile. */
  advance(ms: number): Promise<void>;
  /** As a process that was frozen: its lease is not renewed any more, and it goes on in good faith. */
  pause(holder: string): Promise<void>;
  /** Ends `pause` and `cut`. */
  resume(holder: string): Promise<void>;
  /** None of its calls gets through. */
  cut(holder: string): Promise<void>;
  /** Its lease runs out within a second, unless it is renewed. */
  expire(holder: string): Promise<void>;
  /** Its next call is carried out, and the answer is lost. */
  loseAnswer(holder: string): Promise<void>;
  /** A write to the scratch boundary. Rejects with a `FenceRefusal`, as the guard in PostgreSQL makes `withFence` do. */
  write(holding: { resource: string; token: bigint }, value: string): Promise<void>;
  /** What the scratch boundary holds for a resource. */
  read(resource: string): ScratchRow;
  /** Ends it. `await using` does that by itself. */
  close(): Promise<void>;
}

/** Starts it; resolves when it serves. */
export const startDev = async ({
  leaseSeconds = 15,
  files = [],
  profilesFile,
}: DevOptions = {}): Promise<TestServer> => {
  if (!Number.isInteger(leaseSeconds) || leaseSeconds < 3 || leaseSeconds > 3600)
    throw new TypeError(`leaseSeconds is ${leaseSeconds}: give a whole number from 3 to 3600`);
  const manifests = files.flatMap((file) => readManifests(file).taken);
  const profiles = await readProfiles(profilesFile);
  const folder = mkdtempSync(path.join(tmpdir(), "fenceline-dev-"));
  const clock = makeMovableClock(systemClock);
  const dev = await runServer({
    folder,
    port: 0,
    leaseSeconds,
    manifests,
    profiles,
    clock,
    random: systemRandom,
    // It ends with the test, not by signals.
    process: { pid: process.pid, on: () => {}, exit: () => {} },
  });
  const clients = new Set<Client>();
  const holdings = new Set<ReturnType<Client["hold"]>>();
  const inject = (fault: DevFault) => async (holder: string) => {
    await dev.faults.inject(fault, holder);
  };
  const close = async () => {
    await Promise.all([...holdings].map((holding) => holding.release()));
    for (const client of clients) client.close();
    await dev.stop();
    rmSync(folder, { recursive: true, force: true });
  };
  return {
    server: dev.found.server,
    caFile: dev.found.caFile,
    tokenFile: dev.found.tokenFile,
    env: { FENCELINE_DEV: folder },
    connect() {
      const client = connect(dev.found);
      clients.add(client);
      return {
        ...client,
        hold(...args) {
          const holding = client.hold(...args);
          holdings.add(holding);
          return holding;
        },
      };
    },
    advance: (ms) => clock.advance(ms),
    pause: inject("pause"),
    resume: inject("resume"),
    cut: inject("cut"),
    expire: inject("expire"),
    loseAnswer: inject("lose-answer"),
    async write({ resource, token }, value) {
      const outcome = dev.scratch.write(resource, token as Token, value);
      if (outcome === "written") return;
      const marks = await dev.scratch.boundary(resource).marks();
      const accepted = marks.outcome === "ok" ? marks.granted.toString() : undefined;
      const detail = JSON.stringify({ resource, offered: token.toString(), accepted });
      throw fenceRefusal({ code: sqlstates[outcome], detail }) ?? new Error(outcome);
    },
    read(resource) {
      if (!resourceText.safeParse(resource).success)
        throw new TypeError(
          `${JSON.stringify(resource)} is no resource: write namespace/name, in lower case`,
        );
      return dev.scratch.read(resource);
    },
    close,
    [Symbol.asyncDispose]: close,
  };
};
