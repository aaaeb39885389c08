/**
 * `fenceline exec`: runs a command only while its lease is held.
 *
 * | state | grant | no grant | signal | command exits | lease lost |
 * | --- | --- | --- | --- | --- | --- |
 * | waiting | running | 121 … 124 | give up, 128+n | – | 122 |
 * | running | – | – | forwarded | stop descendants, report to the task, release, its code | stopping |
 * | stopping | – | – | forwarded; SIGINT kills | 122 | – |
 *
 * Descendants are stopped before the release, because another holder may start right after it.
 */
import { guaranteeMeaning } from "../../api/names.ts";
import { hostname } from "node:os";
import { displayText, resourceText } from "../../api/text.ts";
import { acquireResponseMs } from "../../holder/backoff.ts";
import { type HolderAttempt, makeHolder } from "../../holder/holder.ts";
import { retryTransient } from "../../holder/task-client.ts";
import type { Grant } from "../../holder/wire.ts";
import { silentLogger } from "../../runtime/logger.ts";
import { beginAttempt } from "../attempt.ts";
import { isUnderNohup, type Running, runCommand } from "../command.ts";
import { type CoordinatorAccess, connectCoordinator, unwrapReply } from "../coordinator.ts";
import type { CliDeps } from "../deps.ts";
import { CliError, exitCode, signalCode } from "../errors.ts";
import { prepareEnvironment } from "../exec/environment.ts";
import type { Contribute } from "../exec/feature.ts";
import type { ExecFlags } from "../exec/flags.ts";
import { makeProgressReporter, reportNoGrant, reportRelease } from "../exec/messages.ts";
import { printable } from "../output/text.ts";
import { listInheritedDescriptors } from "../process/descriptors.ts";

/** How long to retry a coordinator that has never responded. */
const contactMs = 10_000;

const forwardedSignals = ["SIGTERM", "SIGINT", "SIGHUP", "SIGQUIT", "SIGUSR1", "SIGUSR2"] as const;

const parseSeconds = (flag: string, text: string): number => {
  const seconds = /^\d{1,7}(\.\d{1,3})?$/.test(text) ? Number(text) : Number.NaN;
  if (Number.isNaN(seconds))
    throw new CliError("usage", `${flag} ${text}: expected a number of seconds, such as 30`);
  return seconds;
};

const checkedLabel = (label: string): string => {
  if (displayText.safeParse(label).success) return label;
  throw new CliError("usage", `--label: use 1 to 128 printable characters`);
};

/** Validates and returns the value of `--resource` or `--task`. */
const checkedName = ({ resource, task, skipSucceeded }: ExecFlags): string => {
  const text = resource ?? task;
  if (text === undefined) throw new CliError("usage", "--resource or --task is required: use namespace/name");
  if (resource !== undefined && task !== undefined)
    throw new CliError("usage", "--task already determines the resource: omit --resource");
  if (skipSucceeded === true && task === undefined)
    throw new CliError("usage", "--skip-succeeded requires --task");
  if (resourceText.safeParse(text).success) return text;
  throw new CliError(
    "usage",
    `${text} is not a valid ${task === undefined ? "resource" : "task"} name: use namespace/name, in lower case`,
  );
};

const checkedCommand = (argv: readonly string[]): readonly string[] => {
  if (argv.length === 0 || argv[0] === "")
    throw new CliError("usage", "a command is required after --, as in: fenceline exec … -- ./import.sh");
  return argv;
};

/** Resolves with the exit code. */
export const exec = async (flags: ExecFlags, argv: readonly string[], deps: CliDeps): Promise<number> => {
  const name = checkedName(flags);
  const command = checkedCommand(argv);
  const label = checkedLabel(flags.label ?? hostname());
  const graceMs = parseSeconds("--grace", flags.grace) * 1000;
  const waitMs =
    flags.wait === undefined
      ? undefined
      : flags.wait === false
        ? 0
        : parseSeconds("--wait", flags.wait) * 1000;
  const descriptors = listInheritedDescriptors();
  const access = await connectCoordinator(flags, name.split("/")[0] ?? "", deps, { gateway: flags.gateway });
  try {
    const { skipSucceeded = false, task } = flags;
    const resource = task === undefined ? name : await readTaskResource(task, access, deps);
    const environment = await prepareEnvironment({ flags, access, deps });
    return await hold(
      { resource, task, skipSucceeded, command, descriptors, label, graceMs, waitMs, access, environment },
      deps,
    );
  } finally {
    await access.close();
  }
};

const readTaskResource = async (
  task: string,
  { tasks }: CoordinatorAccess,
  deps: CliDeps,
): Promise<string> => {
  const reply = await retryTransient(deps, contactMs, () => tasks.read(task, acquireResponseMs));
  return unwrapReply(reply, task, `fenceline tasks show ${task}`).resource;
};

interface Plan {
  resource: string;
  task: string | undefined;
  skipSucceeded: boolean;
  command: readonly string[];
  descriptors: readonly number[];
  label: string;
  graceMs: number;
  waitMs: number | undefined;
  access: CoordinatorAccess;
  environment: Contribute;
}

