/**
 * `fenceline agent`: the sidecar that holds a pod's leases. It has no Kubernetes permissions, and imports no
 * third-party library because it runs in every worker pod.
 */
import path from "node:path";
import { AgentConfigError, lostExitCode, readAgentConfig } from "../api/config/agent.ts";
import { makeCoordinatorClient } from "../holder/client.ts";
import { makeHolder } from "../holder/holder.ts";
import { makeTaskClient } from "../holder/task-client.ts";
import type { Clock, Random } from "../runtime/clock.ts";
import { makeHttpClient } from "../runtime/http/client.ts";
import { makeLifecycle, type ProcessLike } from "../runtime/lifecycle.ts";
import { makeLineLogger } from "../runtime/line-logger.ts";
import type { Moments } from "../runtime/saved-deadline.ts";
import { makeAppFiles, makeSkipMarker } from "./files.ts";
import { installLauncher, makeTokenPublisher } from "./launcher.ts";
import { serveLocalApi } from "./local-api.ts";
import { openSavedHolds } from "./saved-holds.ts";
import { serveProbes } from "./probes.ts";
import { makePodHolds } from "./pod-holds.ts";
import { makePodTask } from "./pod-task.ts";
import { makeResourceHold } from "./resource-hold.ts";
import { makePodReader } from "./pod-watch.ts";
import { makeStartGate } from "./start-gate.ts";
import { messageOf } from "../core/message.ts";

export interface AgentEnvironment {
  env: Readonly<Record<string, string | undefined>>;
  clock: Clock;
  random: Random;
  moments: Moments;
  process: ProcessLike;
  stderr: { write(text: string): unknown };
  /** Runs a full garbage collection. */
  collect: () => void;
}

/** Interval between forced garbage collections. */
const gcIntervalMs = 15 * 60_000;

/** The kubelet allows at least 2 s before SIGKILL. Leases that are not released in time expire. */
const releaseTimeoutMs = 1800;

/** Runs until stopped. A startup failure exits without releasing leases, because the application may be running. */
export const runAgent = async (environment: AgentEnvironment): Promise<void> => {
  try {
    await serve(environment);
  } catch (error) {
    const message = messageOf(error);
    environment.stderr.write(`fenceline agent: ${message}\n`);
    environment.process.exit(error instanceof AgentConfigError ? 2 : 1);
  }
};

const serve = async (environment: AgentEnvironment): Promise<void> => {
  const { env, clock, random, moments, process, collect } = environment;
  const config = readAgentConfig(env);
  const log = makeLineLogger({ level: config.logLevel, clock });
  const http = makeHttpClient({
    server: config.server,
    caFile: config.caFile,
    bearerFile: config.tokenFile,
    clock,
  });
  const holder = makeHolder({ client: makeCoordinatorClient({ http, clock }), clock, random, log });
  const saved = openSavedHolds(config.stateDir);
  if (!config.optedIn)
    log.warn({}, "the pod has no fenceline.dev/inject label; its containers run without a token");
  const holds = (config.optedIn ? config.resources : []).map((name) =>
    makeResourceHold(config.namespace, name, {
      holder,
      saved,
      moments,
      files: makeAppFiles(path.join(config.dir, name)),
      random,
      log,
      label: config.label,
      key: config.key,
      usesConnectionTokens: config.connectionTokens,
    }),
  );
  const [hold] = holds;
  const task =
    config.task === undefined || hold === undefined
      ? undefined
      : makePodTask({
          ...config.task,
          hold,
          folder: path.join(config.dir, hold.name),
          tasks: makeTaskClient({ http, clock }),
          saved,
          clock,
          random,
          log,
        });
  if (config.launcher !== undefined) installLauncher(config.launcher, config.dir);
  const skip = makeSkipMarker(config.dir);
  const podHolds = makePodHolds({
    ...config,
    holds,
    saved,
    skip,
    task,
    clock,
    random,
    log,
    startGate: config.startGateDir === undefined ? undefined : makeStartGate(config.startGateDir, log),
    readPod: makePodReader({ http, clock }),
    publishTokens: config.connectionTokens ? makeTokenPublisher(config.dir, holds, log) : undefined,
    // A process keeps its connection tokens, so a new lease is useless until it has exited.
    stopsOnLoss:
      config.connectionTokens ||
      (config.onLoss === "Terminate" && ![...config.probeTargets.values()].includes(null)),
  });
  const followGrants =
    config.gateway &&
    (await (
      await import("./gateway-urls.ts")
    ).openGatewayUrls(config.gateway, { ...config, holds, saved, log }));
  // It listens before the startup probe can pass, so that the application's first request succeeds.
  const locks =
    config.onDemand === undefined || !config.optedIn
      ? undefined
      : await (await import("./on-demand.ts")).servePodLocks(config.onDemand, config, {
          http,
          clock,
          random,
          log,
        });
  const lifecycle = makeLifecycle({
    clock,
    log,
    process,
    exitCode() {
      const view = hold?.view();
      // The controller releases a pod's lease only after its application has finished, so that is not a loss.
      const isLost = view?.state === "lost" && view.reason !== "released" && !podHolds.exitedBeforeLoss();
      return task !== undefined && isLost ? lostExitCode : 0;
    },
  });
  // An open lock request shows that the application is still running. The kubelet's SIGKILL bounds this step.
  if (locks !== undefined) lifecycle.onStop("application", Infinity, () => locks.drain());
  lifecycle.onStop("leases", releaseTimeoutMs, () => podHolds.end());
  if (locks !== undefined) lifecycle.onStop("locks on demand", Infinity, () => locks.close("stopped"));
  podHolds.start();
  followGrants?.();
  const [local, probes] = await Promise.all([
    serveLocalApi(config.localPort, { podHolds, task, http, clock, moments }),
    serveProbes(config, podHolds, log),
  ]);
  const { wait, onLoss } = config;
  log.info({ port: local.port, probePort: probes.port, locksUrl: locks?.url, wait, onLoss }, "serving");
  const collectPeriodically = (): void => {
    collect();
    clock.timer(gcIntervalMs, collectPeriodically);
  };
  collectPeriodically();
};
