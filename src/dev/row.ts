/** A resource's data in the scratch boundary. */
export interface ScratchRow {
  /** The last value written; null before the first write. */
  value: string | null;
  /** The fencing token of that write. */
  token: bigint | null;
  /** Number of rejected writes. */
  refused: number;
}
