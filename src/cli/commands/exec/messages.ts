/** The progress lines that `exec` prints. */
import { guaranteeMeaning } from "../../../api/names.ts";
import type { ReleaseEnd } from "../../../holder/holder.ts";
import type { HoldView } from "../../../holder/lease.ts";
import { unreachableCause, type NoGrant } from "../../../holder/wait.ts";
import type { CommandGrant } from "./feature.ts";

export const reportGrant = (
  { resource, token, guarantee, openEffects }: CommandGrant,
  say: (text: string) => void,
): void => {
  const needsCaution = guarantee === "Advisory" || guarantee === "Transactional";
  say(
    `granted token ${token} (${needsCaution ? `${guarantee}: ${guaranteeMeaning[guarantee]}` : guarantee})`,
  );
  if (openEffects !== undefined && openEffects > 0)
    say(`unresolved effects from previous holders: ${openEffects}: see fenceline effects list ${resource}`);
};

export const reportRelease = (
  released: ReleaseEnd,
  token: bigint,
  isLost: boolean,
  say: (text: string) => void,
): void => {
  if (released.kind === "released") return isLost ? undefined : say(`released token ${token}`);
  if (released.kind === "unknown")
    return say(`could not confirm the release of token ${token} (${released.detail}): the lease will expire`);
  if (released.kind === "gone" && !isLost)
    say(`the lease was lost before the command ended (${released.reason})`);
};

/** `trouble` is the cause that was printed last while retrying. It is not repeated. */
export const reportNoGrant = (end: NoGrant, trouble: string | undefined, say: (text: string) => void) => {
  const cause = (detail: string) => (detail === trouble ? "stopped retrying" : detail);
  switch (end.kind) {
    case "busy":
      say(`busy: ${cause(end.detail)}`);
      return "busy";
    case "lost":
      say(`lease lost during acquisition (${end.reason})`);
      return "lost";
    case "rejected":
      say(`rejected (${end.code}): ${cause(end.detail)}`);
      return "failed";
    case "unreachable":
      say(`${unreachableCause(end.code)}: ${cause(end.detail)}`);
      return "unreachable";
    case "given_up":
      return "busy";
  }
};

const seconds = (ms = 0): number => Math.round(ms / 1000);

const describeTimeLeft = ({ safeForMs, toleratedForMs }: HoldView): string =>
  toleratedForMs === undefined
    ? `the lease expires in ${seconds(safeForMs)} s`
    : `retrying for up to ${seconds(toleratedForMs)} s`;

/** Prints state changes while waiting for and holding the lease, skipping consecutive duplicates. */
export const makeProgressReporter = (say: (text: string) => void): ((view: HoldView) => void) => {
  let lastMessage = "";
  const once = (text: string): void => {
    if (text !== lastMessage) say(text);
    lastMessage = text;
  };
  let wasUncertain = false;
  let wasOverdue = false;
  return (view) => {
    switch (view.state) {
      case "waiting":
        if (view.trouble !== undefined) once(`${view.trouble}; retrying`);
        else if (view.waitingFor !== undefined) once(`waiting for ${view.waitingFor}`);
        return;
      case "held":
        if (wasUncertain) once("renewed again");
        wasUncertain = false;
        wasOverdue = false;
        return;
      case "uncertain": {
        const isOverdue = view.overdueMs !== undefined;
        if (isOverdue && !wasOverdue)
          once(
            `the lease deadline has passed: the command continues for up to ${seconds(view.toleratedForMs)} s (outageToleranceSeconds)`,
          );
        else if (!wasUncertain) once(`not renewed (${view.trouble}): ${describeTimeLeft(view)}`);
        wasUncertain = true;
        wasOverdue = isOverdue;
        return;
      }
      case "lost":
        once(
          view.reason === "forced" && view.trouble !== undefined
            ? `lost (${view.trouble}): stopping the command`
            : `lost (${view.reason}): stopping the command`,
        );
        return;
      case "released":
        return;
    }
  };
};
