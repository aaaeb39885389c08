import { fencedResourceKind } from "../kube/kinds.ts";
import { makeQueue } from "../kube/work-queue.ts";
import type { KubeClient } from "../kube/types.ts";
import type { RuntimeDeps } from "../runtime/deps.ts";

export interface WaiterStatus {
  /** `waiting` attempts wait for `namespace/name` on this replica, `first` before others. Returns at once. */
  note: (resource: string, waiting: number, first?: readonly string[]) => void;
  /** Takes back what this replica has written, as far as `signal` lets it. */
  clear(signal: AbortSignal): Promise<void>;
}

interface Waiting {
  waiting: number;
  first: readonly string[];
}
const nobody: Waiting = { waiting: 0, first: [] };

/** At most one write per resource in this time. */
const pauseMs = 1_000;

/** While somebody waits the count is written again, so that the controller can see that this replica lives. */
const repeatMs = 30_000;

/**
 * Writes to `status.waitersByReplica` how many wait here, off the request path. It is for people: what cannot be written is
 * tried again with the next change, and nothing waits for it.
 */
export const makeWaiterStatus = (
  deps: RuntimeDeps & { client: Pick<KubeClient, "patchStatus">; replica: string },
): WaiterStatus => {
  const { client, log, replica } = deps;
  const wanted = new Map<string, Waiting>();
  const written = new Map<string, number>();
  let beat = 0;

  const write = async (resource: string, { waiting, first }: Waiting, signal?: AbortSignal) => {
    const [namespace, name = ""] = resource.split("/");
    const entry = waiting === 0 ? null : { count: waiting, names: first, beat: (beat += 1) };
    const patch = { status: { waitersByReplica: { [replica]: entry } } };
    try {
      const result = await client.patchStatus(fencedResourceKind, { namespace, name }, patch, signal);
      if (result.outcome === "ok" || result.outcome === "gone") written.set(resource, waiting);
      else log.debug({ resource, error: result.message }, "number of waiters not written");
    } catch (error) {
      log.debug({ resource, error: String(error) }, "number of waiters not written");
    }
  };

  const queue = makeQueue({
    ...deps,
    name: "waiters",
    // A slow API server makes many wait, and these writes must not delay the grants that end it. Whoever is granted by then
    // is not counted at all.
    concurrency: 1,
    async reconcile(resource) {
      const now = wanted.get(resource) ?? nobody;
      if (now.waiting === 0 && (written.get(resource) ?? 0) === 0) {
        wanted.delete(resource);
        written.delete(resource);
        return {};
      }
      await write(resource, now);
      return { requeueAfterMs: repeatMs };
    },
  });

  return {
    note(resource, waiting, first = []) {
      wanted.set(resource, { waiting, first });
      queue.addAfter(resource, pauseMs);
    },
    async clear(signal) {
      await queue.drain(signal);
      const left = [...written].filter(([, waiting]) => waiting > 0).map(([resource]) => resource);
      await Promise.all(left.map((resource) => write(resource, nobody, signal)));
    },
  };
};
