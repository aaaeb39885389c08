/** Reconcile step 3, first half: reads the boundary's current state. */
import { sequenceName } from "../../api/names.ts";
import type { BoundaryAccess, BoundaryFailure, ReadyBoundary } from "../../boundary/access.ts";
import type { RejectionCounts } from "../../boundary/port.ts";
import { findDefinition } from "../../boundary/registry.ts";
import { laneOf } from "../../core/resource.ts";
import type { Token } from "../../core/token.ts";
import { type FencedLease, keyOf } from "../../kube/leases.ts";
import { withExternalWait } from "../../runtime/external-wait.ts";
import { type BoundaryCheck, expectedBinding, isOnRecordedServer } from "./boundary-plan.ts";
import { identifyServer, rejectFormerServer } from "./boundary-server.ts";
import type { ReconcileContext } from "./context.ts";
import type { BoundaryMemory } from "./memory/boundary.ts";

export const mismatch = (issuer: string): BoundaryFailure => ({
  reason: "IssuerMismatch",
  message: `the boundary belongs to the cluster ${issuer}: transfer it to this cluster, or use another boundary`,
});

const notInstalled = (message: string): BoundaryCheck => ({
  kind: "failure",
  reason: "BoundaryNotInstalled",
  message,
});

/** Checks the boundary, and installs a missing guard if the controller manages it. */
const check = async (
  { boundary, servers }: ReadyBoundary,
  context: ReconcileContext,
  lease: FencedLease | undefined,
): Promise<BoundaryCheck> => {
  const { resource, signal, outages } = context;
  let marks = await outages.check(laneOf(resource), () => boundary.marks(signal));
  if (marks.outcome === "missing" && boundary.install !== undefined) {
    const installed = await boundary.install(signal);
    if (installed.outcome === "failed") return notInstalled(installed.message);
    marks = await boundary.marks(signal);
  }
  switch (marks.outcome) {
    case "ok": {
      const { granted, rejections, closing, server: id } = marks;
      const server =
        servers && id !== undefined ? await identifyServer(context, servers, id, lease?.view) : undefined;
      const failure = server && rejectFormerServer(context, lease?.view, server);
      return failure
        ? { kind: "failure", ...failure }
        : { kind: "marks", granted, rejections, closing, server };
    }
    case "missing":
      return notInstalled(
        `the boundary has no guard for this resource: ${findDefinition(resource.boundary.type)?.installHint}`,
      );
    case "issuer_mismatch":
      return { kind: "failure", ...mismatch(marks.issuer) };
    case "forbidden":
      return {
        kind: "failure",
        reason: "LoginForbidden",
        message: `the controller's database role lacks permission to manage the boundary. Grant it fenceline_issuer: ${marks.command}`,
      };
    case "unknown":
      return {
        kind: "failure",
        reason: "BoundaryUnreachable",
        message: `the boundary is unreachable: ${marks.message}: check that it is running and that its connection Secret is correct`,
      };
  }
};

const resolveAccess = async (
  { deps, object, resource, signal }: ReconcileContext,
  memory: BoundaryMemory,
  leaseUid: string,
): Promise<BoundaryAccess> => {
  // Pruning changes the spec without changing its generation.
  const key = `${object.metadata.generation}/${leaseUid}/${object.lostFields?.length}`;
  const at = deps.clock.mono();
  const cached = memory.cachedAccess(key, at);
  if (cached !== undefined) return cached;
  const access = await deps.boundaries.find(resource, leaseUid, { fresh: true, background: true, signal });
  memory.recordAccess(key, access, at);
  return access;
};

/** Whether to check the boundary now. Besides the regular checks, an unbound Lease or a new sequence needs one. */
const isDue = (
  { deps, resource }: ReconcileContext,
  memory: BoundaryMemory,
  access: ReadyBoundary,
  lease: FencedLease | undefined,
): boolean => {
  const sequence = deps.caches.sequences.get({ name: sequenceName(keyOf(resource)) });
  return (
    memory.isCheckDue(deps.clock.mono()) ||
    lease?.view.boundary !== expectedBinding(access.hash, resource.keys !== undefined) ||
    (resource.store === "Status" && sequence?.status === undefined)
  );
};

const measureRejections = (
  { deps, resource }: ReconcileContext,
  { stale, missing }: RejectionCounts,
): void => {
  const boundary = findDefinition(resource.boundary.type)?.metricLabel;
  if (boundary === undefined) return;
  deps.metrics.staleRejectionsTotal.inc({ boundary }, Number(stale));
  deps.metrics.missingTokenRejectionsTotal.inc({ boundary }, Number(missing));
};

/** The boundary's state before the plan is applied. */
export interface BoundarySnapshot {
  /** Restricted to the server that was checked or, without a check, to the recorded one. */
  access: BoundaryAccess;
  /** Undefined if the boundary was not checked in this reconcile. */
  check: BoundaryCheck | undefined;
  /** The high-water mark just read from an OnGrant boundary. */
  mark: Token | undefined;
  /** Stale writes rejected since the last check. */
  staleRejections: bigint;
  /** The boundary is closed or on another server, so earlier probes do not apply to it. */
  isReplaced?: boolean;
}

export const readBoundary = async (
  context: ReconcileContext,
  memory: BoundaryMemory,
  lease: FencedLease | undefined,
): Promise<BoundarySnapshot> => {
  const found = await resolveAccess(context, memory, lease?.view.uid ?? "");
  const unchecked = { check: undefined, mark: undefined, staleRejections: 0n };
  if (found.kind !== "ready") return { ...unchecked, access: found };
  const accessOn = (id?: string): ReadyBoundary => {
    const restricted = id === undefined ? undefined : found.servers?.boundaryOn(id);
    return { ...found, boundary: withExternalWait(restricted ?? found.boundary, context.wait) };
  };
  const recorded = accessOn(lease?.view.servers?.current.id);
  if (!isDue(context, memory, found, lease)) return { ...unchecked, access: recorded };
  memory.startCheck();
  const seen = await check(accessOn(), context, lease);
  if (seen.kind === "failure") return { ...unchecked, access: recorded, check: seen };
  const added = memory.recordRejections(seen.rejections);
  if (added !== undefined) measureRejections(context, added);
  return {
    access: accessOn(seen.server?.current.id),
    check: seen,
    mark: found.onGrant ? seen.granted : undefined,
    staleRejections: added?.stale ?? 0n,
    isReplaced: seen.closing !== undefined || !isOnRecordedServer(seen, lease?.view),
  };
};
