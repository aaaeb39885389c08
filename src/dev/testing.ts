/** The test kit: an in-process Fenceline with a movable clock and fault injection. It needs no database or cluster. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { readProfiles } from "../server/config.ts";
import type { DevFault } from "../api/http/dev-faults.ts";
import { resourceText } from "../api/text.ts";
import { type Client, connect } from "../client/holding.ts";
import { fenceRefusal } from "../client/refusal.ts";
import { reportStaleToken } from "../client/tolerance.ts";
import type { Token } from "../core/token.ts";
import type { LockRef } from "../holder/lock-order.ts";
import { systemClock, systemRandom } from "../runtime/clock.ts";
import { makeMovableClock } from "./clock.ts";
import { readManifests } from "./manifests.ts";
import type { ScratchRow } from "./row.ts";
import { sqlstates } from "./scratch.ts";
import { runServer } from "./server.ts";

/** Options of {@link startDev}. */
export interface DevOptions {
  /** Lease duration of undeclared resources, which are created on first use. Default: 15. */
  leaseSeconds?: number;
  /** Manifests to apply at startup, as with `fenceline dev -f`. */
  files?: readonly string[];
  /** YAML file with custom gateway profiles, as for `fenceline dev --profiles`. */
  profilesFile?: string;
}

/** A running test server. `holder` is a label, the `namespace/name` it holds, or `{ resource, key }`; an unknown holder is an error. */
export interface TestServer extends AsyncDisposable {
  /** The coordinator's URL. Pass it to other processes with `caFile` and `tokenFile`. */
  readonly server: string;
  readonly caFile: string;
  readonly tokenFile: string;
  /** Environment variables that point `connect()` and `fenceline exec` in child processes at this server. */
  readonly env: { readonly FENCELINE_DEV: string };
  /** Creates a client. Its leases are released when the server closes. */
  connect(): Client;
  /** Advances the coordinator's clock. Leases that are not renewed meanwhile expire. */
  advance(ms: number): Promise<void>;
  /** Simulates a frozen process: the lease is no longer renewed, and the holder does not notice. */
  pause(holder: string | LockRef): Promise<void>;
  /** Ends the other faults, and delivers the requests that are still in transit. */
  resume(holder: string | LockRef): Promise<void>;
  /** Drops all of the holder's requests. */
  cut(holder: string | LockRef): Promise<void>;
  /** Delays each of the holder's requests and writes by `ms`, on the coordinator's clock. Default: 1,000. */
  delay(holder: string | LockRef, ms?: number): Promise<void>;
  /** Holds back the holder's requests and writes. `resume` delivers them late, even if the holder has given up. */
  withhold(holder: string | LockRef): Promise<void>;
  /** Expires the lease within a second, unless it is renewed. */
  expire(holder: string | LockRef): Promise<void>;
  /** Processes the holder's next request but drops the response. */
  loseAnswer(holder: string | LockRef): Promise<void>;
  /** Writes to the scratch boundary. Rejects with a `FenceRefusal`, as `withFence` does. */
  write(holding: LockRef & { token: bigint; lost?: AbortSignal }, value: string): Promise<void>;
  /** Reads the value of a resource or key from the scratch boundary. */
  read(resource: string, key?: string): ScratchRow;
  /** Stops the server. `await using` calls this automatically. */
  close(): Promise<void>;
}

/**
 * Starts Fenceline inside the test process, and resolves when it is ready.
 *
 * @throws TypeError if `leaseSeconds` is not an integer from 3 to 3600.
 * @throws Error if a manifest is unreadable or invalid.
 * @example
 * ```ts
 * await using dev = await startDev();
 * const holding = await acquire(dev.connect(), "shop/orders");
 * ```
 */
export const startDev = async ({
  leaseSeconds = 15,
  files = [],
  profilesFile,
}: DevOptions = {}): Promise<TestServer> => {
  if (!Number.isInteger(leaseSeconds) || leaseSeconds < 3 || leaseSeconds > 3600)
    throw new TypeError(`leaseSeconds is ${leaseSeconds}: expected an integer from 3 to 3600`);
  const manifests = files.flatMap((file) => readManifests(file).taken);
  const profiles = await readProfiles(profilesFile);
  const directory = mkdtempSync(path.join(tmpdir(), "fenceline-dev-"));
  const clock = makeMovableClock(systemClock);
  const dev = await runServer({
    folder: directory,
    port: 0,
    leaseSeconds,
    manifests,
    profiles,
    clock,
    random: systemRandom,
    onWarning: (text) => process.emitWarning(text, "FencelineWarning"),
    // The test controls shutdown, so install no signal handlers.
    process: { pid: process.pid, on: () => {}, exit: () => {} },
  });
  const clients = new Set<Client>();
  const holdings = new Set<ReturnType<Client["hold"]>>();
  const inject = (fault: DevFault) => async (holder: string | LockRef, ms?: number) => {
    const { resource, key }: LockRef = typeof holder === "string" ? { resource: holder } : holder;
    await dev.faults.inject(fault, resource, { key, ms: fault === "delay" ? ms : undefined });
  };
  const close = async () => {
    await dev.faults.resumeDelayed();
    await Promise.all([...holdings].map((holding) => holding.release()));
    for (const client of clients) client.close();
    await dev.stop();
    clock.clear();
    rmSync(directory, { recursive: true, force: true });
  };
  return {
    server: dev.found.server,
    caFile: dev.found.caFile,
    tokenFile: dev.found.tokenFile,
    env: { FENCELINE_DEV: directory },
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
    delay: inject("delay"),
    withhold: inject("withhold"),
    expire: inject("expire"),
    loseAnswer: inject("lose-answer"),
    async write(holding, value) {
      const { resource, key, token } = holding;
      const outcome = await dev.faults.deliverWrite(resource, String(token), () =>
        dev.scratch.write(resource, token as Token, value, key),
      );
      if (outcome === "written") return;
      const boundary = dev.scratch.boundary(resource);
      const marks = await boundary.marks();
      const keyMark = (await boundary.keys?.list())?.find((mark) => mark.key === key)?.token;
      const accepted = (key === undefined && marks.outcome === "ok" ? marks.granted : keyMark)?.toString();
      const detail = JSON.stringify({ resource, key, offered: token.toString(), accepted });
      const rejection = fenceRefusal({ code: sqlstates[outcome], detail });
      reportStaleToken([holding], rejection);
      throw rejection ?? new Error(outcome);
    },
    read(resource, key) {
      if (!resourceText.safeParse(resource).success)
        throw new TypeError(
          `${JSON.stringify(resource)} is not a valid resource name: use lowercase namespace/name`,
        );
      return dev.scratch.read(resource, key);
    },
    close,
    [Symbol.asyncDispose]: close,
  };
};
