/**
 * Each mutant introduces one defect: it removes an [R] rule of docs/development/protocol.md (named as in
 * docs/development/model) or adds a plausible coding mistake. Mutants are text patches applied at module load in a
 * dedicated process, so production code needs no test switches.
 */
import { correctionMutants } from "./correction-mutants.ts";
import { heartbeatMutants } from "./heartbeat-mutants.ts";
import { isolationMutants } from "./isolation-mutants.ts";
import { keyMutants } from "./key-mutants.ts";
import { sequenceMutants } from "./sequence-mutants.ts";
import { toleranceMutants } from "./tolerance-mutants.ts";
import type { Edit, Mutant } from "./types.ts";

const edit = (file: string, find: string, put: string): Edit => ({ file, find, put });

const acquire = "src/coordinator/grants/acquire.ts";
const commit = "src/coordinator/grants/commit.ts";
const advance = "src/coordinator/grants/boundary.ts";
const keep = "src/coordinator/grants/renew-release.ts";
const lease = "src/core/lease.ts";
const observation = "src/core/observation.ts";
const leases = "src/kube/leases.ts";
const client = "src/kube/client.ts";
const status = "src/token-store/status.ts";
const reconcile = "src/controller/resource/boundary-apply.ts";
const effects = "src/core/effect.ts";
const ledger = "src/ledger/run.ts";
const tasks = "src/core/task-step.ts";
/** The simulated boundary, which implements the protocol's boundary rules. */
const boundary = "test/sim/boundary.ts";

const rule = (name: string, says: string, ...edits: Edit[]): Mutant => ({
  name,
  kind: "rule",
  description: says,
  edits,
});
const slip = (name: string, says: string, ...edits: Edit[]): Mutant => ({
  name,
  kind: "slip",
  description: says,
  edits,
});
const effect = (name: string, says: string, ...edits: Edit[]): Mutant => ({
  name,
  kind: "effect",
  description: says,
  edits,
});

const task = (name: string, says: string, ...edits: Edit[]): Mutant => ({
  name,
  kind: "task",
  description: says,
  edits,
});

const liveness = (name: string, says: string, ...edits: Edit[]): Mutant => ({
  name,
  kind: "liveness",
  description: says,
  edits,
});

/** Source for a boundary whose advance reports success but does nothing. */
const withoutAdvance = (guarded: string) =>
  `{ ...${guarded}, access: { ...${guarded}.access, boundary: { advance: async () => ({ outcome: "ok" }) } } as never }`;

const unconditional = edit(client, "if (!uid || !resourceVersion)", "if (name === undefined)");

