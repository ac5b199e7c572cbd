/**
 * The dependencies that a compactor shares with its runs.
 *
 * @module
 */

import type { StoredObject } from "../../metadata/mod.ts";
import type { NewLogUpload } from "../backup/mod.ts";
import type { NodeContext } from "../contract/mod.ts";

/** The reason that is reported while the rate limit is 0. */
export const DISABLED_REASON = "log.cleaner.io.max.bytes.per.second is 0";

/** The components of the node that compaction uses. */
export type CompactionNeeds = Pick<
  NodeContext,
  | "clock"
  | "config"
  | "jobs"
  | "link"
  | "liveness"
  | "logger"
  | "measure"
  | "memory"
  | "metadata"
  | "nodeEpoch"
  | "nodeId"
  | "placer"
  | "random"
  | "routes"
  | "segments"
  | "settings"
  | "store"
>;

/** The node's components, and the operations of other features that compaction needs. */
export interface CompactionContext extends CompactionNeeds {
  /** Read rate limit. 0 disables compaction. It may change during a run. */
  readonly bytesPerSecond: number;
  /** `null` if compaction does not wait for the backup. */
  readonly backup: CompactionBackup | null;
  readonly queues: CompactionQueues;
  /** See `Tables.shadowingTombstones`. */
  readonly shadowingTombstones: (partition: string, before: number) => Promise<number[]>;
}

/**
 * The queue operations that compaction needs, because queue state is stored in the segments that it
 * rewrites.
 */
export interface CompactionQueues {
  /**
   * Copies the partition's queue state to the open segment, so that compaction may rewrite the
   * segments up to `lastSegment`. That includes the indexes of delayed messages (*delay lists*) in
   * those segments. Resolves when the copy is committed.
   */
  carryLists(partition: string, lastSegment: number): Promise<void>;
  /** See `StatePlanView.liveBytes`. */
  liveBytesOf(partition: string): number | null;
}

/** The backup operations that compaction needs to keep restore points complete. */
export interface CompactionBackup {
  /** Interval between backup cycles, in milliseconds. */
  readonly everyMs: number;
  /** Uploads a compacted segment. */
  readonly upload: (log: NewLogUpload) => Promise<StoredObject>;
}
