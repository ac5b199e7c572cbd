/**
 * The metadata of topics, partitions and segments. Only commands modify it (see `state.ts`).
 *
 * @module
 */

import type { FsyncPolicy } from "../../storage/common/mod.ts";
import type { Counts, SettingValues } from "../common/mod.ts";
import type { SegmentSize } from "./backup/folded_fields.ts";
import type { RecopyInfo, TopicMirror } from "./mirror/mirror_info.ts";

/** One segment of a partition. */
export interface SegmentInfo {
  /** Increases by one with each new segment. */
  readonly number: number;
  /**
   * Version of the log. The leader writes generation 0. Compaction writes higher generations, and
   * may merge the following segments into this one.
   */
  readonly generation: number;
  readonly leader: number;
  /** The node epoch of the leader. ⛔ No other epoch of that node may write to the segment. */
  leaderNodeEpoch: string;
  /**
   * The replica set. Fixed while the segment is open; repair may change it afterwards. Empty if
   * offloaded.
   */
  replicas: readonly number[];
  /**
   * The bucket prefix that contains this generation's object, or `null` if not uploaded. See
   * `stored.ts`.
   */
  stored: string | null;
  /**
   * Identifies the content of the segment's object in the bucket: the SHA-256 of the object's
   * index, computed from a local replica. `null` if the segment was never uploaded. The value stays
   * if the object goes missing, so that only an identical object is accepted as its replacement.
   */
  sha256: string | null;
  /** Offset of the segment's first message. */
  readonly baseOffset: number;
  /** Whether a recovery has started to seal the segment. If so, the leader must stop. */
  isSealing: boolean;
  /** Exact number of messages, or `null` while the segment is open. */
  count: number | null;
  /**
   * Number of messages and control records, or `null` while open. The log ends here on every
   * replica.
   */
  length: number | null;
  /** Payload bytes, or `null` while the segment is open. */
  bytes: number | null;
  /**
   * Size of the segment's control records (internal state, mostly of queues), which `bytes` doesn't
   * include. Set only if they are so large, compared to its messages, that the segment should be
   * rewritten without them (`isMostlyState()`).
   */
  stateBytes?: number;
  /**
   * Possible data loss: the recovery that sealed the segment may have missed acknowledged messages.
   */
  mayHaveLost: boolean;
  /**
   * Set if `mayHaveLost` is due only to truncation at a restore point. See `isLossy()` in
   * `stored.ts`.
   */
  isTruncatedByRestore?: true;
  /**
   * Set if the seal relied on unproven replicas while another was absent. It is complete if their
   * disks honor fsync.
   */
  isPresumed?: true;
  /** Time of the seal on the proposer's clock, in Unix milliseconds. 0 if unknown or not sealed. */
  sealedMs: number;
  /** Version of `replicas`, incremented on each change. */
  replicaChanges: number;
  /**
   * Set if the segment was fully replicated when the topic's replication factor was raised, and has
   * lost no replica since. Its missing replicas aren't urgent, so they are copied at the throttled
   * rate of rebalancing, and not at the full speed of a repair.
   */
  isFactorRaised?: true;
  /**
   * Largest message timestamp, in Unix milliseconds. −1 if there is none, it is unknown, or the
   * segment is open.
   */
  timestampMsMax: number;
  /** Set only if this entry is a folded range. See `folds.ts`. */
  readonly manifest?: ManifestInfo;
}

/**
 * The number of open segments that each node leads. Updated incrementally, so a segment roll needs
 * no scan.
 */
export type LeaderCounts = Counts<number>;

/** The metadata of a topic. */
export interface TopicInfo {
  readonly name: string;
  /**
   * Target replica count. ⛔ It can change, so always compute a quorum from the segment's own
   * replica set.
   */
  replicationFactor: number;
  /** Number of `reassignTopic` commands applied to the topic. */
  reassignments: number;
  readonly durability: FsyncPolicy | null;
  /**
   * Number of the first segment of each partition, including partitions that are added later. It
   * distinguishes the topic from a deleted topic of the same name.
   */
  readonly topicEpoch: number;
  /** The values that were set on the topic. */
  ownSettings: SettingValues;
  /**
   * The values in effect: `ownSettings` over the cluster's topic defaults. Derived, and not stored.
   */
  settings: SettingValues;
  /** See `createTopic` in command.ts. */
  readonly owner: string;
  /** Indexed by partition number. */
  readonly partitions: PartitionInfo[];
  /** The last partition counts before the current one, newest first. Copy on write. */
  earlierCounts: readonly EarlierCount[];
  /** Number of the topic's partitions that each node leads. */
  readonly leads: LeaderCounts;
  /** Set while the topic is a read-only copy of another cluster's. */
  mirror?: TopicMirror;
  /**
   * The epoch of the first copy, if a recopy has replaced it. Offsets that were committed since
   * then apply.
   */
  firstTopicEpoch?: number;
  /** Set together with {@link firstTopicEpoch}. */
  recopy?: RecopyInfo;
}