const hold = async (plan: Plan, deps: CliDeps): Promise<number> => {
  const { resource, label, waitMs } = plan;
  const { clock, random, process } = deps;
  const say = (text: string): void => void deps.stderr.write(`fenceline: ${resource}: ${printable(text)}\n`);

  let running: Running | undefined;
  let interrupted: NodeJS.Signals | undefined;
  const giveUp = new AbortController();
  const onSignal = (signal: NodeJS.Signals): void => {
    if (signal === "SIGHUP" && isUnderNohup(deps.env)) return;
    if (running !== undefined) return void running.forward(signal);
    interrupted ??= signal;
    giveUp.abort();
  };
  // A suspended exec cannot renew, so its command is suspended with it.
  let suspending = false;
  const suspend = async (): Promise<void> => {
    if (suspending) return;
    suspending = true;
    await running?.suspend();
    process.kill(process.pid, "SIGSTOP");
  };
  const onStop = (): void => void suspend();
  const onContinue = (): void => {
    holding.view();
    suspending = false;
    running?.resume();
  };
  for (const signal of forwardedSignals) process.on(signal, onSignal);
  process.on("SIGTSTP", onStop);
  process.on("SIGCONT", onContinue);

  const holder = makeHolder({ client: plan.access.client, clock, random, log: silentLogger });
  const holding = holder.hold({ resource, label, waitMs, contactMs }, giveUp.signal);
  holding.subscribe(makeProgressReporter(say));
  try {
    const end = await holding.granted;
    if (interrupted !== undefined) {
      await holding.release();
      return signalCode(interrupted);
    }
    if (end.kind !== "granted") {
      await holding.release();
      return exitCode(reportNoGrant(end, say), true);
    }
    say(
      `granted token ${end.token} (${end.guarantee === "Advisory" ? `Advisory: ${guaranteeMeaning.Advisory}` : end.guarantee})`,
    );
    if (end.openEffects !== undefined && end.openEffects > 0)
      say(
        `unresolved effects from previous holders: ${end.openEffects}: see fenceline effects list ${resource}`,
      );
    return await run(plan, end, holding, say, deps, (started) => {
      running = started;
      if (interrupted !== undefined) void started.forward(interrupted);
    });
  } finally {
    for (const signal of forwardedSignals) process.off(signal, onSignal);
    process.off("SIGTSTP", onStop);
    process.off("SIGCONT", onContinue);
  }
};

const run = async (
  { resource, task, skipSucceeded, command, descriptors, graceMs, access, environment }: Plan,
  grant: Grant,
  holding: HolderAttempt,
  say: (text: string) => void,
  deps: CliDeps,
  onStart: (running: Running) => void,
): Promise<number> => {
  const { token } = grant;
  const lost = new Promise<"lost">((resolve) => {
    if (holding.view().state === "lost") resolve("lost");
    holding.lost.addEventListener("abort", () => resolve("lost"));
  });
  const attempt =
    task === undefined
      ? undefined
      : await beginAttempt({ ...deps, task, skipSucceeded, tasks: access.tasks, holding, token, say });
  if (typeof attempt === "string") {
    reportRelease(await holding.release(), token, holding.lost.aborted, say);
    return attempt === "skipped" ? 0 : exitCode(attempt, true);
  }
  if (holding.lost.aborted) {
    await attempt?.end("lost");
    await holding.release();
    return exitCode("lost", true);
  }
  const isOver = () => ["lost", "released"].includes(holding.view().state);
  let running: Running;
  const cleanup = new AsyncDisposableStack();
  try {
    const env = await environment([{ ...grant, resource, isOver }], cleanup);
    running = await runCommand(command, descriptors, {
      ...deps,
      env: { ...env, ...attempt?.env },
    });
  } catch (error) {
    await cleanup.disposeAsync();
    await attempt?.end(exitCode("usage", true));
    await holding.release();
    throw error;
  }
  onStart(running);
  const first = await Promise.race([running.exited, lost]);
  if (first !== "lost" && holding.view().state !== "lost" && running.alive())
    say("the command ended and left processes behind: stopping them before releasing the lease");
  const survivors = running.alive() ? await running.stop(graceMs) : [];
  await cleanup.disposeAsync();
  if (survivors.length > 0)
    say(
      `could not stop PID ${survivors.join(", ")} (another user's, or blocked in the kernel): stop it manually`,
    );
  const how = holding.view().state === "lost" ? "lost" : first;
  const code = await attempt?.end(how);
  const isLost = holding.view().state === "lost";
  const released = await holding.release();
  reportRelease(released, token, isLost, say);
  // An outcome that the task accepted remains valid even if the lease was lost just afterwards.
  if (code !== undefined) return code;
  // The release can reveal a loss of the lease that no renewal had detected yet.
  const lostBeforeRelease = released.kind === "gone" && released.reason !== "released";
  return how === "lost" || isLost || lostBeforeRelease ? exitCode("lost", true) : how;
};
