/**
 * The steps of a repair plan.
 *
 * @module
 */

/** Copies a segment to `node`. A `move` is a throttled copy of a fully replicated segment. */
export interface CopyStep {
  kind: "copy" | "move";
  partition: string;
  segment: number;
  node: number;
  /** The source: a node, or `BUCKET`. */
  from: number;
  /** For a move: the node whose replica is dropped afterwards. */
  replaces?: number;
  /**
   * Set for a copy that is needed only because the replication factor was raised. It isn't urgent,
   * so it is limited in rate and concurrency like a move.
   */
  isThrottled?: true;
}

/** Drops the replica on `node` if enough of `survivors` have a complete copy. */
export interface DropStep {
  kind: "drop";
  partition: string;
  segment: number;
  node: number;
  /** All other replicas. */
  survivors: number[];
  /**
   * Set if the replica to drop is on a healthy node, which is neither lost nor draining. The drop
   * then requires all remaining replicas to be complete, instead of a majority.
   */
  isSurplus?: true;
}

/** One repair action for one segment. */
export type RepairStep = CopyStep | DropStep;
