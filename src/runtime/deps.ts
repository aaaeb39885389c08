import type { Clock, Random } from "./clock.ts";
import type { Logger } from "./logger.ts";

/** Process-level dependencies shared by most components. */
export interface RuntimeDeps {
  clock: Clock;
  random: Random;
  log: Logger;
}
