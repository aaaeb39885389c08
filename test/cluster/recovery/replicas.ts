/** Fenceline's processes: two controllers and a gateway, under the chart's service accounts. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import path from "node:path";
import { createInterface } from "node:readline";
import { leaderLease, systemNamespace } from "../../../src/api/names.ts";
import { childEnvironment } from "../../harness/local-cluster/config.ts";
import type { Lab } from "../../harness/local-cluster/lab.ts";
import { until } from "../../harness/local-cluster/process.ts";
import { type Caller, makeCaller } from "../../support/fenceline/caller.ts";
import {
  accountKubeconfig,
  type Controller,
  coordinatorCertificate,
  fenceline,
  startController,
} from "../../support/fenceline/install.ts";
import { type GatewayCaller, gatewayCaller } from "../../support/gateway/caller.ts";
import type { MovableDatabase } from "./database.ts";

interface ReplicaSettings {
  cluster: Lab;
  central: MovableDatabase;
  s3Endpoint: string;
  upstream: string;
  /** The workers' bearer token. */
  bearer: string;
}

const writePrivate = async (cluster: Lab, name: string, text: string): Promise<string> => {
  const file = path.join(cluster.folder, name);
  await writeFile(file, text, { mode: 0o600 });
  return file;
};

const startGateway = async ({ cluster, central, upstream, bearer }: ReplicaSettings, program: string) => {
  const { cert, key } = coordinatorCertificate();
  const address = { host: "127.0.0.1", port: 0 };
  const config = {
    kubeconfig: {
      file: await accountKubeconfig(cluster, { namespace: systemNamespace, sa: "fenceline-gateway" }),
    },
    certificate: {
      certFile: await writePrivate(cluster, "gateway.crt", cert),
      keyFile: await writePrivate(cluster, "gateway.key", key),
    },
    database: { urlFile: await writePrivate(cluster, "ledger.url", central.url("worker")) },
    listen: address,
    ops: address,
    allowedUpstreams: [upstream],
  };
  const file = await writePrivate(cluster, "gateway.yaml", JSON.stringify(config));
  const child = spawn(process.execPath, [program, "gateway", "--config", file], {
    env: childEnvironment(),
    stdio: ["ignore", "ignore", "pipe"],
  });
  const log: string[] = [];
  createInterface({ input: child.stderr }).on("line", (line) => log.push(line));
  const exited = once(child, "exit");
  const serving = await until("the gateway to serve", 90_000, () => {
    if (child.exitCode !== null) throw new Error(`the gateway exited during startup:\n${log.join("\n")}`);
    return log.find((line) => line.includes('"msg":"serving"'));
  });
  const { port } = JSON.parse(serving) as { port: number };
  return {
    replica: "gateway",
    log,
    caller: gatewayCaller(`https://127.0.0.1:${port}`, cert, {
      "fenceline-authorization": `Bearer ${bearer}`,
    }),
    async kill() {
      child.kill("SIGKILL");
      await exited;
    },
  };
};

interface ControllerReplica {
  controller: Controller;
  caller: Caller;
}

export class Replicas implements AsyncDisposable {
  readonly #settings: ReplicaSettings;
  readonly #processes: Pick<Controller, "replica" | "log" | "kill">[] = [];
  #running: { leader: ControllerReplica; standby: ControllerReplica; gateway: GatewayCaller } | undefined;

  constructor(settings: ReplicaSettings) {
    this.#settings = settings;
  }

  get #current() {
    if (this.#running === undefined) throw new Error("Fenceline is not running");
    return this.#running;
  }

  get running(): boolean {
    return this.#running !== undefined;
  }

  /** The controller that is not the leader, so that grants race with the leader's repairs. */
  get coordinator(): Caller {
    return this.#current.standby.caller;
  }

  get gateway(): GatewayCaller {
    return this.#current.gateway;
  }

  /** `program` is the CLI of the release to run, and `overrides` changes the configuration of its controllers. */
  async start(program = fenceline, overrides: object = {}): Promise<void> {
    const { cluster, central, s3Endpoint, bearer } = this.#settings;
    // Otherwise the election would wait for the previous leader's Lease to expire.
    await cluster.kubectl(["delete", "lease", leaderLease, "-n", systemNamespace, "--ignore-not-found"]);
    const config = {
      database: { urlFile: await writePrivate(cluster, "central.url", central.url("issuer")) },
      s3: { allowedEndpoints: [s3Endpoint] },
      ...overrides,
    };
    const track = <T extends Pick<Controller, "replica" | "log" | "kill">>(process: T): T => {
      this.#processes.push(process);
      return process;
    };
    const [a, b, gateway] = await Promise.all([
      startController(cluster, { replica: "a", config, program }).then(track),
      startController(cluster, { replica: "b", config, program }).then(track),
      startGateway(this.#settings, program).then(track),
    ]);
    const withCaller = (controller: Controller) => ({
      controller,
      caller: makeCaller({ ...controller, bearer }),
    });
    this.#running = { leader: withCaller(a), standby: withCaller(b), gateway: gateway.caller };
    await this.findLeader();
  }

  /** Reads which replica leads. An outage of the control plane can change that. */
  async findLeader(): Promise<void> {
    const { cluster } = this.#settings;
    const lease = `/apis/coordination.k8s.io/v1/namespaces/${systemNamespace}/leases/${leaderLease}`;
    const elected = await until("a leader", 60_000, async () => {
      const text = await cluster.get(lease).catch(() => "");
      return /"holderIdentity":"(a|b)\//.exec(text)?.[1];
    });
    const { leader, standby, gateway } = this.#current;
    if (elected === standby.controller.replica) this.#running = { leader: standby, standby: leader, gateway };
  }

  /** Kills every process, and saves its log with those of the cluster. */
  async kill(): Promise<void> {
    const running = this.#running;
    this.#running = undefined;
    await Promise.all(this.#processes.map((process) => process.kill()));
    await Promise.all([
      running?.leader.caller.close(),
      running?.standby.caller.close(),
      running?.gateway.close(),
    ]);
    for (const { replica, log } of this.#processes.splice(0))
      await writeFile(
        path.join(this.#settings.cluster.folder, `logs/${replica}.log`),
        `${log.join("\n")}\n`,
        {
          flag: "a",
        },
      );
  }

  /** Runs `run` while the leader can repair nothing. */
  async withLeaderPaused(run: () => Promise<void>): Promise<void> {
    const { child } = this.#current.leader.controller;
    child.kill("SIGSTOP");
    try {
      await run();
    } finally {
      child.kill("SIGCONT");
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.kill();
  }
}
