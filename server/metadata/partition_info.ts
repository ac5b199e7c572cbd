/**
 * What metadata knows of a topic, its partitions and their segments. Only commands change these (`state.ts`).
 *
 * @module
 */

import type { Durability } from "../../storage/common/mod.ts";
import type { TopicSettings } from "./command.ts";
import type { ManifestInfo } from "./folds.ts";
import type { LeaderCounts } from "./leader_counts.ts";
import type { CompactionInfo } from "./rewrites.ts";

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
   * SHA-256 of that object's index (`bucket/data_object.ts`), computed from a replica; `null`: it was never uploaded. It stays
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
  isCutByRestore?: true;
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
  readonly bornSegment: number;
  settings: TopicSettings;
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
  readonly bornSegment: number;
  /** Segments and folded ranges, in order. Trimmed ones are missing, and most of those without entries (`isNeedless`). */
  readonly segments: SegmentInfo[];
  /** Entries before this offset are hidden, even if their segment is still there: see `firstOffsetOf`. */
  hiddenBefore: number;
  /** The last sealed segment whose end knows what its producers sent; `null`: there is none, or it was trimmed. */
  producersSegment: number | null;
  /** The same for the last one with a record of the queues. */
  queuesSegment: number | null;
  /** The oldest segment with a list of delayed messages that this record names; `null`: it names none. */
  listsFrom: number | null;
  /** The shared cursor at the end of the last sealed segment. */
  cursor: number;
  /** First offset of the oldest transaction that was open there; `null`: none was. All before it is decided. */
  undecidedFrom: number | null;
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
export const NOTHING_ABORTED: readonly AbortedIn[] = [];
