/** Faults that `fenceline dev` can inject into a holder, with their help and confirmation messages. */
export const devFaults = {
  pause: {
    help: "stop renewing the holder's lease without notifying it, as if its process were frozen",
    done: "is paused: its lease is no longer renewed; wait for it to expire, or run expire",
  },
  cut: { help: "drop every request from the holder", done: "can no longer reach the coordinator" },
  delay: {
    help: "delay each request from the holder",
    done: "is slow: each request is delayed until resume",
  },
  withhold: {
    help: "hold back the holder's requests and deliver them late, on resume",
    done: "has its requests held back: resume delivers them",
  },
  resume: {
    help: "undo pause, cut, delay and withhold",
    done: "is resumed: its next renewal returns the real lease state",
  },
  expire: {
    help: "expire the holder's lease now",
    done: "has an expired lease, unless it renews it: the next waiter takes over",
  },
  "lose-answer": {
    help: "process the holder's next request but drop the response",
    done: "will get no response to its next request, which is still processed",
  },
} as const;

export const defaultDelayMs = 1000;

export type DevFault = keyof typeof devFaults;

export const isDevFault = (text: string): text is DevFault => Object.hasOwn(devFaults, text);
