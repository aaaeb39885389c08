/** Why an attempt no longer holds the lease. Only the holder itself reports `deadline`. */
export const lossReasons = ["deadline", "superseded", "released", "forced", "deleted"] as const;
export type LossReason = (typeof lossReasons)[number];

/** Returns undefined if `value` is not a loss reason. */
export const parseLossReason = (value: unknown): LossReason | undefined =>
  lossReasons.find((reason) => reason === value);
