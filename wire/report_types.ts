/**
 * The responses to `STATE` and `METRICS`. Later versions may add keys.
 *
 * @module
 */

/** The response to `STATE <topic>`. */
export interface TopicState {
  /** The topic's UUID. It changes if the topic is deleted and re-created. */
  topic_id?: string;
  /** Number of the open segment, starting at 1. */
  current_segment: number;
  /** Id of the node that leads the open segment. */
  leader_node: number;
  /** Total number of entries in sealed segments. */
  last_sealed_entry_offset: number;
  /** Entry count of each sealed segment, by segment number. */
  sealed_segments: Record<string, number>;
  /** Node id of each segment's leader, by segment number. */
  segment_leaders: Record<string, number>;
  /** Node ids of each segment's replicas, by segment number. */
  segment_replicas?: Record<string, readonly number[]>;
  /** The log start offset. */
  first_offset?: number;
  /** Details of the newest segments, by segment number. */
  segments?: Record<string, SegmentState>;
  /**
   * All partitions, if the topic has more than one. The other keys describe the requested partition
   * (`STATE logs/3`), or partition 0 by default.
   */
  partitions?: { partition: number; leader_node: number; current_segment: number }[];
  [more: string]: unknown;
}

/** One segment in {@link TopicState}. */
export interface SegmentState {
  state: "open" | "sealing" | "sealed";
  /** Number of messages, or `null` for an open segment that the responding node doesn't lead. */
  count: number | null;
  /** Total size of the messages, or `null` if `count` is `null`. */
  bytes: number | null;
  /** Whether the segment has fewer replicas than its replication factor. */
  under_replicated: boolean;
  /**
   * Seal time in milliseconds since the Unix epoch, or `null` if the segment is open or the time is
   * unknown.
   */
  sealed_ms: number | null;
  /**
   * Whether acknowledged messages may have been lost. Set if the segment was sealed although too
   * few of its replicas were known to have every acknowledged message.
   */
  may_have_lost: boolean;
  /**
   * Present if this entry summarizes a range of offloaded segments. The counts are then totals for
   * the range.
   */
  folded?: { last_segment: number; segment_count: number };
}

/**
 * The response to `METRICS`: the node's Raft state. `GET /v1/metrics` returns all other metrics.
 */
export interface NodeMetrics {
  /** Id of the responding node. */
  id: number;
  /** The node's role in the metadata Raft group, such as `Leader` or `Follower`. */
  state: string;
  current_term: number;
  /** Id of the Raft leader, or `null` if it is unknown. */
  current_leader: number | null;
  last_log_index: number | null;
  last_applied: unknown;
  membership_config: {
    membership: { configs: number[][]; nodes: Record<string, unknown> };
    [more: string]: unknown;
  };
  /**
   * Last metadata log index of each node, by node id. `null` unless this node is the Raft leader.
   */
  replication: Record<string, { index: number | null }> | null;
}
