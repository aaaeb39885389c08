/** The rows of the recovery table: the combinations of the features below. */

const boundaries = [
  "no boundary",
  "PostgreSQL",
  "PostgreSQL in the central database",
  "Gateway",
  "S3",
  "Kubernetes",
] as const;
const stores = ["Status", "PostgreSQL"] as const;

export interface Feature {
  /** `PostgreSQL` is a server of its own. The central database also has the sequences and the gateway's ledger. */
  boundary: (typeof boundaries)[number];
  store: (typeof stores)[number];
  keyed: boolean;
  connectionTokens: boolean;
  /** No table is guarded: the role that owns the table presents the token at the start of each transaction. */
  transactions?: true;
  /**
   * With a task, the old holder stalls in the middle of an attempt. Without one, it releases its lease before the event,
   * and a key's Lease is removed, so that no Lease records its token.
   */
  task: boolean;
}

const both = [false, true];

const crossed: readonly Feature[] = boundaries.flatMap((boundary) =>
  stores.flatMap((store) =>
    both.flatMap((keyed) =>
      both.flatMap((connectionTokens) =>
        both.map((task) => ({ boundary, store, keyed, connectionTokens, task })),
      ),
    ),
  ),
);

/** Fenced transactions keep the same marks as guarded tables, so one database and one store are enough for them. */
export const features: readonly Feature[] = [
  ...crossed,
  ...crossed
    .filter(
      ({ boundary, store, connectionTokens }) =>
        boundary === "PostgreSQL" && store === "Status" && !connectionTokens,
    )
    .map((feature): Feature => ({ ...feature, transactions: true })),
];

export const hasTable = ({ boundary }: Feature): boolean => boundary.startsWith("PostgreSQL");

/** Why Fenceline does not offer this combination, if it does not. */
export const whyUnsupported = (feature: Feature): string | undefined => {
  if (feature.connectionTokens && !hasTable(feature))
    return "connection tokens are a setting of the PostgreSQL boundary";
  if (feature.keyed && (feature.boundary === "S3" || feature.boundary === "Kubernetes"))
    return "this boundary has one high-water mark, so the CRD rejects spec.keys";
  return undefined;
};

export const describeFeature = ({
  boundary,
  store,
  keyed,
  connectionTokens,
  transactions,
  task,
}: Feature): string =>
  [
    boundary,
    `store ${store}`,
    keyed && "keys",
    connectionTokens && "connection tokens",
    transactions && "fenced transactions",
    task && "task",
  ]
    .filter(Boolean)
    .join(", ");
