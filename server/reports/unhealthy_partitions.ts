/**
 * Counts the unhealthy partitions by cause, for `check`. The totals are exact, and the lists of
 * names are bounded.
 *
 * @module
 */

/** Maximum number of partitions to name for one cause. */
const NAMES_MAX = 20;

/** The segments that share one problem. */
export class AffectedSegments {
  segments = 0;
  partitions = 0;
  /** The names of the first affected partitions. */
  readonly names: string[] = [];

  /** Adds a partition, unless none of its segments is affected. A hidden one has no name. */
  add(name: string | null, segments: number): void {
    if (segments === 0) return;
    this.segments += segments;
    this.partitions++;
    if (name !== null && this.names.length < NAMES_MAX) this.names.push(name);
  }
}

/** The unhealthy partitions of one report. A partition can have several problems. */
export class UnhealthyPartitions {
  /** Open segments that accept no writes. */
  readonly offline: AffectedSegments = new AffectedSegments();
  /** Segments that may have lost acknowledged messages. */
  readonly lossy: AffectedSegments = new AffectedSegments();
  /** Segments that a restore could not recover. */
  readonly holes: AffectedSegments = new AffectedSegments();
  readonly underReplicated: AffectedSegments = new AffectedSegments();
  /** Open segments that have only one replica, also if that is the target. */
  readonly unreplicated: AffectedSegments = new AffectedSegments();
  /** The highest replication factor of an under-replicated partition. */
  replicationFactorMax = 0;
  /** Whether a segment has not reached a raised replication factor yet. */
  hasRaisedFactor = false;
}
