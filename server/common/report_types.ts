/**
 * Types of the status reports for topics, nodes, groups, users and transactions.
 *
 * @module
 */

import type { AclBinding, Quota } from "./acls.ts";
import type { Expecting } from "./expected.ts";

/** The status of one partition. */
export interface PartitionRow extends TopicPartition {
  /** Id of the node that leads the open segment. */
  leader_node: number;
  /** Number of segments, including the open one. */
  segments: number;
  /** Payload size of the retained sealed segments, in bytes. */
  sealed_bytes: number;
  /** The part of `sealed_bytes` that is only in the bucket. */
  offloaded_bytes: number;
  /** Payload size of the open segment, in bytes; 0 if it is unknown. */
  open_bytes: number;
  /** The log start offset. */
  first_offset: number;
  /** The high watermark, or `null` if the responding node does not have it. */
  next_offset: number | null;
  /**
   * Offset of the shared cursor, or `null` if the responding node is not the partition's leader.
   */
  cursor_offset: number | null;
  /** Number of under-replicated segments. */
  under_replicated_segments: number;
  /** Number of segments that may have lost acknowledged messages. */
  lossy_segments: number;
  /**
   * Whether the partition rejects writes, because its open segment is in recovery or its only
   * replica is unreachable.
   */
  recovering: boolean;
}

/** One partition of a topic. */
export interface TopicPartition {
  topic: string;
  /** The partition number, starting at 0. */
  partition: number;
}

/** A consumer group. It may have only committed offsets. */
export interface GroupReport {
  group: string;
  /** Only in the report of a single group. See `expected.ts`. */
  version?: string;
  /**
   * The group type, as in Kafka. `null` if the group has only committed offsets and never had
   * members.
   */
  type: "classic" | "consumer" | "share" | null;
  /**
   * `joining` and `syncing` are phases of a rebalance. In `reconciling`, members keep consuming
   * while it runs.
   */
  state: "empty" | "joining" | "syncing" | "stable" | "reconciling";
  /** The assignor of a classic group. */
  assignor?: string;
  members: readonly GroupMember[];
  /**
   * The partitions that have a committed offset or a member. A single group's report has all
   * partitions of its topics.
   */
  positions: readonly GroupOffset[];
  /** The topics in which the group has a committed offset or an assignment. */
  topics: readonly TopicLag[];
  /** Total lag over these topics, or `null` if any is unknown. */
  lag: number | null;
}

/**
 * A group's lag in all partitions of a topic. Both counts are `null` if a partition's leader does
 * not respond.
 */
export interface TopicLag {
  topic: string;
  lag: number | null;
  /**
   * The part of `lag` in partitions without a committed offset, where all retained messages count.
   */
  lagWithoutCommit: number | null;
}

/** A consumer in a group. */
export interface GroupMember {
  id: string;
  /** The consumer's client id. */
  clientId: string;
  /** The consumer's address. */
  host: string;
}

/** A group's committed offset and lag in one partition. */
export interface GroupOffset extends TopicPartition {
  /** The committed offset, or `null` if there is none. */
  committedOffset: number | null;
  /**
   * Time of the commit, as Unix time in milliseconds. `null` unless a Kafka client committed the
   * offset.
   */
  committed_ms: number | null;
  /** The high watermark, or `null` if the partition's leader does not respond. */
  endOffset: number | null;
  /** Number of retained messages that the group has not consumed, or `null` if it is unknown. */
  lag: number | null;
  /** Id of the member that the partition is assigned to, or `null`. */
  member: string | null;
}

/** Explicit offsets in some partitions of a topic. */
export interface PartitionOffsets {
  readonly offsets: readonly {
    readonly partition: number;
    readonly offset: number;
    /** The position that a preview has shown. See `requireNoMoreSkipped`. */
    readonly from?: number | null | undefined;
  }[];
}

/** The target of an offset reset. An explicit offset applies to a single partition. */
export interface ResetTarget extends Expecting {
  /**
   * The new committed offset. Besides an explicit `offset`, it can be:
   *
   * - `earliest`: the log start offset.
   * - `latest`: the high watermark.
   * - `time` (Unix milliseconds): the first message at or after it, or else the high watermark.
   * - `shiftBy`: relative to the committed offset, or to the log start offset if there is none. It
   *   stops at either end of the log.
   * - `offsets`: an explicit offset for each of these partitions.
   */
  to:
    | PartitionOffsets
    | { offset: number }
    | { time: number }
    | { shiftBy: number }
    | "earliest"
    | "latest";
  /** Only report the changes, without applying them. */
  isDryRun: boolean;
  topic: string;
  /** Default: all partitions of the topic. */
  partition?: number | null;
}

/** The result of an offset reset in one partition. */
export interface OffsetChange extends TopicPartition {
  /** The previous committed offset, or `null` if there was none. */
  from: number | null;
  to: number;
}

/** A user, or a principal that has ACLs but no credentials. */
export interface UserReport {
  readonly name: string;
  /** The user's SCRAM credentials. A user without any cannot authenticate. */
  readonly credentials: readonly { readonly mechanism: string; readonly iterations: number }[];
  /** Whether a rotation keeps the previous password valid. */
  readonly hasOldPassword: boolean;
  /** See `expected.ts`. */
  readonly version: string;
  readonly quota: Quota;
  readonly acls: readonly AclBinding[];
}
