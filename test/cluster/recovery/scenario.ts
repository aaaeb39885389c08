/**
 * Applies one event to all cells at once. Each cell has three workers:
 *
 * | worker | is granted the resource | afterwards |
 * | --- | --- | --- |
 * | first | before the backup | keeps writing with its token, which is current in the backup |
 * | old | after the backup | writes with its token once the new worker has been granted |
 * | new | after waiting through the event | finishes the work |
 */
import { apiVersion, keyOfLabel } from "../../../src/api/names.ts";
import { messageOf } from "../../../src/core/message.ts";
import { until } from "../../harness/local-cluster/process.ts";
import { environmentOf } from "../../harness/seaweedfs/server.ts";
import type { Held } from "../../support/fenceline/caller.ts";
import { buildSecret, secretReaderRbac } from "../postgres/support.ts";
import { Cell } from "./cell.ts";
import { describeFeature, type Feature } from "./features.ts";
import { namespace, namespaceManifest, type Site } from "./site.ts";

/** What an event can do to the site and its workers. */
export interface Scene {
  site: Site;
  cells: readonly Cell[];
  /** Applies the manifests, as a GitOps tool would. */
  applyManifests: () => Promise<void>;
  /** Call once, after taking the backup: grants tokens that the backup does not contain. */
  runOldWorkers: () => Promise<void>;
  /** The first call starts the new workers. Resolves when each has sent another acquire, or has been granted. */
  sendRequests: () => Promise<void>;
  /** Resolves when the new workers of the chosen cells have finished or failed. */
  awaitWorkers: (isChosen: (feature: Feature) => boolean) => Promise<unknown>;
}

export interface RecoveryEvent {
  /** Selects the event in `FENCELINE_RECOVERY`. */
  name: string;
  /** Why the event does not apply to a feature, if it does not. */
  whyNot?: (feature: Feature) => string | undefined;
  /** Whether the procedure stops the old workers, because the boundary is open to them until the next grant. */
  stopsWorkers?: (feature: Feature) => boolean;
  /** `spec.tokens.reserve`, if the default would hide the event behind the tokens that are reserved in a Lease. */
  reserve?: number;
  /** Whether the event restores the boundary's data, which loses the old worker's write. */
  restoresData?: (feature: Feature) => boolean;
  /** Whether the event deletes the data itself. */
  losesData?: (feature: Feature) => boolean;
  /** Runs before the resources are created. */
  prepare?: (site: Site) => Promise<void>;
  /** Causes the event and follows its documented procedure. */
  run(scene: Scene): Promise<void>;
}

/** What was stored and granted in a cell. */
export interface CellResult {
  feature: Feature;
  /** Why the work did not finish. */
  error?: string;
  tokens: bigint[];
  entries?: string[];
  resumedFrom?: string[];
  /** The responses to the last writes of the first and the old worker. */
  rejections?: string[];
  task?: { state: string | undefined; checkpoint: string | undefined };
}

const sharedManifests = ({ databases }: Site): object[] => [
  namespaceManifest,
  ...Object.entries(databases).map(([name, database]) =>
    buildSecret(namespace, name, database.url("issuer")),
  ),
  ...(["fenceline", "worker"] as const).map((user) => ({
    apiVersion: "v1",
    kind: "Secret",
    metadata: { namespace, name: `s3-${user}` },
    stringData: environmentOf(user),
  })),
  ...secretReaderRbac(namespace, ...Object.keys(databases), "s3-fenceline", "s3-worker"),
];

const untilKeyRemoved = ({ cluster }: Site, cell: Cell): Promise<void> =>
  cell.retry(async () => {
    const leases = `/apis/coordination.k8s.io/v1/namespaces/${namespace}/leases`;
    const text = await cluster.get(`${leases}?labelSelector=${keyOfLabel}=${cell.name}`);
    if ((JSON.parse(text) as { items: unknown[] }).items.length > 0) throw new Error("the key has a Lease");
  });

/** The workers of one cell. */
class Workers {
  readonly cell: Cell;
  readonly #superseded: Held[] = [];
  #granted = false;
  #result: Promise<CellResult> | undefined;

  constructor(cell: Cell) {
    this.cell = cell;
  }

  async runFirst(): Promise<void> {
    await this.cell.untilHealthy();
    this.#superseded.push(await this.cell.work("first", { outcome: "Moved" }));
  }

  async runOld(): Promise<void> {
    this.#superseded.push(await this.cell.work("old", this.cell.feature.task ? {} : { outcome: "Moved" }));
  }

