/** Global simulated time, and per-process clocks that can drift and jump independently. */
import { monoTime, wallTime, type MonoTime } from "../../src/core/time.ts";
import { type Clock, sleepBy } from "../../src/runtime/clock.ts";

/**
 * Drains the microtask queue. nextTick runs only once the queue is empty, and is much cheaper than an event loop
 * iteration, which matters because a run does this thousands of times.
 */
const settle = (): Promise<void> => new Promise((resolve) => process.nextTick(resolve));

interface ScheduledTimer {
  at: number;
  order: number;
  fire: (() => void) | undefined;
}

export interface TrueTime {
  /** Milliseconds since the beginning. */
  now(): number;
  /** Schedules `fire` and returns a cancel function. */
  at(ms: number, fire: () => void): () => void;
  sleep(ms: number): Promise<void>;
  /** Fires timers in order up to `until`. */
  run(until: number): Promise<void>;
}

/** A heap by time, then by order of creation. */
const makeTimerHeap = () => {
  const heap: ScheduledTimer[] = [];
  const before = (a: ScheduledTimer | undefined, b: ScheduledTimer | undefined): boolean =>
    a !== undefined && b !== undefined && (a.at < b.at || (a.at === b.at && a.order < b.order));
  const swap = (i: number, j: number) => {
    const [a, b] = [heap[i], heap[j]];
    if (a === undefined || b === undefined) return;
    heap[i] = b;
    heap[j] = a;
  };
  return {
    first: (): ScheduledTimer | undefined => heap[0],
    push(due: ScheduledTimer) {
      heap.push(due);
      for (let i = heap.length - 1; i > 0; ) {
        const parent = (i - 1) >> 1;
        if (!before(heap[i], heap[parent])) return;
        swap(i, parent);
        i = parent;
      }
    },
    pop() {
      swap(0, heap.length - 1);
      heap.pop();
      for (let i = 0; ; ) {
        let least = i;
        for (const child of [2 * i + 1, 2 * i + 2]) if (before(heap[child], heap[least])) least = child;
        if (least === i) return;
        swap(i, least);
        i = least;
      }
    },
  };
};

/** More timers than this at one instant indicate a busy loop. */
const maxTimersPerInstant = 20_000;

export const makeTrueTime = (): TrueTime => {
  const dues = makeTimerHeap();
  let now = 0;
  let orders = 0;
  let steps = 0;

  const at = (ms: number, fire: () => void): (() => void) => {
    const due: ScheduledTimer = { at: Math.max(ms, now), order: orders++, fire };
    dues.push(due);
    return () => {
      due.fire = undefined;
    };
  };

  return {
    now: () => now,
    at,
    sleep: (ms) => new Promise((resolve) => void at(now + ms, resolve)),
    async run(until) {
      await settle();
      for (let due = dues.first(); due !== undefined && due.at <= until; due = dues.first()) {
        dues.pop();
        if (due.fire === undefined) continue;
        steps = due.at > now ? 0 : steps + 1;
        if (steps > maxTimersPerInstant)
          throw new Error(`simulated time is stuck at ${now} ms: timers are in a busy loop`);
        now = due.at;
        due.fire();
        await settle();
      }
      now = Math.max(now, until);
    },
  };
};

/** 2026-01-01T00:00:00Z, in milliseconds. */
const epochMs = 1_767_225_600_000;

/** A drift-free clock for components outside Fenceline. */
export const trueClock = (time: TrueTime): Clock => {
  const timer = (ms: number, fire: () => void) => time.at(time.now() + ms, fire);
  return {
    mono: () => monoTime(time.now()),
    wall: () => wallTime(BigInt(Math.round((epochMs + time.now()) * 1000))),
    timer,
    sleep: (ms, signal) => sleepBy(timer, ms, signal),
  };
};

/** A simulated OS process with its own clock. */
export interface Actor {
  readonly name: string;
  readonly clock: Clock;
  /** Resolves when the process can receive input: immediately if running, on resume if paused, never if killed. */
  gate(): Promise<void>;
  dead(): boolean;
  paused(): boolean;
  /** Simulates SIGSTOP: the clock keeps running, but timers and responses are deferred. */
  pause(): void;
  resume(): void;
  /** Simulates SIGKILL: pending waits never resolve. */
  kill(): void;
  /** Its wall clock jumps; its monotonic clock does not. */
  jump(ms: number): void;
  /** From now on its monotonic clock runs `rate` times as fast as true time. */
  setRate(rate: number): void;
}

interface Armed {
  due: MonoTime;
  fire: () => void;
  cancel: () => void;
}

/** Keeps rounding errors from firing a timer early. */
const grain = 1e-6;

/** Returns a new pending promise each time, because a shared one would retain all its waiters. */
export const never = (): Promise<never> => new Promise(() => {});

export const makeActor = (
  time: TrueTime,
  { name, rate: first = 1 }: { name: string; rate?: number },
): Actor => {
  const armed = new Set<Armed>();
  let rate = first;
  let base = { local: 0, at: time.now() };
  let wallOffset = 0;
  let state: "running" | "paused" | "dead" = "running";
  let late: (() => void)[] = [];
  let opened = Promise.withResolvers<void>();

  const is = (other: typeof state): boolean => state === other;

  const mono = (): MonoTime => monoTime(base.local + (time.now() - base.at) * rate);

  const arm = (entry: Armed) => {
    entry.cancel = time.at(time.now() + (entry.due - mono()) / rate + grain, () => {
      armed.delete(entry);
      if (state === "dead") return;
      if (state === "paused") late.push(entry.fire);
      else entry.fire();
    });
  };

  const timer = (ms: number, fire: () => void): (() => void) => {
    const state = { over: false };
    const once = () => {
      if (!state.over) fire();
    };
    const entry = { due: monoTime(mono() + Math.max(0, ms)), fire: once, cancel: () => {} };
    armed.add(entry);
    arm(entry);
    return () => {
      state.over = true;
      armed.delete(entry);
      entry.cancel();
    };
  };

  return {
    name,
    clock: {
      mono,
      wall: () => wallTime(BigInt(Math.round((epochMs + mono() + wallOffset) * 1000))),
      timer,
      sleep: (ms, signal) => sleepBy(timer, ms, signal),
    },
    async gate() {
      while (is("paused")) await opened.promise;
      if (is("dead")) await never();
    },
    dead: () => state === "dead",
    paused: () => state === "paused",
    pause() {
      if (state !== "running") return;
      state = "paused";
      opened = Promise.withResolvers<void>();
    },
    resume() {
      if (state !== "paused") return;
      state = "running";
      const due = late;
      late = [];
      for (const fire of due) time.at(time.now(), fire);
      opened.resolve();
    },
    kill() {
      state = "dead";
      for (const { cancel } of armed) cancel();
      armed.clear();
      late = [];
    },
    jump(ms) {
      wallOffset += ms;
    },
    setRate(next) {
      base = { local: mono(), at: time.now() };
      rate = next;
      for (const entry of armed) {
        entry.cancel();
        arm(entry);
      }
    },
  };
};
