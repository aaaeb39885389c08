/** What `fenceline dev` can do to a holder: what it is for, and what is said when it is done. */
export const devFaults = {
  pause: {
    help: "renew its lease no more, and let it believe that it is: as a process that was frozen",
    done: "is not renewed any more, and does not know it: the next one has it when its lease is over, or now by expire",
  },
  cut: { help: "break off each of its calls", done: "does not reach the coordinator any more" },
  resume: { help: "end pause and cut", done: "hears the truth with its next renewal" },
  expire: { help: "let its lease run out now", done: "has a lease that runs out: who waits takes over" },
  "lose-answer": {
    help: "carry out its next call, and lose the answer",
    done: "will get no answer to its next call, which is carried out",
  },
} as const;

export type DevFault = keyof typeof devFaults;

export const isDevFault = (text: string): text is DevFault => Object.hasOwn(devFaults, text);
