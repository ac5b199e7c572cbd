/**
 * The contents of a restore point. `restore_point.ts` encodes them, and `restore_point_checks.ts`
 * validates them.
 *
 * @module
 */

/**
 * A partition's high watermark, at an append boundary. The position and the offset are
 * segment-relative.
 */
export interface SurveyedEnd {
  readonly segment: number;
  readonly position: number;
  readonly offset: number;
}

/** An encoded metadata command and its Raft index. */
export interface IndexedCommand {
  readonly index: number;
  readonly bytes: Uint8Array;
}

/** One partition's entry in a restore point. */
export interface RestorePointPartition {
  readonly name: string;
  readonly topicEpoch: number;
  /** The end found by the first pass. For a partition created later, its start. */
  readonly first: SurveyedEnd;
  /** The end found by the second pass. For `$offsets`, `first` has this value too. */
  readonly second: SurveyedEnd;
  /** Payload bytes in the segment of `second`, up to that position. */
  readonly bytes: number;
  /**
   * Segments below this number were deleted before their upload and are omitted. 0 if there are
   * none.
   */
  readonly firstSegment: number;
  /**
   * Whether the partition's leader didn't report its end, or its upload failed. In this restore
   * point, the partition then ends where its data in the bucket ends, which may be an earlier
   * segment.
   */
  readonly isUnresponsive: boolean;
}

/**
 * A restore point: the end of each partition, and the cluster's metadata, at one time.
 *
 * ⛔ When it is written, the bucket contains these records of each partition, as whole segments or
 * in chunks:
 *
 * - the segments that existed at Raft index `indexBefore`, as they were then, ignoring later
 *   compactions;
 * - the later segments uncompacted, up to the partition's recorded end.
 *
 * The exceptions are segments that were corrupt on all nodes, and empty ones that were dropped when
 * sealed.
 */
export interface RestorePoint {
  /**
   * Bucket time after the survey, in Unix milliseconds. The restore point contains no later data.
   */
  readonly timeMs: number;
  /**
   * Bucket time before the survey. The restore point contains everything acknowledged before it.
   */
  readonly startMs: number;
  /**
   * Raft indexes of the snapshot, of metadata before the first pass, and of metadata after the
   * second pass.
   */
  readonly snapshotIndex: number;
  readonly indexBefore: number;
  readonly indexAfter: number;
  /** All commands after the snapshot, up to `indexAfter`. */
  readonly commands: IndexedCommand[];
  /**
   * Tail objects written since the previous restore point, without the prefix. Listings may not
   * show them yet.
   */
  readonly tails: string[];
  /** The partitions as of `indexAfter`, excluding topics that are not backed up. */
  readonly partitions: RestorePointPartition[];
}
