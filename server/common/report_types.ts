/**
 * What a node reports of topics, nodes, groups and users.
 *
 * @module
 */

import type { AclBinding, Quota } from "./acls.ts";

/** One partition of a topic, with the counts and offsets that a report has. */
export interface PartitionRow extends TopicPartition {
  /** Id of the node that leads the open segment. */
  leader_node: number;
  /** Number of segments, including the open one. */
  segments: number;
  /** Payload bytes in the sealed segments that are not trimmed. */
  sealed_bytes: number;
  /** Offset of the first entry that was not trimmed. */
  first_offset: number;
  /** Offset that the next entry will get; `null` if the asked node doesn't know it. */
  next_offset: number | null;
  /** Offset of the shared cursor; `null` if the asked node doesn't lead the partition. */
  cursor_offset: number | null;
  /** Number of segments with too few replicas. */
  under_replicated_segments: number;
  /** Number of segments that may have lost acknowledged entries. */
  lossy_segments: number;
  /**
   * It accepts no entries now: a recovery is sealing its open segment, or its only replica is on a node that isn't heard.
   */
  recovering: boolean;
}

/** A node, as another one sees it. */
export interface NodeReport {
  id: number;
  /** Where clients reach it. */
  address: string;
  /** Where other nodes reach it. */
  raftAddress: string;
  /** Its `--zone`; `null`: it has none. */
  zone: string | null;
  /** The machine that it runs on; `null`: unknown. */
  machine: string | null;
  /** The node's role in the metadata's Raft group. */
  role: "leader" | "voter" | "learner" | "none";
  /** Whether the asked node can reach it. */
  isLive: boolean;
  /** The node is being removed. */
  isDraining: boolean;
  /** An operator has said that the node will never return, so what only it may have is given up. */
  isDeclaredLost: boolean;
  /** Number of open segments that the node leads. */
  leads: number;
  /** Number of segments of which the node has a replica. */
  holds: number;
}

/** One partition of a topic. */
export interface TopicPartition {
  topic: string;
  /** From 0 on. */
  partition: number;
}

/** A consumer group. It may have only committed offsets. */
export interface GroupReport {
  group: string;
  /** The protocol of its members, in Kafka's words. `null`: it never had any, it only has positions. */
  kind: "classic" | "consumer" | "share" | null;
  /** `joining` and `syncing`: it rebalances. `reconciling`: the same, and the members go on meanwhile. */
  state: "empty" | "joining" | "syncing" | "stable" | "reconciling";
  members: readonly GroupMember[];
  /** One for each partition in which it has committed an offset, or that a member has. */
  positions: readonly GroupOffset[];
  /** The sum over all partitions with a committed offset; `null` if it isn't known of all of them. */
  lag: number | null;
}

/** A consumer in a group. */
export interface GroupMember {
  id: string;
  /** The name that the consumer has given itself; often that of its program. */
  client: string;
  /** Its address. */
  host: string;
}

/** How far a group has come in a partition. */
export interface GroupOffset extends TopicPartition {
  /** Offset of the next message to consume, as it was committed; `null`: nothing was. */
  committed: number | null;
  /** When a Kafka client has committed it, milliseconds since 1970; `null`: a text client has moved it, or nobody. */
  committed_ms: number | null;
  /** The offset that the next message will get; `null`: the partition's leader doesn't answer. */
  end: number | null;
  /** Messages that are there, and that the group hasn't consumed; `null`: not known. */
  lag: number | null;
  /** Id of the member that consumes the partition now; `null`: none does. */
  member: string | null;
}

/** Where a group is to go on. An offset is for one partition. */
export interface ResetTarget {
  /**
   * `first`: the first message that is left; `end`: the next one to come. `time`: the first message at or after it,
   * milliseconds since 1970, or the end.
   */
  to: { offset: number } | { time: number } | "first" | "end";
  /** Only say what would change. */
  isDryRun: boolean;
  topic: string;
  /** Default: all partitions of the topic. */
  partition?: number | null;
}

/** What a reset does in one partition. */
export interface OffsetChange extends TopicPartition {
  /** `null`: nothing was committed. */
  from: number | null;
  to: number;
}

/** One user, or only a name that has rights. */
export interface UserReport {
  readonly name: string;
  /** How it can log in. Nothing: it can't. */
  readonly credentials: readonly { readonly mechanism: string; readonly iterations: number }[];
  readonly quota: Quota;
  readonly rights: readonly AclBinding[];
}

/** The transactions that are open or ending, the oldest first. `Transaction` of the HTTP API explains the fields. */
export type TransactionsReport = readonly {
  id: string | null;
  producerId: string;
  owner: string | null;
  state: "open" | "committing" | "aborting" | "hanging";
  openMs: number;
  timeoutMs: number | null;
  partitions: readonly string[];
  groups: readonly string[];
  waiting: readonly {
    partition: string;
    lastStableOffset: number;
    messages: number;
    groups: readonly string[] | null;
  }[];
}[];
