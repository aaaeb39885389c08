import type { Token } from "./token.ts";

/** What the boundary of a resource makes true. */
export const guarantees = ["Fenced", "Idempotent", "Advisory"] as const;
export type Guarantee = (typeof guarantees)[number];

/** What the protocol needs of a FencedResource. Its status decides nothing but how long an unclean loss is waited out. */
export interface ResourceSpec {
  namespace: string;
  name: string;
  uid: string;
  deleted: boolean;
  suspended: boolean;
  durationSeconds: number;
  renewIntervalSeconds: number;
  lockDelaySeconds: number;
  /** No token at or below it is granted. */
  floor: Token;
  /** Tokens reserved by one write to the sequence. */
  reserve: bigint;
  store: "Status" | "PostgreSQL";
  guarantee: Guarantee;
  boundary: {
    /** `None`, or a type in the boundary registry. */
    type: string;
    advance: "OnGrant" | "OnFirstWrite";
    /** Canonical text of the whole section: what a hash of the boundary is made of. */
    text: string;
    /** What people call it. */
    name: string;
    /** Why the controller could not guard it when it last looked, and what to do. For people; it decides nothing. */
    trouble?: string | undefined;
  };
}