export const mutants: readonly Mutant[] = [
  rule(
    "credit_uid",
    "a reserved token range is valid only for the Lease UID it was written for",
    edit(lease, "!lease.terminating && lease.reservedRange?.uid === lease.uid", "!lease.terminating"),
  ),
  rule(
    "reserve_cas",
    "the sequence is raised by compare-and-set",
    edit(
      status,
      "const result = await client.updateStatus(fencedSequenceKind, { ...sequence, status }, signal);",
      `const now = await client.get(fencedSequenceKind, { name: sequenceName(resource) }, signal);
    const over = now.outcome === "found" ? now.object : sequence;
    const result = await client.updateStatus(fencedSequenceKind, { ...over, status }, signal);`,
    ),
  ),
  rule(
    "reserve_after_read",
    "a token range is reserved after the Lease is read, and discarded on a reread",
    edit(
      commit,
      "const block = await chooseToken(deps, resource, view);",
      `const kept = blocks.get(deps) ?? new Map<string, ReservedToken>();
  blocks.set(deps, kept);
  const block = kept.get(me) ?? (await chooseToken(deps, resource, view));
  if (!("outcome" in block) && block.gap > 0n) kept.set(me, block);`,
    ),
    edit(
      commit,
      "if (block.repairs !== undefined) deps",
      "kept.delete(me);\n      if (block.repairs !== undefined) deps",
    ),
    edit(
      commit,
      "export const commitGrant =",
      "const blocks = new WeakMap<CoordinatorDeps, Map<string, ReservedToken>>();\n\nexport const commitGrant =",
    ),
  ),
  rule(
    "commit_uid",
    "a commit is conditional on the Lease UID",
    unconditional,
    edit(
      leases,
      "metadata: { ...object.metadata, labels, annotations: annotationValues },",
      "metadata: { ...object.metadata, uid: undefined, labels, annotations: annotationValues } as unknown as typeof object.metadata,",
    ),
  ),
  rule(
    "commit_version",
    "a commit is conditional on the resourceVersion that was read",
    edit(
      leases,
      "typed(await client.update(leaseKind, leaseDraft(read, change), signal), resource),",
      `{
      const draft = leaseDraft(read, change);
      const ref = { namespace: resource.namespace, name: leaseName(resource.name) };
      const now = await client.get(leaseKind, ref, signal);
      const { resourceVersion } = now.outcome === "found" ? now.object.metadata : draft.metadata;
      const over = { ...draft, metadata: { ...draft.metadata, resourceVersion } };
      return typed(await client.update(leaseKind, over, signal), resource);
    },`,
    ),
  ),
  rule(
    "reread_fresh",
    "after an unknown outcome, the Lease is reread from the API server",
    edit(
      commit,
      "const now = await readFresh(deps, resource);\n      const view = now?.lease.view;\n      if (now === undefined || view === undefined",
      `const meant = { ...known.lease.view, holder: me, reservedRange: { uid: known.lease.view.uid, ...block } };
      const now = { ...known, lease: { ...known.lease, view: meant } };
      const view = now?.lease.view;
      if (now === undefined || view === undefined`,
    ),
  ),
  rule(
    "reread_credit",
    "the reread Lease must have a valid reserved token range",
    edit(
      commit,
      'view === undefined || claim(view, me).kind !== "mine") return again;\n      if (resource',
      "view === undefined || view.holder !== me) return again;\n      if (resource",
    ),
  ),
  rule(
    "reread_hash",
    "the reread Lease must have the boundary hash that was compared",
    edit(
      commit,
      "if (resource.key === undefined && view.boundary !== access.hash) return done(unguarded(resource));",
      "",
    ),
  ),
  rule(
    "reread_token",
    "the grant uses the token in the reread Lease",
    edit(
      commit,
      "return advanceBoundary(deps, guarded, now);",
      `const meant = { ...view, reservedRange: { uid: view.uid, token: block.token, ceiling: block.ceiling } };
      return advanceBoundary(deps, guarded, { ...now, lease: { ...now.lease, view: meant } });`,
    ),
  ),
  rule(
    "advance_kept",
    "the advance goes to the boundary that was compared, even if the cached spec changed",
    edit(
      advance,
      "const { resource, me, access } = guarded;\n  const key",
      `const { resource, me } = guarded;
  const spec = deps.resources.cached(resource) ?? resource;
  const access = await deps.boundaries.find(spec, committed.lease.view.uid);
  if (access.kind === "unready") return { step: "again" };
  const key`,
    ),
  ),
  rule(
    "keep_commit",
    "a commit is not rolled back when the boundary does not respond",
    edit(advance, "lossReason } from", "lossReason, renewed, validTokenRange } from"),
    edit(
      advance,
      'if (advanced.outcome === "unknown")\n      return',
      `if (advanced.outcome === "unknown") {
      const now = await readFresh(deps, resource);
      const reservedRange = now && validTokenRange(now.lease.view);
      if (now?.lease.view.holder === me && reservedRange !== undefined) {
        const undone = { ...reservedRange, token: (reservedRange.token - 1n) as Token };
        const back = renewed(now.lease.view, resource.durationSeconds, deps.clock.wall());
        await deps.leases.write(resource, now.lease, { ...back, holder: undefined, reservedRange: undone });
      }
    }
    if (advanced.outcome === "unknown")
      return`,
    ),
  ),
  rule(
    "advance_first",
    "a new grant advances the boundary",
    edit(
      commit,
      "return advanceBoundary(deps, guarded, { lease: written.object });",
      `return advanceBoundary(deps, ${withoutAdvance("guarded")}, { lease: written.object });`,
    ),
  ),
  rule(
    "advance_repeat",
    "a repeated acquire advances the boundary",
    edit(
      acquire,
      "return advanceBoundary(deps, { ...acquisition, ...guarded }, { lease: written.object });",
      `return advanceBoundary(deps, { ...acquisition, ...${withoutAdvance("guarded")} }, { lease: written.object });`,
    ),
  ),
  rule(
    "advance_reread",
    "a grant confirmed by a reread advances the boundary",
    edit(
      commit,
      "return advanceBoundary(deps, guarded, now);",
      `return advanceBoundary(deps, ${withoutAdvance("guarded")}, now);`,
    ),
  ),
  rule(
    "create_empty",
    "a Lease is created without a holder or reserved token range",
    edit(
      acquire,
      'import { commitGrant } from "./commit.ts";',
      'import { reserveToken } from "./choose-token.ts";\nimport { commitGrant } from "./commit.ts";',
    ),
    edit(
      acquire,
      "const createEmpty = async (deps: CoordinatorDeps, { resource }: Acquisition): Promise<AcquireStep> => {\n  const created = await deps.leases.create(resource);",
      `const createEmpty = async (deps: CoordinatorDeps, { resource, me }: Acquisition): Promise<AcquireStep> => {
  const first = await reserveToken(deps, resource, resource.tokenFloor);
  if ("outcome" in first) return done(first);
  const created = await deps.leases.create(resource, undefined, { ...first, me });`,
    ),
    edit(
      leases,
      "create: async (resource, signal) =>\n      typed(await client.create(leaseKind, emptyLease(resource), signal), resource),",
      `create: async (resource, signal, first?: { me: HolderId; token: bigint; ceiling: bigint }) => {
      const draft = emptyLease(resource);
      Object.assign(draft.metadata.annotations ?? {}, first && {
        [leaseAnnotations.token]: String(first.token),
        [leaseAnnotations.ceiling]: String(first.ceiling),
        [leaseAnnotations.reservedRangeUid]: "its own",
      });
      const spec = first && { holderIdentity: first.me, leaseDurationSeconds: 15 };
      return typed(await client.create(leaseKind, { ...draft, spec: spec ?? {} }, signal), resource);
    },`,
    ),
    edit(
      leases,
      "create(resource: LockName, signal?: AbortSignal): Promise",
      "create(resource: LockName, signal?: AbortSignal, first?: object): Promise",
    ),
    edit(
      leases,
      "const uid = annotationValues[leaseAnnotations.reservedRangeUid];",
      'const named = annotationValues[leaseAnnotations.reservedRangeUid];\n  const uid = named === "its own" ? metadata.uid : named;',
    ),
  ),
  rule(
    "hash_uid",
    "the boundary hash includes the Lease UID",
    edit("src/boundary/registry.ts", ".update([leaseUid, resource", ".update([resource"),
  ),
  rule(
    "hash_spec",
    "the boundary hash includes the boundary spec",
    edit("src/boundary/registry.ts", "resource.boundary.text, through]", "resource.boundary.type]"),
  ),
  rule(
    "switch_order",
    "a new boundary's high-water mark is raised before the Lease is bound to it",
    edit(
      reconcile,
      'const advanced = await raiseMark(access.boundary, target, signal);\n      if (advanced.outcome === "rejected") {',
      'const advanced = { outcome: "ok" } as Advance;\n      if (advanced.outcome === "rejected") {',
    ),
    edit(
      reconcile,
      'if (written.outcome === "ok") return { lease: written.object, mark: above };',
      `if (written.outcome === "ok" && access.kind === "ready") {
      const target = markTarget(written.object.view, noToken);
      if (target !== undefined) await raiseMark(access.boundary, target, signal);
    }
    if (written.outcome === "ok") return { lease: written.object, mark: above };`,
    ),
  ),
  rule(
    "compare_commit",
    "the boundary hash is compared before a commit",
    edit(
      acquire,
      "const bound = await resolveBoundary(deps, acquisition, view);\n  if",
      `const now = await deps.boundaries.find(resource, view.uid);
  const bound = now.kind === "unready" ? notOwner() : { resource, access: now };
  if`,
    ),
  ),
  rule(
    "compare_repeat",
    "the boundary hash is compared before a repeated acquire",
    edit(
      acquire,
      "const guarded = await resolveBoundary(deps, acquisition, view);\n  if",
      `const now = await deps.boundaries.find(acquisition.resource, view.uid);
  const guarded =
    now.kind === "unready"
      ? notOwner()
      : { resource: acquisition.resource, access: now };
  if`,
    ),
  ),
  rule(
    "advance_after_commit",
    "the boundary is advanced only after the token is committed",
    edit(
      commit,
      "const change = grant(view, me, block, resource.durationSeconds, deps.clock.wall(), note);",
      `if (access.kind === "ready" && access.onGrant) await access.boundary.advance(block.token, me);
  const change = grant(view, me, block, resource.durationSeconds, deps.clock.wall(), note);`,
    ),
  ),
  rule(
    "advance_before_answer",
    "the boundary is advanced before the grant is returned",
    edit(
      advance,
      "const advanced = await advanceMark(deps, { ...access, boundary }, guarded, token);",
      'void access.boundary.advance(token, me);\n    const advanced = { outcome: "ok" } as Awaited<ReturnType<typeof access.boundary.advance>>;',
    ),
  ),
  rule(
    "advance_strict",
    "an advance needs a higher token, or the same token and attempt",
    edit(
      boundary,
      "const same = token === state.granted && holder === state.holder;",
      "const same = token === state.granted;",
    ),
  ),
  rule(
    "never_lower",
    "an advance never lowers the high-water mark",
    edit(
      boundary,
      "if (token <= state.granted && !same) return",
      "if (token === state.granted && !same) return",
    ),
  ),
  rule(
    "renew_token",
    "a renewal must present the Lease's token",
    edit(lease, "lease.holder === me && reservedRange.token === token)", "lease.holder === me)"),
  ),
  rule(
    "renew_credit",
    "a renewal requires a valid reserved token range",
    edit(
      lease,
      "const reservedRange = validTokenRange(lease);\n  if (reservedRange !== undefined && lease.holder === me && reservedRange",
      "const reservedRange = lease.reservedRange;\n  if (reservedRange !== undefined && lease.holder === me && reservedRange",
    ),
  ),
  rule(
    "no_means_fresh",
    "lease loss is reported only after an uncached read",
    edit(
      keep,
      'const useCached = cached !== undefined && renewal(cached.lease.view, me, token).kind === "renew";',
      "const useCached = cached !== undefined;",
    ),
  ),
  rule(
    "release_match",
    "a release must match the holder's attempt and token",
    edit(
      keep,
      'if (decided.kind === "renew") return true;\n      return { outcome',
      "if (known?.lease.view.holder !== undefined) return true;\n      return { outcome",
    ),
  ),
  rule(
    "release_version",
    "a release is conditional on the resourceVersion that was read",
    edit(
      keep,
      "deps.leases.write(resource, known.lease, how.change(known));",
      "deps.leases.write(resource, (await deps.leases.get(resource)) ?? known.lease, how.change(known));",
    ),
  ),
  rule(
    "closed_refuses",
    "a closed boundary rejects advances",
    edit(
      boundary,
      'if (closing !== undefined) return { outcome: "closed", closing };\n        const same',
      "const same",
    ),
  ),
  rule(
    "advance_opens",
    "an advance does not reopen a closed boundary",
    edit(
      boundary,
      'if (closing !== undefined) return { outcome: "closed", closing };\n        const same',
      "closing = undefined;\n        const same",
    ),
  ),
  rule(
    "reopen_read",
    "reopening uses a Lease read after the closure was observed",
    edit(
      reconcile,
      "const opened = await reopen(context, access,",
      "const before = { ...context, deps: { ...deps, leases: { ...deps.leases, get: async () => lease } } };\n      const opened = await reopen(before, access,",
    ),
  ),
  rule(
    "reopen_closing",
    "reopening applies only to the closure that was observed",
    edit(
      boundary,
      'if (closing !== expected) return { outcome: "closed", closing };',
      'if (expected === undefined) return { outcome: "ok" };',
    ),
  ),
  rule(
    "reopen_max",
    "reopening never lowers the high-water mark",
    edit(
      boundary,
      'if (token > state.granted) state = { ...state, granted: token, holder };\n        noteMark("reopen");',
      'state = { ...state, granted: token, holder };\n        noteMark("reopen");',
    ),
  ),
  rule(
    "effect_atomic",
    "the token check and the effect are atomic",
    edit(boundary, "open.add(transaction);", ""),
  ),
  rule(
    "effect_token",
    "an effect without a token is rejected",
    edit(
      boundary,
      'if (token === noToken) return "missing_fencing_token";',
      "if (token === noToken) return undefined;",
    ),
  ),

  slip(
    "half-a-term",
    "a Lease is taken after half of its duration",
    edit(
      observation,
      "return after(observation.since, (duration + delay) * 1000);",
      "return after(observation.since, (duration + delay) * 500);",
    ),
  ),
  slip(
    "renewals-unseen",
    "a renewal does not reset the expiry timer",
    edit(observation, 'lease.renewTime ?? "",', ""),
  ),
  slip(
    "spent-twice",
    "the most recent token is granted again",
    edit(
      lease,
      "const next = (reservedRange.token + 1n) as Token;\n  return",
      "const next = (reservedRange.token > 0n ? reservedRange.token : 1n) as Token;\n  return",
    ),
  ),
  slip(
    "beyond-the-ceiling",
    "a token beyond the reserved range is granted",
    edit(
      lease,
      "return next <= reservedRange.ceiling && next > tokenFloor",
      "return next <= reservedRange.ceiling + 1n && next > tokenFloor",
    ),
  ),
  slip(
    "conflict-is-ours",
    "a write conflict is treated as a successful duplicate of the same write",
    edit(
      commit,
      'case "conflict":\n    case "gone":',
      `case "conflict":
      return advanceBoundary(deps, ${withoutAdvance("guarded")}, {
        lease: { ...known.lease, view: { ...view, holder: me, reservedRange: { uid: view.uid, ...block } } },
      });
    case "gone":`,
    ),
  ),
  slip(
    "fresh-from-the-cache",
    "an uncached read is served from the cache",
    edit(
      "src/coordinator/lease-cache.ts",
      "const before = cache.get(resource)?.lease.view;",
      "const cached = cache.get(resource);\n  if (cached !== undefined) return cached;\n  const before = cache.get(resource)?.lease.view;",
    ),
  ),
  slip(
    "released-for-ever",
    "a release leaves the holder in the Lease",
    edit(lease, "...unchanged(lease, now),\n  holder: undefined,", "...unchanged(lease, now),"),
  ),
  slip(
    "mark-ignored",
    "token reservation ignores the boundary's high-water mark",
    edit(
      "src/token-store/block.ts",
      "const base = higher(ceiling, upTo(atLeast));",
      "const base = higher(ceiling, upTo(atLeast < 0n ? atLeast : 0n));",
    ),
  ),
  slip(
    "nobody-woken",
    "a release does not wake waiters",
    edit("src/coordinator/lease-cache.ts", "changes.on(key, wake);", "void wake;"),
    edit("src/coordinator/waiting/queue.ts", "changes.on(resource, wake);", "void wake;"),
    edit(
      "src/coordinator/waiting/turn-plan.ts",
      "until: step.until < deadline ? step.until : deadline,",
      "until: deadline,",
    ),
  ),
  slip(
    "never-opened",
    "the controller does not open a boundary that closed",
    edit(
      "src/controller/resource/boundary-plan.ts",
      'if (check.closing !== undefined)\n    return isRecorded ? { kind: "reopen", closing: check.closing } : { kind: "record" };',
      "",
    ),
  ),
  slip(
    "holder-overlooked",
    "a held Lease is treated as free",
    edit(
      observation,
      "if (lease.holder !== undefined) {",
      "if (lease.holder !== undefined && lease.durationSeconds === undefined) {",
    ),
  ),
  slip(
    "wall-clock",
    "expiry compares renewTime with the local wall clock",
    edit(
      acquire,
      'if (deps.clock.mono() < until) return { step: "wait", until };',
      `const written = (view.renewTime ?? 0n) + BigInt((view.durationSeconds ?? 0) * 1_000_000);
  const over = view.holder === undefined ? deps.clock.mono() >= until : deps.clock.wall() >= written;
  if (!over) return { step: "wait", until: (deps.clock.mono() + 500) as MonoTime };`,
    ),
  ),
  slip(
    "token-is-enough",
    "a renewal checks the token but not the holder",
    edit(lease, "lease.holder === me && reservedRange.token === token)", "reservedRange.token === token)"),
  ),
  slip(
    "not-yet-durable",
    "a token range is used before its reservation is durable",
    edit(
      status,
      'const written = await write(resource, step.sequence, step.status, signal);\n      if (written.outcome === "ok") return { outcome: "reserved"',
      'write(resource, step.sequence, step.status, signal).catch(() => {});\n      const written = { outcome: "ok" } as WriteResult<FencedSequence>;\n      if (written.outcome === "ok") return { outcome: "reserved"',
    ),
  ),
  liveness(
    "departed-waiter-blocks",
    "a waiter that timed out or disconnected blocks the queue until its entry expires",
    edit(
      "src/coordinator/waiting/queue.ts",
      "earlier().filter(({ polls }) => polls > 0).length",
      "earlier().length",
    ),
  ),
  liveness(
    "replica-starves",
    "a replica ignores the waiters of other replicas",
    edit("src/coordinator/waiting/fairness.ts", " && !peers?.hasEarlier(key, ticket.waiter)", ""),
  ),
  liveness(
    "position-lost",
    "a waiter whose next poll reaches another replica starts at the end of the queue",
    edit("src/coordinator/coordinator.ts", "-(call.waitedMs ?? 0)", "0"),
  ),
  liveness(
    "abandoned-grant",
    "a caller that aborts during the commit remains the holder",
    edit("src/holder/holder.ts", "maybeCommitted ||= mayHaveCommitted(reply);", ""),
  ),
  liveness(
    "short-lease",
    "work starts with whatever the long poll left of the lease",
    edit("src/core/hold.ts", " && until - now >= configuredMs / 2", ""),
  ),
  liveness(
    "short-first-lease",
    "work starts on the first 15 s of a much longer lease duration",
    edit("src/core/hold.ts", "configuredMs / 2", "durationMs / 2"),
  ),
  effect(
    "resend_unknown",
    "an unknown effect is resent only while the provider retains its idempotency key",
    edit(effects, "return ask.remembered ? begin", "return ask.sender ? begin"),
  ),
  effect(
    "resend_rejected",
    "a rejected resend resolves an unknown effect only if the rejection covers the original request",
    edit(effects, "&& !conclusive;", '&& !conclusive && send.key === "";'),
  ),
  effect(
    "dead_sender",
    "a crashed sender's effect is treated as unknown, not as unsent",
    edit(ledger, 'effect.sends.length - 1, "unknown")', 'effect.sends.length - 1, "undone")'),
  ),
  effect(
    "late_claim",
    "a request is not sent once its claim is older than the lease duration",
    edit(ledger, "if (elapsed(decided, clock.mono()) >= run.leaseMs)", "if (decided < 0)"),
  ),
  effect(
    "claim_first",
    "only one of two concurrent claimants sends an effect",
    edit(ledger, "last?.sender === sender)", "last?.token === run.token)"),
  ),
  task(
    "late_end",
    "a superseded attempt's outcome changes only its own record",
    edit(
      tasks,
      "if (own.end !== undefined && !isRevived)",
      "if (own.end !== undefined && speaker === undefined)",
    ),
    edit(
      tasks,
      'if (speaker?.holds === false && outcome !== "Moved")',
      "if (speaker?.holds === undefined && index < 0)",
    ),
  ),
  task(
    "fresh_write",
    "a status update is conditional on the version it was computed from",
    edit(
      "src/task-store/tasks.ts",
      "const written = await client.updateStatus(fencedTaskKind, { ...object, status }, signal);",
      `const newest = await client.get(fencedTaskKind, ref, signal);
        const over = newest.outcome === "found" ? newest.object : object;
        const written = await client.updateStatus(fencedTaskKind, { ...over, status }, signal);`,
    ),
  ),
  task(
    "ended_stays",
    "no attempt starts on a finished task",
    edit(tasks, "if (hasEnded(task) && (!newRun ||", "if (hasEnded(task) && (newRun &&"),
  ),
  task(
    "last_try",
    "no attempt starts after maxAttempts failures",
    edit("src/core/task-retry.ts", "failures >= maxAttempts", "failures > maxAttempts"),
  ),
  task(
    "drain_keeps_lease",
    "the lease is kept while the pod's sidecars shut down",
    edit("src/core/pod.ts", '? "Draining" : "Finished"', '? "Finished" : "Finished"'),
  ),
  task(
    "drain_has_no_deadline",
    "deadlines stop applying when the application exits",
    edit(
      "src/controller/task/end.ts",
      'return outcome === undefined ? { kind: "working"',
      'return true ? { kind: "working"',
    ),
  ),
  task(
    "backoff_doubles",
    "the retry delay doubles for every kind of retry",
    edit("src/core/task-retry.ts", "Math.max(failures, attemptsWithoutProgress, 1)", "Math.max(failures, 1)"),
  ),
  task(
    "progress_limit",
    "attempts without progress reach a limit",
    edit("src/core/task-retry.ts", ">= maxAttemptsWithoutProgress", ">= Infinity"),
  ),
  task(
    "stuck_pod_replaced",
    "an attempt whose application cannot start is replaced",
    edit("src/controller/task/plan.ts", "    planTimeout(view, open),", ""),
    edit("src/core/pod-lease.ts", "waiters > 0 || !started", "waiters > 0"),
  ),
  task(
    "jobs_pruned",
    "the Jobs of old attempts are deleted",
    edit("src/controller/task/plan.ts", "isOld(job) || ", ""),
  ),
  task(
    "own_effects",
    "an unknown effect blocks only the task that sent it",
    edit("src/core/task-retry.ts", "ownTokens.includes(token)", "true"),
  ),
  task(
    "safe_resend",
    "an unknown effect that can safely be resent does not block its task",
    edit("src/core/task-retry.ts", "({ resendable }) => resendable", "() => false"),
  ),
  task(
    "unsafe_resend",
    "an unknown effect that cannot safely be resent blocks its task",
    edit("src/core/task-retry.ts", "({ resendable }) => resendable", "() => true"),
  ),
  task(
    "stale_exit",
    "exit code 0 does not count as success after the lease was lost",
    edit(
      "src/controller/task/end.ts",
      'if (leaseState === "lost")',
      'if (leaseState === "lost" && work.kind !== "done")',
    ),
    edit("src/controller/task/end.ts", "if (hasLostLease(pod))", "if (false)"),
  ),
  ...correctionMutants,
  ...isolationMutants,
  ...keyMutants,
  ...heartbeatMutants,
  ...sequenceMutants,
  ...toleranceMutants,
];
