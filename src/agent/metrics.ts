/** The agent's Prometheus metrics. A client library would dominate its memory use for only two gauges. */
import type { HoldState } from "../core/hold.ts";
import type { PodHolds } from "./pod-holds.ts";

const states = ["waiting", "held", "uncertain", "lost", "released"] as const satisfies HoldState[];

/** Renders the Prometheus text format 0.0.4. */
export const metricsText = (podHolds: PodHolds): string => {
  const seen = podHolds.holds.map((hold) => hold.view().state);
  return [
    "# HELP fenceline_agent_state Resources of this pod in each state.",
    "# TYPE fenceline_agent_state gauge",
    ...states.map(
      (state) => `fenceline_agent_state{state="${state}"} ${seen.filter((each) => each === state).length}`,
    ),
    "# HELP fenceline_work_after_loss_seconds Seconds the application has kept running since a lease was lost.",
    "# TYPE fenceline_work_after_loss_seconds gauge",
    `fenceline_work_after_loss_seconds ${podHolds.workAfterLossMs() / 1000}`,
    "",
  ].join("\n");
};
