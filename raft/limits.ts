/**
 * The limits of the Raft module. They are defined together because they depend on each other.
 *
 * @module
 */

import { assert } from "../world/mod.ts";

/** Maximum size of a state machine command. */
export const MAX_COMMAND_BYTES = 1024 * 1024;
/** Maximum number of pending proposals per node. */
export const MAX_WAITING_PROPOSALS = 100_000;
/** Maximum number of pending reads per node. */
export const MAX_WAITING_READS = 100_000;
/** Maximum size of a Raft message. */
export const MAX_MESSAGE_BYTES = 4 * 1024 * 1024;
/**
 * Maximum size of a state machine snapshot. Snapshots are held in memory, because metadata is
 * small.
 */
export const MAX_SNAPSHOT_BYTES = 256 * 1024 * 1024;
/**
 * Maximum term. No real group reaches it, and accepting a higher one could exhaust the range of
 * terms.
 */
export const MAX_TERM = 2 ** 48;
/** Overhead added to the size of each entry, so that empty entries also count toward limits. */
export const ENTRY_OVERHEAD_BYTES = 32;

/** Limits and timeouts of the core. Times are in ticks. */
export interface CoreLimits {
  /** Minimum election timeout. The timeout is randomized up to twice this value. */
  readonly electionTicks: number;
  /**
   * Extra ticks before a silent leader is considered failed. They lengthen two timeouts: a
   * follower's election timeout while it knows a leader, and the interval at which the leader
   * checks that it still reaches a quorum. Elections without a known leader, as after a restart,
   * are not delayed.
   */
  readonly leaderGraceTicks: number;
  /** Heartbeat interval. */
  readonly heartbeatTicks: number;
  /** Maximum number of append messages in flight to one follower. */
  readonly inflightMessages: number;
  /** Maximum size of the entries in flight to one follower. */
  readonly inflightBytes: number;
  /** Maximum size of the entries in one append message. A single entry may exceed it. */
  readonly appendBytes: number;
  /** Maximum size of the uncommitted entries on the leader. */
  readonly uncommittedBytes: number;
  /**
   * Number of entries to retain before a snapshot, so that slightly lagging followers can catch up
   * from the log.
   */
  readonly retainEntries: number;
  /** Maximum size of those retained entries. */
  readonly retainBytes: number;
  /** Size of a snapshot chunk. */
  readonly snapshotChunkBytes: number;
  /** Maximum number of committed entries in one `Ready`. */
  readonly applyEntries: number;
  /** Maximum number of reads that wait for a quorum to confirm leadership. */
  readonly pendingReads: number;
  /** A learner may be promoted if it is at most this many entries behind the leader. */
  readonly promotionLag: number;
}

export const DEFAULT_LIMITS: CoreLimits = {
  electionTicks: 10,
  leaderGraceTicks: 0,
  heartbeatTicks: 3,
  inflightMessages: 64,
  inflightBytes: 8 * 1024 * 1024,
  appendBytes: 512 * 1024,
  uncommittedBytes: 32 * 1024 * 1024,
  retainEntries: 512,
  retainBytes: 8 * 1024 * 1024,
  snapshotChunkBytes: 256 * 1024,
  applyEntries: 2048,
  pendingReads: 10_000,
  promotionLag: 1000,
};

/** Checks the limits that depend on each other. */
export function checkLimits(limits: CoreLimits): CoreLimits {
  assert(limits.heartbeatTicks >= 1, "heartbeatTicks is positive");
  assert(limits.electionTicks > limits.heartbeatTicks, "electionTicks exceeds heartbeatTicks");
  assert(
    limits.appendBytes + MAX_COMMAND_BYTES + 64 * 1024 <= MAX_MESSAGE_BYTES,
    "an append fits in a message",
  );
  assert(limits.snapshotChunkBytes + 64 * 1024 <= MAX_MESSAGE_BYTES, "a chunk fits in a message");
  assert(limits.inflightMessages >= 1 && limits.inflightBytes >= 1, "inflight limits are positive");
  assert(limits.retainEntries >= 0 && limits.applyEntries >= 1, "entry limits are in range");
  return limits;
}
