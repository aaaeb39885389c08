/** Chooses the events of one run. */
import { createHash } from "node:crypto";

export interface SampleInput {
  /** The value of `FENCELINE_RECOVERY`. */
  requested: string | undefined;
  isLongRun: boolean;
  commit: string;
}

/** In every run: a volume snapshot is the only restore that keeps the database's identity. */
const always = "central-snapshot";
const rotating = 1;

/**
 * Returns the requested names, all names in the long run, and otherwise a sample that depends only on the commit.
 * @throws Error if a requested name is unknown.
 */
export const chooseEvents = (
  names: readonly string[],
  { requested, isLongRun, commit }: SampleInput,
): string[] => {
  if (requested === "all" || (!requested && isLongRun)) return [...names];
  if (requested) {
    const chosen = requested.split(",");
    const unknown = chosen.find((name) => !names.includes(name));
    if (unknown === undefined) return [...new Set(chosen)];
    throw new Error(`FENCELINE_RECOVERY: unknown event "${unknown}"; use all, or some of ${names.join(",")}`);
  }
  const rank = (name: string) => createHash("sha256").update(`${commit} ${name}`).digest("hex");
  const others = names.filter((name) => name !== always).toSorted((a, b) => rank(a).localeCompare(rank(b)));
  return [always, ...others.slice(0, rotating)];
};
