import { after, elapsed, type MonoTime, wallTime } from "../core/time.ts";
import { type Clock, sleepBy } from "../runtime/clock.ts";

/** A real-time clock that tests can advance. */
export interface MovableClock extends Clock {
  /** Advances by `ms` and resolves after firing the timers that become due, in order. */
  advance(ms: number): Promise<void>;
  /** Cancels all timers, which would otherwise keep the test process alive. */
  clear(): void;
}

interface Timer {
  due: MonoTime;
  fire: () => void;
  cancel: () => void;
}

export const makeMovableClock = (system: Clock): MovableClock => {
  const timers = new Set<Timer>();
  let ahead = 0;
  const mono = () => after(system.mono(), ahead);

  const start = (entry: Timer) => {
    entry.cancel = system.timer(elapsed(mono(), entry.due), () => {
      timers.delete(entry);
      entry.fire();
    });
  };

  const timer = (ms: number, fire: () => void): (() => void) => {
    const entry: Timer = { due: after(mono(), Math.max(0, ms)), fire, cancel: () => {} };
    timers.add(entry);
    start(entry);
    return () => {
      timers.delete(entry);
      entry.cancel();
    };
  };

  const nextDue = (until: MonoTime): Timer | undefined =>
    [...timers].filter(({ due }) => due <= until).toSorted((a, b) => a.due - b.due)[0];

  return {
    mono,
    wall: () => wallTime(system.wall() + BigInt(Math.round(ahead * 1000))),
    timer,
    sleep: (ms, signal) => sleepBy(timer, ms, signal),
    clear() {
      for (const entry of timers) entry.cancel();
      timers.clear();
    },
    async advance(ms) {
      const until = after(mono(), ms);
      for (let entry = nextDue(until); entry; entry = nextDue(until)) {
        timers.delete(entry);
        entry.cancel();
        ahead += Math.max(0, elapsed(mono(), entry.due));
        entry.fire();
        // Let the promise callbacks triggered by the timer run.
        await system.sleep(0);
      }
      ahead += Math.max(0, elapsed(mono(), until));
      // Reschedule the remaining timers against the advanced clock.
      for (const entry of timers) {
        entry.cancel();
        start(entry);
      }
      await system.sleep(0);
    },
  };
};
