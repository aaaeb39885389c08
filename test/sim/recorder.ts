/** Records a run's history. Timestamps increase strictly, even while simulated time does not advance. */
import { leaseAnnotations } from "../../src/api/names.ts";
import { leaseKind } from "../../src/kube/kinds.ts";
import { readLease } from "../../src/kube/leases.ts";
import { grantedToken } from "../../src/core/lease.ts";
import type { CommitEvent, HistoryEvent } from "../harness/history-checker/history.ts";
import type { Commit } from "../../src/dev/memapi/history.ts";
import type { TrueTime } from "./time.ts";

/** Much smaller than any delay, but larger than floating-point rounding error. */
const tick = 1e-6;

export interface Recorder {
  history: HistoryEvent[];
  stamp(): number;
  note<E extends HistoryEvent>(event: E): E;
}

export const makeRecorder = (time: TrueTime): Recorder => {
  const history: HistoryEvent[] = [];
  let last = 0;
  return {
    history,
    stamp() {
      last = Math.max(last + tick, time.now());
      return last;
    },
    note(event) {
      history.push(event);
      return event;
    },
  };
};

/** Converts a commit to a history event. Returns undefined unless the object is a FencedResource's Lease. */
export const leaseCommit = (
  { revision: version, now, last, resource }: Commit,
  at: number,
  boundaryName: (leaseUid: string, hash: string | undefined) => string | undefined,
): CommitEvent | undefined => {
  if (!resource.startsWith("leases.")) return undefined;
  const name = last.metadata.annotations?.[leaseAnnotations.resource];
  const { namespace } = last.metadata;
  if (name === undefined || namespace === undefined) return undefined;
  const of = `${namespace}/${name}`;
  if (now === undefined) return { kind: "commit", resource: of, at, version, lease: undefined };
  const { view, object } = readLease(leaseKind.parse(now), { namespace, name });
  return {
    kind: "commit",
    resource: of,
    at,
    version,
    lease: {
      uid: view.uid,
      holder: view.holder,
      token: grantedToken(view),
      durationSeconds: view.durationSeconds,
      renewTime: object.spec.renewTime,
      boundary: boundaryName(view.uid, view.boundary),
      binding: view.boundary,
    },
  };
};
