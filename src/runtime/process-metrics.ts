import { collectDefaultMetrics, Gauge, Registry } from "prom-client";

/**
 * CPU, memory, event-loop and build metrics, under the names that Node.js dashboards expect. Call it once per process:
 * the event-loop and GC observers cannot be stopped.
 */
export const makeProcessMetrics = (version: string): Registry => {
  const registry = new Registry();
  collectDefaultMetrics({ register: registry });
  new Gauge({
    name: "fenceline_build_info",
    help: "Always 1. The label is the running version.",
    labelNames: ["version"] as const,
    registers: [registry],
  }).set({ version }, 1);
  return registry;
};
