/** Matches injected faults to requests. */
import { type Call, type Match, matches } from "./call.ts";
import { type Fault, Faults } from "./fault.ts";
import type { Reply, Step } from "./steps.ts";

export interface Limits {
  /** Maximum number of requests affected. Default: unlimited. */
  times?: number;
  /** Number of matching requests to let through first. Default 0. */
  skip?: number;
  /** Probability that a matching request is affected, drawn from the proxy's seed. Default 1. */
  chance?: number;
}

export interface RequestFault extends Fault {
  /** Requests hit so far. */
  readonly hits: number;
  /** Resolves once `count` requests have been affected. Has no timeout. */
  hit(count?: number): Promise<void>;
}

/** A request barrier. Healing releases held requests and removes it. */
export interface Hold extends RequestFault {
  /** Number of requests currently held. */
  readonly waiting: number;
  /** Resolves once `count` requests are held. */
  arrived(count?: number): Promise<void>;
  /** Releases the currently held requests. Later ones are still held. */
  release(): void;
}

interface Rule {
  match: Match;
  step: Step;
  skip: number;
  times: number;
  chance: number;
  hits: number;
}

/** Promises that resolve when a counter reaches a threshold. */
class CounterWaiters {
  readonly #pending = new Set<() => void>();

  reaching(count: number, now: () => number): Promise<void> {
    return new Promise((resolve) => {
      const check = () => {
        if (now() < count) return;
        this.#pending.delete(check);
        resolve();
      };
      this.#pending.add(check);
      check();
    });
  }

  changed(): void {
    for (const check of this.#pending) check();
  }
}

export class Rules {
  readonly #rules = new Set<Rule>();
  readonly #faults = new Faults();
  readonly #random: () => number;
  readonly #hits = new CounterWaiters();

  constructor(random: () => number) {
    this.#random = random;
  }

  add(match: Match, step: Step, limits: Limits = {}, onHeal = () => {}): RequestFault {
    const { skip = 0, times = Number.POSITIVE_INFINITY, chance = 1 } = limits;
    const rule: Rule = { match, step, skip, times, chance, hits: 0 };
    this.#rules.add(rule);
    const fault = this.#faults.add(() => {
      this.#rules.delete(rule);
      onHeal();
    });
    return {
      heal: () => fault.heal(),
      [Symbol.dispose]: () => fault.heal(),
      get hits() {
        return rule.hits;
      },
      hit: (count = 1) => this.#hits.reaching(count, () => rule.hits),
    };
  }

  hold(match: Match, at: "request" | "answer", limits: Limits): Hold {
    const heldRequests = new Set<() => void>();
    const arrivals = new CounterWaiters();
    const release = () => {
      for (const go of heldRequests) go();
    };
    const waitForRelease = () =>
      new Promise<void>((resolve) => {
        const go = () => {
          heldRequests.delete(go);
          resolve();
        };
        heldRequests.add(go);
        arrivals.changed();
      });
    const step: Step = async (_call, forward) => {
      if (at === "request") await waitForRelease();
      const reply = await forward();
      if (at === "answer") await waitForRelease();
      return reply;
    };
    const fault = this.add(match, step, limits, release);
    return {
      heal: () => fault.heal(),
      [Symbol.dispose]: () => fault.heal(),
      hit: (count) => fault.hit(count),
      get hits() {
        return fault.hits;
      },
      get waiting() {
        return heldRequests.size;
      },
      arrived: (count = 1) => arrivals.reaching(count, () => heldRequests.size),
      release,
    };
  }

  /** Passes a request through every matching fault. */
  run(call: Call, forward: () => Promise<Reply>): Promise<Reply> {
    const met = [...this.#rules].filter((rule) => this.#meets(rule, call));
    if (met.length > 0) this.#hits.changed();
    return met.reduceRight<() => Promise<Reply>>(
      (next, { step }) =>
        () =>
          step(call, next),
      forward,
    )();
  }

  heal(): void {
    this.#faults.heal();
  }

  #meets(rule: Rule, call: Call): boolean {
    if (rule.hits >= rule.times || !matches(rule.match, call)) return false;
    if (rule.skip > 0) {
      rule.skip -= 1;
      return false;
    }
    if (rule.chance < 1 && this.#random() >= rule.chance) return false;
    rule.hits += 1;
    return true;
  }
}
