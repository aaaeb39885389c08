/** What a boundary type supplies to the rest of Fenceline. */
import type { BoundarySpec } from "../api/crds/boundary-spec.ts";
import type { ResourceSpec } from "../core/resource.ts";
import type { KubeClient, Transport } from "../kube/types.ts";
import type { Database } from "../postgres/database.ts";
import type { Clock } from "../runtime/clock.ts";
import type { Metrics } from "../runtime/metrics.ts";
import type { BoundaryFailure, FindOptions } from "./access.ts";
import type { Boundary, Servers } from "./port.ts";

/** `through` identifies the credential that reached the boundary, such as a Secret's uid and resourceVersion. */
export type DriverResult =
  | { kind: "reached"; boundary: Boundary; through: string; servers?: Servers | undefined }
  | ({ kind: "unready" } & BoundaryFailure);

/** Connects to the boundary of a resource. A driver may cache connections until the spec changes. */
export type BoundaryDriver = (resource: ResourceSpec, options: FindOptions) => Promise<DriverResult>;

/** What a driver needs to know to spare idle resources. */
export interface ResourceStates {
  /** Whether the resource has a holder or waiter, or had one a moment ago. */
  isActive(resource: `${string}/${string}`): boolean;
  /** Whether the controller's last check found the boundary unusable. */
  isFailing(resource: `${string}/${string}`): boolean;
}

export interface DriverDeps {
  client: Pick<KubeClient, "get">;
  /** Unset under `fenceline dev`, whose API server has no admission policies. */
  transport?: Transport | undefined;
  /** Identity of this cluster. */
  issuer: string;
  /** Namespace of the controller's service account. */
  namespace: string;
  clock: Clock;
  /** Default: every resource is active. */
  states?: ResourceStates;
  /** URL prefixes of the object stores that resources may use. Default: none. */
  s3Endpoints?: readonly string[] | undefined;
  metrics: Pick<Metrics, "evictionsTotal">;
  /** The installation's own database, if one is configured. */
  database?: (Pick<Database, "run"> & { where(): Promise<string> }) | undefined;
}

/** A driver with the connections and background work that it owns. */
export interface RunningDriver {
  driver: BoundaryDriver;
  /** Reports boundaries whose state changed, until `signal` aborts. Without it, only the periodic check detects changes. */
  watch?(changed: (resource: `${string}/${string}`) => void, signal: AbortSignal): Promise<void>;
  end?(): void;
}

export interface BoundaryDefinition {
  start(deps: DriverDeps): RunningDriver;
  /** The `boundary` label under which the controller exports rejections; undefined if the boundary exports them itself. */
  metricLabel: string | undefined;
  /** Set if side effects are recorded behind the boundary. Tasks then wait while it cannot be read. */
  hasLedger?: true;
  /** The remedy that the BoundaryNotInstalled condition gives. */
  installHint: string;
  /** The command that `doctor` suggests for a missing guard; undefined if the controller installs the guard. */
  installCommand(resource: string, spec: BoundarySpec): string | undefined;
  /** The command that `doctor` suggests for a bypass. Default: `fenceline describe`. */
  verifyCommand?: (resource: string) => string;
}
