/**
 * The parameters and the result of a fetch.
 *
 * @module
 */

import type { Entries } from "../../replication/mod.ts";
import type { BlockingMode, Isolation } from "../routing/messages.ts";

/** Fetch parameters. The first record is returned even if it exceeds `count` or `maxBytes`. */
export interface FetchSpec extends Isolation, BlockingMode {
  offset: number;
  /** Maximum number of messages. 0 returns only the locally known start and end offsets. */
  count: number;
  /** Maximum size of the encoded records. */
  maxBytes: number;
  /** The expected topic id. `null` accepts the current topic with that name. */
  topicId?: string | null;
  /**
   * Whether the consumer is in this node's zone. If so, the fetch waits for the local replica to
   * catch up.
   */
  isZoneLocal?: boolean;
  /**
   * Whether a fetch below the log start offset continues at that offset instead of failing. It
   * applies only to a topic that a mirror has discarded and copied again, so that it now starts
   * later. After an out-of-range error, a Kafka client would by default jump to the end, and skip
   * messages.
   */
  maySkipToStart?: boolean;
}

/**
 * The result of a fetch: records in their stored format, without control records. A filtered batch
 * is replaced by a gap record, which occupies its offsets but has no messages.
 */
export interface FetchedMessages extends Entries {
  /**
   * Offset of the first message in `bytes`. It precedes the requested offset if that lies inside a
   * batch.
   */
  firstOffset?: number;
  /** Number of the segment that contains the messages. */
  segment?: number;
  /** The partition's leader epoch when the read started. */
  leaderEpoch?: number;
  /** The high watermark as known to this node. */
  highWatermark?: number;
  /** The first offset of the oldest open transaction, or `highWatermark` if there is none. */
  lastStableOffset?: number;
  /**
   * Whether the current leader may have higher watermarks. ⛔ Report them only after
   * `raiseLowerBounds()`.
   */
  isLowerBound?: boolean;
  /** The log start offset. */
  startOffset?: number;
  /** The topic id. Absent if a long poll found no data. */
  topicId?: string;
}
