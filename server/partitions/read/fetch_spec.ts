/**
 * The request and the result of a fetch.
 *
 * @module
 */

import type { Entries } from "../../replication/mod.ts";
import type { Isolation, Patience } from "../routing/messages.ts";

/** What to fetch. At least one record is returned if there is one, even if it exceeds `count` or `maxBytes`. */
export interface FetchSpec extends Isolation, Patience {
  offset: number;
  /** 0: only say where the partition begins and ends, as far as this node knows. */
  count: number;
  /** Bytes of packed records. */
  maxBytes: number;
  /** Id of the partition that the offset belongs to; `null`: of the present partition of that name. */
  topicId?: string | null;
  /** The reader is in this node's zone. The node waits for its own replica, and asks the leader only for offsets. */
  isZoneLocal?: boolean;
}

/** The result of a fetch: records as they are stored, without control records. Hidden batches are blanks. */
export interface FetchedMessages extends Entries {
  /** Offset of the first message in `bytes`: before the requested one if that lies inside a record. */
  firstOffset?: number;
  /** Number of the segment that the entries are in. */
  leaderEpoch?: number;
  /** The offset after the last message that is known here to be committed. */
  highWatermark?: number;
  /** The offset of the first message that may be undecided, or `highWatermark`. */
  lastStableOffset?: number;
  /** The first offset that is left in the partition. */
  startOffset?: number;
  /** Id of the topic; missing if a wait found nothing. */
  topicId?: string;
}
