/** Faults that `fenceline dev` can inject into a holder, with their help and confirmation messages. */
export const devFaults = {
  pause: {
    help: "stop renewing the holder's lease without notifying it, as if its process were frozen",
    done: "is paused: its lease is no longer renewed; wait for it to expire, or run expire",
  },
  cut: { help: "drop every request from the holder", done: "can no longer reach the coordinator" },
  resume: { help: "undo pause and cut", done: "is resumed: its next renewal returns the real lease state" },
  expire: {
    help: "expire the holder's lease now",
    done: "has an expiring lease: the next waiter takes over",
  },
  "lose-answer": {
    help: "process the holder's next request but drop the response",
    done: "will get no response to its next request, which is still processed",
  },
} as const;

export type DevFault = keyof typeof devFaults;

export const isDevFault = (text: string): text is DevFault => Object.hasOwn(devFaults, text);