/** The metadata of a partition. All segments except the last one are sealed. */
export interface PartitionInfo {
  /** See `partition_name.ts`. */
  readonly name: string;
  readonly index: number;
  readonly topic: TopicInfo;
  /** Copy of the topic's epoch. The name and the epoch together identify the partition. */
  readonly topicEpoch: number;
  /**
   * The segments, in order. A run of offloaded segments may be a single entry, called a folded
   * range (see `folds.ts`). Deleted segments and most empty segments are omitted (see
   * `isUnneeded()`).
   */
  readonly segments: SegmentInfo[];
  /**
   * The log start offset set by DeleteRecords. It may lie inside a segment. See
   * `logStartOffsetOf()`.
   */
  deleteRecordsOffset: number;
  /**
   * The last sealed segment that contains producer state, or `null` if there is none or it was
   * deleted.
   */
  producersSegment: number | null;
  /**
   * The last sealed segment that contains a queue snapshot, or `null` if there is none or it was
   * deleted.
   */
  queuesSegment: number | null;
  /**
   * The oldest segment with a delay list (an index of delayed messages) that the queues still use,
   * or `null`.
   */
  listsFrom: number | null;
  /**
   * The offset of the shared cursor, which all `GET` requests advance, at the end of the last
   * sealed segment.
   */
  cursor: number;
  /**
   * First offset of the oldest transaction that was open at the end of the last sealed segment, or
   * `null`.
   */
  firstUnstableOffset: number | null;
  /**
   * Sealed segments with aborted transactions, in order. Copy on write, because reads hold
   * references to it.
   */
  aborted: readonly AbortedIn[];
  compaction: CompactionInfo;
  /**
   * The leader epochs after the first, oldest first (`leader_epochs.ts`). Copy on write. Absent if
   * there are none.
   */
  epochStarts?: readonly EpochStart[];
  /**
   * Spans all offsets whose messages a salvage has given up. `end` is exclusive. Absent if there
   * are none.
   */
  lost?: { readonly first: number; readonly end: number };
  /** Number of `foldSegments` commands applied to the partition. Default: 0. */
  foldCount?: number;
  /**
   * The requested replica assignment. The first node is the preferred leader. Other nodes
   * substitute for unavailable ones. Default: automatic placement.
   */
  assigned?: readonly number[];
  /**
   * The node that Kafka clients are told is the leader. It stays the same while the real leadership
   * rotates from segment to segment, and forwards their requests to the real leader. This keeps
   * clients from switching nodes, which could reorder or repeat their messages. Default: the leader
   * of the open segment.
   */
  advertisedLeader?: number;
}

/** The start of a leader epoch. Earlier epochs may have had other messages from `offset` on. */
export interface EpochStart {
  readonly leaderEpoch: number;
  readonly offset: number;
}

/** A partition count that a topic had before it grew. */
export interface EarlierCount {
  readonly partitions: number;
  /** When partitions were added, in Unix milliseconds on the proposer's clock. */
  readonly untilMs: number;
}

/** A segment that contains at least one abort marker. */
export interface AbortedIn {
  readonly segment: number;
  /** First offset of the oldest aborted transaction. It may lie in an earlier segment. */
  readonly abortedFrom: number;
  /** The segment's end offset, exclusive. */
  readonly endOffset: number;
  /**
   * Whether `segment` identifies a folded range. If so, the entry covers all segments of the range.
   */
  readonly isFolded?: boolean;
}

/** The empty list that all partitions without aborted transactions share. */
export const NO_ABORTED_TRANSACTIONS: readonly AbortedIn[] = [];

/** The additional fields of a folded range. */
export interface ManifestInfo {
  /** The partition's `foldCount` after this fold. It is part of the manifest's name. */
  readonly sequence: number;
  readonly lastNumber: number;
  /**
   * Number of segments in the range. The manifest also lists segments that were deleted after the
   * fold.
   */
  readonly segmentCount: number;
  /**
   * Size of the first segment. Lets retention decide whether to delete it without reading the
   * manifest.
   */
  readonly first: SegmentSize;
}

/** An entry of `PartitionInfo.segments` that represents the segments of a manifest. */
export interface FoldedRange extends SegmentInfo {
  readonly manifest: ManifestInfo;
}

/**
 * The time by which compaction had removed all values superseded by the tombstones below an offset.
 */
export interface TombstoneTime {
  readonly before: number;
  /** Unix milliseconds, or 0 if unknown. */
  readonly ms: number;
}

/** The node that is compacting a partition, and its current or most recent output log. */
export interface Rewrite {
  readonly node: number;
  readonly nodeEpoch: string;
  /** The first segment that the log replaces. The log has the partition's latest generation. */
  readonly segment: number;
}

/** The compaction state of a partition. */
export interface CompactionInfo {
  /** The most recently allocated generation. */
  readonly generation: number;
  /** The rewrite in progress, or `null` if no compaction is running. */
  readonly rewrite: Rewrite | null;
  /** End of the cleaned range. Below this offset, each key has at most one message. */
  readonly cleanedBefore: number;
  /**
   * Messages below this offset have been scanned, and the values they supersede in the cleaned
   * range are removed.
   */
  readonly readBefore: number;
  /** All tombstones below this offset have been removed. */
  readonly purgedBefore: number;
  /** One entry for each run that left tombstones, in offset order. */
  readonly tombstones: readonly TombstoneTime[];
  /** Number of messages without a key that the last run found. They are retained. */
  readonly keyless: number;
}

/** A sealed segment as listed in a manifest. */
export interface FoldedSegment extends SegmentInfo {
  /** First offset of the oldest transaction that was aborted in the segment, or `null`. */
  readonly abortedFrom: number | null;
}

/**
 * Whether a node, a consumer or the backup may have committed records beyond the seal. The next
 * segment reuses their offsets.
 */
export function mayReuseOffsets({ isPresumed, mayHaveLost }: SegmentInfo): boolean {
  return mayHaveLost || isPresumed === true;
}