  /** The old worker may still be the holder, so only the first one's write is stale at any time. */
  async sendRequests(firstWrites: boolean): Promise<void> {
    const { cell } = this;
    const [first] = this.#superseded;
    // A request that is already in flight does not count.
    const wanted = cell.acquires + (this.#result === undefined ? 1 : 2);
    this.#result ??= this.#runNew();
    if (first !== undefined && firstWrites) await cell.writeBlindly(first, "stale-during-event");
    await until(`an acquire of ${cell.resource}`, 60_000, () => this.#granted || cell.acquires >= wanted);
  }

  async #runNew(): Promise<CellResult> {
    const { feature, tokens } = this.cell;
    try {
      const onGrant = () => {
        this.#granted = true;
        return Promise.all(this.#superseded.map((held) => this.cell.writeBlindly(held, "stale-after-grant")));
      };
      await this.cell.work("new", { onGrant, outcome: "Succeeded" });
      return { feature, tokens };
    } catch (error) {
      this.#granted = true;
      return { feature, tokens, error: messageOf(error) };
    }
  }

  awaitNew(): Promise<CellResult> {
    if (this.#result === undefined) throw new Error("no caller waited during the event: call sendRequests");
    return this.#result;
  }

  /** Call after the procedure. Waits for the work, grants once more, and reads what was stored. */
  async finish(): Promise<CellResult> {
    const { cell } = this;
    const result = await this.awaitNew();
    if (result.error !== undefined) return result;
    try {
      await cell.untilHealthy();
      await cell.release(await cell.acquire());
      const rejections = await Promise.all(
        this.#superseded.map((held) => cell.boundary.write(held, "stale-after-recovery")),
      );
      const entries = await cell.boundary.read();
      const { resumedFrom } = cell;
      if (!cell.feature.task) return { ...result, rejections, entries };
      const { state, checkpoint } = (await cell.readTask()).status ?? {};
      return { ...result, rejections, entries, task: { state, checkpoint: checkpoint?.value }, resumedFrom };
    } catch (error) {
      return { ...result, error: messageOf(error) };
    }
  }
}

/** Removes the resources and tables of the previous event. */
const removeResources = async ({ cluster, databases }: Site): Promise<void> => {
  for (const plural of ["fencedtasks", "fencedresources"])
    await cluster.kubectl(["delete", "--raw", `/apis/${apiVersion}/namespaces/${namespace}/${plural}`]);
  const dropTables = `do $$ declare name text; begin
    for name in select tablename from pg_tables where schemaname = 'public' loop
      perform fenceline.unguard(name::regclass);
      execute format('drop table %I', name);
    end loop;
  end $$`;
  for (const database of Object.values(databases))
    await database.connect("postgres", (client) => client.query(dropTables));
};

/** Fenceline must be running, and is running afterwards. */
export const runScenario = async (
  site: Site,
  event: RecoveryEvent,
  features: readonly Feature[],
): Promise<CellResult[]> => {
  const ended = new AbortController();
  const cells = features.map(
    (feature, index) => new Cell(site, `${event.name}-${index}`, feature, ended.signal),
  );
  const all = cells.map((cell) => new Workers(cell));
  const each = async (step: (workers: Workers) => Promise<void>, chosen = all): Promise<void> => {
    await Promise.all(
      chosen.map((workers) =>
        step(workers).catch((cause: unknown) => {
          throw new Error(`${describeFeature(workers.cell.feature)}: ${messageOf(cause)}`, { cause });
        }),
      ),
    );
  };
  const applyManifests = () =>
    site.cluster.apply(
      ...sharedManifests(site),
      ...cells.flatMap((cell) => cell.buildManifests(event.reserve)),
    );
  const runOldWorkers = async () => {
    await each(
      async (workers) => {
        await workers.runOld();
        if (workers.cell.feature.keyed) await untilKeyRemoved(site, workers.cell);
      },
      all.filter(({ cell }) => !cell.feature.task),
    );
    // These come last, so that their leases have not expired when the event begins.
    await each(
      (workers) => workers.runOld(),
      all.filter(({ cell }) => cell.feature.task),
    );
  };
  const sendRequests = () =>
    each((workers) => workers.sendRequests(event.stopsWorkers?.(workers.cell.feature) !== true));
  const awaitWorkers: Scene["awaitWorkers"] = (isChosen) =>
    Promise.all(all.filter(({ cell }) => isChosen(cell.feature)).map((workers) => workers.awaitNew()));

  try {
    await removeResources(site);
    await event.prepare?.(site);
    for (const { boundary } of cells) await boundary.install?.();
    await applyManifests();
    await each((workers) => workers.runFirst());
    await event.run({ site, cells, applyManifests, runOldWorkers, sendRequests, awaitWorkers });
    return await Promise.all(all.map((workers) => workers.finish()));
  } finally {
    ended.abort();
  }
};
