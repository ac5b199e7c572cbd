/**
 * The steps of a repair plan.
 *
 * @module
 */

/** Copies a segment to `node`. A `move` does that at a limited rate, for a segment that has all its replicas. */
export interface CopyStep {
  kind: "copy" | "move";
  partition: string;
  segment: number;
  node: number;
  /** The source: a node, or `BUCKET`. */
  from: number;
  /** Of a move: the node whose replica is dropped afterwards. */
  replaces?: number;
  /** Of a copy: it is for a raised replication factor, so it has the rate and the slots of a move. */
  isThrottled?: true;
}

/** Drops the replica on `node`, but only if enough of `keepers` have the segment whole. */
export interface DropStep {
  kind: "drop";
  partition: string;
  segment: number;
  node: number;
  /** All other replicas. */
  keepers: number[];
  /** The node is neither lost nor drained. Then all keepers must have the segment whole, otherwise a majority. */
  isSurplus?: true;
}

/** One thing to do for one segment. */
export type RepairStep = CopyStep | DropStep;
