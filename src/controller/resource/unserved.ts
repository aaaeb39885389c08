/** Resources that somebody waits for though they are free: there should never be one for long. */
import type { FencedResource } from "../../api/fenced-resource.ts";
import { elapsed, type MonoTime } from "../../core/time.ts";
import { keyOf } from "../../kube/leases.ts";
import type { Clock } from "../../runtime/clock.ts";
import { showsExpired } from "./status-mirror.ts";

const isWantedAndFree = ({ status }: FencedResource): boolean =>
  (status?.waiters ?? 0) > 0 &&
  (status?.holder === undefined || showsExpired(status.holder)) &&
  status?.conditions?.find(({ type }) => type === "Ready")?.status === "True";

/**
 * Counts those that have stood so, under one token, for longer than a coordinator lets the work of a last holder end. Time
 * runs from the first count that found it.
 */
export const makeUnservedCount = (
  clock: Pick<Clock, "mono">,
): ((resources: readonly FencedResource[]) => number) => {
  let since = new Map<string, MonoTime>();
  return (resources) => {
    const now = clock.mono();
    const before = since;
    since = new Map();
    return resources.filter(isWantedAndFree).filter(({ metadata, spec, status }) => {
      const key = `${keyOf(metadata)}/${status?.tokens?.granted}`;
      const start = before.get(key) ?? now;
      since.set(key, start);
      return elapsed(start, now) > (spec.lease.durationSeconds + spec.lease.lockDelaySeconds) * 1000;
    }).length;
  };
};
