import type { Token } from "./token.ts";

/** The guarantee levels that a resource's boundary can provide. */
export const guarantees = ["Fenced", "Transactional", "Idempotent", "Advisory"] as const;
export type Guarantee = (typeof guarantees)[number];

/** The FencedResource fields that the protocol uses. The status affects only the wait after an unclean loss. */
export interface ResourceSpec {
  namespace: string;
  name: string;
  uid: string;
  deleted: boolean;
  suspended: boolean;
  durationSeconds: number;
  renewIntervalSeconds: number;
  lockDelaySeconds: number;
  /** How long a holder may work past its deadline. It applies only through {@link outageToleranceMs}. */
  outageToleranceSeconds?: number | undefined;
  /** No token at or below it is granted. */
  tokenFloor: Token;
  /** Tokens reserved by one write to the sequence. */
  reserve: bigint;
  store: "Status" | "PostgreSQL";
  guarantee: Guarantee;
  /** Set if the resource has one lock per key. */
  keys?: { maxLive: number; idleSeconds: number } | undefined;
  /** Spec fields that an older CRD pruned. They block grants, because the spec is not what the user declared. */
  lostFields?: readonly string[] | undefined;
  boundary: {
    /** `None`, or a type in the boundary registry. */
    type: string;
    advance: "OnGrant" | "OnFirstWrite";
    /** Whether the boundary accepts tokens in connection options. */
    connectionTokens?: boolean | undefined;
    /** Whether the spec sets `transactionRoles`. */
    fencedTransactions?: boolean | undefined;
    /** The canonical serialization of `spec.boundary`, used in the boundary hash. */
    text: string;
    /** The boundary's display name. */
    name: string;
    /** Identifies the database or bucket among those of the namespace. */
    connection?: string | undefined;
    /** The cause and fix of the controller's last failure to guard the boundary. Used only in messages. */
    failure?: string | undefined;
  };
}

/** The tolerance that holders receive: none unless it is configured (T1) and the boundary rejects stale writes (T2). */
export const outageToleranceMs = ({
  outageToleranceSeconds,
  guarantee,
}: Pick<ResourceSpec, "outageToleranceSeconds" | "guarantee">): number | undefined =>
  guarantee === "Fenced" && outageToleranceSeconds !== undefined ? outageToleranceSeconds * 1000 : undefined;

/** Resources in one lane depend on the same boundary connection and token store, so an outage affects all of them. */
export const laneOf = ({ namespace, store, boundary: { type, connection = "" } }: ResourceSpec): string =>
  type === "Gateway" || (type === "None" && store === "PostgreSQL")
    ? "central"
    : [namespace, store, type, connection].join("/");
