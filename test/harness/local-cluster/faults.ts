/** An injected fault. Healing is idempotent. */
export interface Fault extends AsyncDisposable {
  readonly what: string;
  heal(): Promise<void>;
}

/** Tracks active faults so that `afterEach` can heal them in reverse order. */
export class Faults {
  readonly #open = new Set<Fault>();

  add(what: string, undo: () => Promise<void>): Fault {
    const heal = async () => {
      if (this.#open.delete(fault)) await undo();
    };
    const fault: Fault = { what, heal, [Symbol.asyncDispose]: heal };
    this.#open.add(fault);
    return fault;
  }

  /** Tries to heal every fault, then throws any errors together. */
  async healAll(): Promise<void> {
    const errors: unknown[] = [];
    for (const fault of [...this.#open].toReversed()) await fault.heal().catch((error) => errors.push(error));
    if (errors.length > 0) throw new AggregateError(errors, "could not heal the cluster");
  }
}
