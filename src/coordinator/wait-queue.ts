import { EventEmitter } from "node:events";
import { waitersNamed } from "../api/fenced-resource.ts";
import type { HolderId } from "../core/lease.ts";
import type { Clock } from "../runtime/clock.ts";

/** How many may wait at once. */
export interface WaitLimits {
  perResource: number;
  /** Of one identity, for one resource. */
  perIdentity: number;
  /** Entries with an open request. Those between two long polls do not count: one caller could keep thousands. */
  total: number;
}

export const waitLimits: WaitLimits = { perResource: 256, perIdentity: 16, total: 10_000 };

/** How long an entry is kept for its attempt between two long polls. */
const entryKeptMs = 5_000;

interface QueueEntry {
  me: HolderId;
  identity: string;
  /** What people call it. */
  name: string;
  /** Open long polls of this attempt; at 0 the entry is kept for {@link entryKeptMs}. */
  polls: number;
  /** One of them left for good: the entry is removed when the last one ends. */
  over: boolean;
  cancelExpiry: (() => void) | undefined;
}

/** One poll's place in the queue of one resource. */
export interface Ticket {
  /** How many attempts on this replica come first. */
  ahead(): number;
  /** Leaves for good: granted, or refused for a reason that waiting does not change. */
  leave(): void;
  /** Leaves the poll; the entry stays for a while, unless another poll left it for good. */
  pause(): void;
}

/**
 * Who waits for what on this replica: first in, first out per resource. Over replicas there is no order; only the head
 * of each queue tries the compare-and-set.
 */
export interface WaitQueues {
  /** An entry at the end, or the attempt's own where it has one. Undefined: too many wait. */
  join(resource: string, me: HolderId, identity: string, name?: string): Ticket | undefined;
  /** Attempts that wait for the resource on this replica. */
  count(resource: string): number;
  total(): number;
  /** Calls `wake` whenever the queue of the resource changed. Returns what ends it. */
  onChange(resource: string, wake: () => void): () => void;
}

/** `counted` hears how many wait for a resource, and what the first of them are called, whenever that changed. */
export const makeWaitQueues = (
  clock: Clock,
  counted: (resource: string, waiting: number, first: readonly string[]) => void,
  limits: WaitLimits = waitLimits,
): WaitQueues => {
  const queues = new Map<string, QueueEntry[]>();
  const changes = new EventEmitter().setMaxListeners(0);
  let total = 0;
  let occupied = 0;

  const changed = (resource: string) => {
    changes.emit(resource);
    const queue = queues.get(resource) ?? [];
    const first = queue.slice(0, waitersNamed).map(({ name }) => name);
    counted(resource, queue.length, first);
  };

  /** Once for each entry: when its last poll leaves for good, or when nobody came back to it. */
  const remove = (resource: string, queue: QueueEntry[], entry: QueueEntry) => {
    entry.cancelExpiry?.();
    queue.splice(queue.indexOf(entry), 1);
    total -= 1;
    if (queue.length === 0) queues.delete(resource);
    changed(resource);
  };

  const keep = (resource: string, queue: QueueEntry[], entry: QueueEntry) => {
    entry.cancelExpiry = clock.timer(entryKeptMs, () => {
      remove(resource, queue, entry);
    });
  };

  return {
    join(resource, me, identity, name = identity) {
      const queue = queues.get(resource) ?? [];
      let entry = queue.find((other) => other.me === me);
      if (entry === undefined) {
        const own = queue.filter((other) => other.identity === identity).length;
        if (queue.length >= limits.perResource || own >= limits.perIdentity || occupied >= limits.total)
          return undefined;
        entry = { me, identity, name, polls: 0, over: false, cancelExpiry: undefined };
        queue.push(entry);
        queues.set(resource, queue);
        total += 1;
        changed(resource);
      }
      const mine = entry;
      mine.cancelExpiry?.();
      mine.over = false;
      mine.polls += 1;
      if (mine.polls === 1) occupied += 1;
      let attached = true;
      const detach = () => {
        if (!attached) return;
        attached = false;
        mine.polls -= 1;
        if (mine.polls > 0) return;
        occupied -= 1;
        if (mine.over) remove(resource, queue, mine);
        else keep(resource, queue, mine);
      };
      return {
        ahead: () => Math.max(0, queue.indexOf(mine)),
        leave() {
          if (attached) mine.over = true;
          detach();
        },
        pause: detach,
      };
    },
    count: (resource) => queues.get(resource)?.length ?? 0,
    total: () => total,
    onChange(resource, wake) {
      changes.on(resource, wake);
      return () => changes.off(resource, wake);
    },
  };
};
