/**
 * What metadata knows of a topic, its partitions and their segments. Only commands change these (`state.ts`).
 *
 * @module
 */

import type { Durability } from "../../storage/common/mod.ts";
import type { SettingValues } from "../common/mod.ts";
import type { SegmentSize } from "./folded_fields.ts";
import type { LeaderCounts } from "./leader_counts.ts";

/** One segment of a partition. */
export interface SegmentInfo {
  /** 1, 2, 3 … */
  readonly number: number;
  /** Which log it has. 0: the one that its leader wrote. Others are from compaction, and may hold later segments, too. */
  readonly generation: number;
  readonly leader: number;
  /** The leader's node epoch that may write, or wrote. ⛔ No other epoch of that node may (spec/DESIGN.md §6). */
  leaderNodeEpoch: string;
  /** Its replica set. Only repair changes it, after the segment is sealed. Empty: only the bucket has it. */
  replicas: readonly number[];
  /** The id of the cluster whose folder of the bucket has this generation's object (`stored.ts`); `null`: none has. */
  stored: string | null;
  /**
   * SHA-256 of that object's index (`backup/data_object.ts`), computed from a replica; `null`: it was never uploaded. It stays
   * when the object is found missing, so that nobody can put another one in its place.
   */
  sha256: string | null;
  /** Offset of its first entry in the partition. */
  readonly baseOffset: number;
  /** Whether a recovery has begun to seal it: then its leader must stop. */
  isSealing: boolean;
  /** Exact number of entries; `null` until it is sealed. */
  count: number | null;
  /** Number of entries and control records, where its log ends on every replica; `null` until it is sealed. */
  length: number | null;
  /** Payload bytes; `null` until it is sealed. */
  bytes: number | null;
  /** Bytes of its control records besides, only if these are to be removed: see `isMostlyState`. */
  stateBytes?: number;
  /** Whether it was sealed by a recovery that was not certain to have every acknowledged entry. */
  mayHaveLost: boolean;
  /** It may have lost entries only because a restore has ended it at the backup's moment. See `isLossy` in `stored.ts`. */
  isTruncatedByRestore?: true;
  /** When it was sealed, milliseconds since 1970 by the proposer's clock; 0: unknown, or not sealed. */
  sealedMs: number;
  /** How often repair has changed `replicas`. */
  replicaChanges: number;
  /** The largest timestamp of its messages, milliseconds since 1970; −1: unknown, none, or not sealed. */
  timestampMsMax: number;
  /** Only if this entry is a folded range: see `folds.ts`. */
  readonly manifest?: ManifestInfo;
}

/** One topic. */
export interface TopicInfo {
  readonly name: string;
  /** The target for all segments. ⛔ It can change, so a quorum is counted from a segment's own replica set. */
  replicationFactor: number;
  /** How many `reassignTopic` commands have changed the topic. */
  reassignments: number;
  readonly durability: Durability | null;
  /**
   * Number of the very first segment of each of its partitions, also of those that are added later. It distinguishes
   * the topic from a deleted one of the same name.
   */
  readonly topicEpoch: number;
  settings: SettingValues;
  /** See `createTopic` in command.ts. */
  readonly owner: string;
  /** By their index. */
  readonly partitions: PartitionInfo[];
  /** How many of its partitions each node leads. */
  readonly leads: LeaderCounts;
}

/** One partition of a topic: an ordered log. All segments except the last one are sealed. */
export interface PartitionInfo {
  /** See `partition_name.ts`. */
  readonly name: string;
  readonly index: number;
  readonly topic: TopicInfo;
  /** The topic's. With the name it identifies the partition. */
  readonly topicEpoch: number;
  /** Segments and folded ranges, in order. Trimmed ones are missing, and most of those without entries (`isUnneeded`). */
  readonly segments: SegmentInfo[];
  /** Entries before this offset are hidden, even if their segment is still there: see `logStartOffsetOf`. */
  deleteRecordsOffset: number;
  /** The last sealed segment whose end knows what its producers sent; `null`: there is none, or it was trimmed. */
  producersSegment: number | null;
  /** The same for the last one with a record of the queues. */
  queuesSegment: number | null;
  /** The oldest segment with a list of delayed messages that this record names; `null`: it names none. */
  listsFrom: number | null;
  /** The shared cursor at the end of the last sealed segment. */
  cursor: number;
  /** First offset of the oldest transaction that was open there; `null`: none was. All before it is decided. */
  firstUnstableOffset: number | null;
  /** The sealed segments in which transactions were aborted, in order. ⛔ It is replaced, and never changed: reads keep it. */
  aborted: readonly AbortedIn[];
  compaction: CompactionInfo;
  /** Number of folds so far. Default: 0. */
  foldCount?: number;
  /**
   * The nodes that a client wants its segments on; the first one should lead. Others stand in for those that aren't
   * available. Default: the cluster chooses.
   */
  assigned?: readonly number[];
}

/** A segment with the marker of an aborted transaction. */
export interface AbortedIn {
  readonly segment: number;
  /** First offset of the oldest one. It may lie in an earlier segment. */
  readonly abortedFrom: number;
  /** The offset after the segment. */
  readonly endOffset: number;
  /** `segment` is the number of a folded range, and this stands for all its segments. */
  readonly isFolded?: boolean;
}

/** For all partitions without any. */
export const NO_ABORTED_TRANSACTIONS: readonly AbortedIn[] = [];

/** What a folded range has besides the fields of a segment. */
export interface ManifestInfo {
  /** The partition's `foldCount` after this fold. It is part of the manifest's name. */
  readonly sequence: number;
  readonly lastNumber: number;
  /** Segments in the range. The manifest also lists those that were trimmed since the fold. */
  readonly segmentCount: number;
  /** Of the first segment. With it, retention knows when a trim is due without reading the manifest. */
  readonly first: SegmentSize;
}

/** An entry of `PartitionInfo.segments` that stands for the segments of a manifest. */
export interface FoldedRange extends SegmentInfo {
  readonly manifest: ManifestInfo;
}

/** At this time a run had removed all older values of the tombstones before this offset. */
export interface TombstoneDate {
  readonly before: number;
  /** Milliseconds since 1970; 0: unknown. */
  readonly ms: number;
}

/** The node that compacts a partition, and the log that it writes or wrote last. */
export interface Rewrite {
  readonly node: number;
  readonly nodeEpoch: string;
  /** The first segment that the log replaces. Its generation is the partition's last one. */
  readonly segment: number;
}

/** The compaction of one partition. */
export interface CompactionInfo {
  /** The last generation that a log was given. */
  readonly generation: number;
  /** `null`: no run is in progress. */
  readonly rewrite: Rewrite | null;
  /** No key has two messages before this offset. */
  readonly cleanedBefore: number;
  /** The messages before this offset have replaced those in the clean part. */
  readonly readBefore: number;
  /** No tombstone is left before this offset. */
  readonly purgedBefore: number;
  /** In the order of their offsets. Only for runs that left tombstones. */
  readonly tombstones: readonly TombstoneDate[];
  /** Messages without a key that the last run found. They stay. */
  readonly keyless: number;
}

/** A sealed segment as a manifest has it. */
export interface FoldedSegment extends SegmentInfo {
  /** First offset of the oldest transaction that was aborted in it; `null`: none was. */
  readonly abortedFrom: number | null;
}
