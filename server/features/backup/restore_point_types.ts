/**
 * The contents of a restore point. `restore_point.ts` encodes them, and `restore_point_checks.ts` validates them.
 *
 * @module
 */

/** A committed end of a partition, where an append ended. Position and offset count from the segment's beginning. */
export interface Answer {
  readonly segment: number;
  readonly position: number;
  readonly offset: number;
}

/** A command of metadata, as it is in Raft's log. */
export interface IndexedCommand {
  readonly index: number;
  readonly bytes: Uint8Array;
}

/** One partition in a moment. */
export interface RestorePointPartition {
  readonly name: string;
  readonly topicEpoch: number;
  /** Of step 1. For a partition that was created later: its beginning. */
  readonly first: Answer;
  /** Of step 3. `$offsets` has that of step 2 as both. */
  readonly second: Answer;
  /** Payload bytes of the second answer's segment up to there. */
  readonly bytes: number;
  /** The segments before this number were deleted before their upload, and are left out. 0: none is. */
  readonly firstSegment: number;
  /** It didn't answer, or couldn't be uploaded. It ends where the bucket ends, which may be at the end of a sealed segment. */
  readonly isUnresponsive: boolean;
}

/**
 * ⛔ When a moment is written, the bucket has for each partition: the segments of `indexBefore` in the generation that they had
 * then, and generation 0 of those that began since, up to the second answer. Each is there as its own object, or in pieces.
 * Not there are segments that were damaged on all nodes, and those that were dropped at their seal for having no entries.
 */
export interface RestorePoint {
  /** The bucket's time after the last answer, milliseconds since 1970. The moment has nothing later. */
  readonly timeMs: number;
  /** The bucket's time before the first question. The moment has all that was acknowledged then. */
  readonly startMs: number;
  /** Raft indexes: of its snapshot, of metadata before step 1, and after step 3. */
  readonly snapshotIndex: number;
  readonly indexBefore: number;
  readonly indexAfter: number;
  /** All that follow the snapshot, up to `indexAfter`. */
  readonly commands: IndexedCommand[];
  /** The tail objects since the moment before, without the folder. A list of the bucket may not have them yet. */
  readonly tails: string[];
  /** Those of `indexAfter`, except for topics that are not backed up. */
  readonly partitions: RestorePointPartition[];
}
