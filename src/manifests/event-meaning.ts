/** What each event means, and what to do where something is to be done. */
import type { EventReason } from "../api/names.ts";

export const eventMeaning: Readonly<Record<EventReason, string>> = {
  TokenGranted: "somebody was granted the resource",
  LeaseReleased: "the holder gave it back",
  LeaseExpired: "the holder did not renew in time. Look why, if that happens often",
  LeaseForced: "it was taken away from its holder, by an operator or because its Lease was deleted",
  OwnershipTransferred: "it went from one holder to the next, and why",
  StaleWriteRejected: "the boundary refused writes of an earlier holder. Look whether that one still runs",
  BoundaryAdvanced: "the boundary was guarded, or raised to the token of the Lease",
  BoundaryClosed:
    "the database was restarted, restored or replaced: nothing is written until it is opened again",
  BoundaryReopened: "it was opened again",
  BoundaryUnreachable: "the boundary does not answer: start it, or correct the Secret that leads there",
  TokenFloorRaised: "something went back in time, or was gone: tokens go on above all that is known",
  GuaranteeChanged: "the guarantee is another one, or a guard that stood open was repaired",
  Waiting: "whom or what a pod waits for",
  SecretRestored: "the controller's TLS Secret was deleted and has been recreated with the same keys",
  InjectionRefused: "a pod was refused: correct what the message names",
  EffectReconciled: "an operator or a probe resolved a side effect with an unknown outcome",
  EffectUnknown: "one more effect outside of which nobody knows what became: see `fenceline effects list`",
  NeedsReconciliation:
    "a person has to say what became of it: see the [runbook](../runbook/FencelineNeedsReconciliation.md)",
  Reconciled: "a person said what became of it, or it became known",
  AttemptStarted: "an attempt at the task has begun",
  AttemptMoved:
    "an attempt lost its resource, pod or node. The next one begins, and this counts as no failure",
  AttemptFailed: "an attempt failed",
  StaleAttemptRefused: "an attempt that does not count any more still spoke for the task",
  TaskSucceeded: "the work is done",
  TaskFailed: "no further attempt is made: `fenceline tasks retry` begins anew",
  TaskRetried: "a person had it begun anew",
  JobRefused: "the Job of an attempt cannot be made: correct what the message names",
  PodMissing: "the Job of an attempt has no pod: `kubectl describe job` says why",
  PodNotRunning: "the pod of an attempt cannot be scheduled, or one of its containers cannot run",
  ResourceMissing: "the FencedResource of a task does not exist or has no Lease",
  InterruptedExit: "an application exited 0 after it was told to stop, and `onInterruptedExit` is not set",
  TaskRestored: "the status of a task was rebuilt after a restore from a backup",
  EffectOnItsWay: "a payment of the last attempt is still on its way: the next one waits for its end",
};
