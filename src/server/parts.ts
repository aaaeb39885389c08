/** Connects the coordinator and controller to their shared watches, token stores and boundaries. */
import type { ResourceStates } from "../boundary/definition.ts";
import { type DriverOverrides, startBoundaries } from "../boundary/registry.ts";
import { makeController } from "../controller/resource/controller.ts";
import type { StartChecks } from "../controller/task/start-facts.ts";
import { makeCoordinator } from "../coordinator/coordinator.ts";
import { makeLeaseCache } from "../coordinator/lease-cache.ts";
import { makeResourceUse } from "../coordinator/resource-use.ts";
import { makeResourceReader, makeStateReader } from "../coordinator/resources.ts";
import { makeAuth } from "../coordinator/routes/auth.ts";
import { makeTaskResources } from "../coordinator/routes/task-resource.ts";
import { makePeerWaiters } from "../coordinator/waiting/peer-waiters.ts";
import { makeReopeningPrompt } from "../coordinator/waiting/reopening.ts";
import { makeWaiterStatus } from "../coordinator/waiting/waiter-status.ts";
import { makeWaitingEvents } from "../coordinator/waiting/events.ts";
import type { ResourceSpec } from "../core/resource.ts";
import { makeEventRecorder } from "../kube/events.ts";
import { makeLeases } from "../kube/leases.ts";
import { makeOutageDetector } from "../kube/outages.ts";
import type { KubeClient } from "../kube/types.ts";
import { centralLogin, makeCentral } from "../token-store/central.ts";
import { saveHistory } from "../postgres/statements/history.ts";
import { makePostgresStore } from "../token-store/postgres.ts";
import { withRecordedLimit } from "../token-store/recorded-limit.ts";
import { makeStatusStore } from "../token-store/status.ts";
import { makeTasks } from "../task-store/tasks.ts";
import { inject } from "../webhook/inject.ts";
import { makeWatches, type WatchDeps, type Watches } from "./watches.ts";
import type { Certificates } from "../certificates/certificates.ts";

/** Dependencies shared by all server components. */
export interface Base extends WatchDeps {
  client: KubeClient;
}

/** Creates the token stores: FencedSequence status and, if configured, the installation's database. */
const makeStores = ({ config, client, clock, random, log }: Base, issuer: string, { sequences }: Watches) => {
  const status = makeStatusStore({ client, issuer, clock, random, watched: sequences });
  const central =
    config.database === undefined ? undefined : makeCentral(centralLogin(config, client), clock);
  const postgres =
    central &&
    withRecordedLimit(makePostgresStore({ database: central, issuer, clock, random }), {
      client,
      issuer,
      log,
    });
  return {
    storeOf: ({ store }: Pick<ResourceSpec, "store">) => (store === "Status" ? status : postgres),
    central,
    end: async () => central?.end(),
  };
};

/** Coordinator and controller, over the same watches, stores and boundaries. */
export const makeParts = (
  base: Base,
  { issuer, replica, certificates }: ReplicaContext,
  local: { drivers: DriverOverrides } | undefined,
) => {
  const { config, client, clock } = base;
  const outages = makeOutageDetector({ ...base, namespace: config.namespace });
  const cache = makeLeaseCache(clock, outages);
  const watches = makeWatches(
    base,
    { cache, outages },
    {
      changed(resource) {
        peers.update(resource);
        controller.changed(resource);
      },
      leaseChanged: (lock, lease) => use.record(lock, lease),
      keyChanged: (lock, lease, change) => controller.keyChanged(lock, lease, change),
      inNamespace: (namespace) => certificates.changed(namespace),
      regressed: () => controller.regressed(),
    },
  );
  const { resources } = watches;
  const use = makeResourceUse({ clock, cache, resources });
  const states: ResourceStates = {
    isActive: (resource) => use.isActive(resource),
    isFailing: (resource) => controller.isBoundaryFailing(resource),
  };
  const stores = makeStores(base, issuer, watches);
  const events = makeEventRecorder({ ...base, controller: "fenceline", instance: replica });
  const shared = {
    ...base,
    leases: makeLeases(client),
    outages,
    storeOf: stores.storeOf,
    boundaries: startBoundaries(
      {
        ...base,
        issuer,
        namespace: config.namespace,
        states,
        database: stores.central,
        transport: local === undefined ? base.transport : undefined,
        s3Endpoints: config.s3?.allowedEndpoints,
      },
      local?.drivers,
    ),
  };
  const { central } = stores;
  const controller = makeController({
    ...shared,
    events,
    issuer,
    caches: watches,
    saveHistory:
      central && ((resource, entries, signal) => central.run(saveHistory(resource, entries), { signal })),
  });
  const waiters = makeWaiterStatus({ ...base, replica });
  const source = { client, watched: resources, namespaces: config.watchNamespaces };
  const reading = { ...shared, resources: makeResourceReader(source), cache };
  const peers = makePeerWaiters({ replica, clock, cache, resources });
  const coordinator = makeCoordinator(reading, {
    peers,
    onWaiting: waiters.note,
    onWait: makeWaitingEvents({ events, resources }),
  });
  const taskResources = makeTaskResources(
    reading,
    makeReopeningPrompt({ clock, waiters, hasWaiters: (resource) => coordinator.waiting(resource) > 0 }),
  );
  const tasks = makeTasks({ ...base, events, resources: taskResources });
  const state = makeStateReader(source, { cache, clock, coordinator });
  return {
    cache,
    watches,
    stores,
    events,
    shared,
    reading,
    controller,
    waiters,
    coordinator,
    state,
    tasks,
    taskResources,
  };
};

export type Parts = ReturnType<typeof makeParts>;

/** Identifies this replica and its cluster. */
export interface ReplicaContext {
  issuer: string;
  replica: string;
  certificates: Certificates;
}

/** Lets the task controller predict the decisions of the coordinator and the webhook about a waiting attempt. */
export const makeStartChecks = ({ config, client, clock }: Base, { watches }: Parts): StartChecks => {
  // Its cache limits the reviews to one per ServiceAccount and resource, however many tasks wait.
  const auth = makeAuth({ client, clock });
  return {
    findResource: (resource) => watches.resources.get(resource),
    async mayAcquire(serviceAccount, resource) {
      const { namespace } = resource;
      const username = `system:serviceaccount:${namespace}:${serviceAccount}`;
      const groups = [
        "system:authenticated",
        "system:serviceaccounts",
        `system:serviceaccounts:${namespace}`,
      ];
      const who = { identity: username, user: { username, uid: "", groups, extra: {} }, pod: undefined };
      return (await auth.authorize(who, "acquire", resource)) === undefined;
    },
    findInjectionError(podTemplate) {
      const injection = config.injection && inject(podTemplate, config.injection);
      return injection?.outcome === "rejected" ? injection.message : undefined;
    },
  };
};
