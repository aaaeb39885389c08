import { collectDefaultMetrics, Gauge, Registry } from "prom-client";

/**
 * CPU, memory, event-loop and build metrics, under the names that Node.js dashboards expect. Call it once per process:
 * the event-loop and GC observers cannot be stopped.
 */
export const makeProcessMetrics = (version: string, revision: string): Registry => {
  const registry = new Registry();
  collectDefaultMetrics({ register: registry });
  new Gauge({
    name: "fenceline_build_info",
    help: "Always 1. The labels are the running version and its source revision.",
    labelNames: ["version", "revision"] as const,
    registers: [registry],
  }).set({ version, revision }, 1);
  return registry;
};
