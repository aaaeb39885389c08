/** What Prometheus may scrape from an agent, written by hand: a library for two numbers would be most of its memory. */
import type { HoldState } from "../core/hold.ts";
import type { PodHolds } from "./pod-holds.ts";

const states = ["waiting", "held", "uncertain", "lost", "released"] as const satisfies HoldState[];

/** In the text format 0.0.4. */
export const metricsText = (podHolds: PodHolds): string => {
  const seen = podHolds.holds.map((hold) => hold.view().state);
  return [
    "# HELP fenceline_agent_state Resources of this pod in each state.",
    "# TYPE fenceline_agent_state gauge",
    ...states.map(
      (state) => `fenceline_agent_state{state="${state}"} ${seen.filter((each) => each === state).length}`,
    ),
    "# HELP fenceline_work_after_loss_seconds For how long the app has gone on since a right of it was lost.",
    "# TYPE fenceline_work_after_loss_seconds gauge",
    `fenceline_work_after_loss_seconds ${podHolds.workAfterLossMs() / 1000}`,
    "",
  ].join("\n");
};
