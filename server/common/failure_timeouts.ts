/**
 * The timeouts that decide when a node, a connection or a disk has failed
 * (docs/internals/failover.md). All are multiples of the setting `failure.timeout.ms`, so
 * they keep their order.
 *
 * While disks honor fsync, safety never depends on them. They only decide when a failover starts.
 *
 * @module
 */

/**
 * Default and minimum of `failure.timeout.ms`. It spans several heartbeats, which nodes send every
 * 250 ms.
 */
export const FAILURE_TIMEOUT_MS_DEFAULT = 1000;
/** Maximum of `failure.timeout.ms`. It is below the default of `repair.after.ms`. */
export const FAILURE_TIMEOUT_MS_MAX = 30_000;

/** The failure timeouts of a node, in milliseconds, from the shortest to the longest. */
export interface FailureTimeouts {
  /** Minimum time without contact after which the Raft leader is replaced. */
  readonly raftLeaderMs: number;
  /**
   * Time without contact after which a node's segments fail over, unless its process is only
   * paused.
   */
  readonly failoverMs: number;
  /** Duration of the leader lease after the last contact with a Raft quorum. */
  readonly leaseMs: number;
  /**
   * A node whose process is only paused normally gets `processPauseMs` before its partitions fail
   * over. After one pause longer than this, it gets only the shorter `failoverMs` for a while.
   */
  readonly longPauseMs: number;
  /**
   * Timeout for a peer to accept a connection, complete a handshake, or send anything on an open
   * connection.
   */
  readonly connectionMs: number;
  /** Timeout of a fence request. */
  readonly fenceMs: number;
  /** Maximum tolerated process pause. */
  readonly processPauseMs: number;
  /**
   * If appends are pending and none commits for this long, the leader ends the segment. This helps
   * when a follower rejects all appends to that segment, because it may have lost records in a
   * power loss. The follower accepts appends to a new segment, so a write quorum is possible again.
   */
  readonly quorumStallMs: number;
  /**
   * How long the recovery of a segment waits for more replicas to respond, before it relies on
   * *unproven* ones. A replica is unproven if, after a power failure, it has found no loss of
   * records but can't rule one out (docs/internals/failover.md).
   */
  readonly unprovenWaitMs: number;
  /**
   * How long the local disk may make no progress before the segment writer fails its appends. A
   * disk that is slowly working through a backlog doesn't count as stalled.
   */
  readonly diskStallMs: number;
  /**
   * Failover timeout for a node that is still in contact, but can't lead: it has one-way
   * connectivity, acknowledges no Raft entries, or has announced that it is unavailable. It is
   * longer than a controlled shutdown takes.
   */
  readonly unusableMs: number;
}

/** Returns the timeouts for a value of `failure.timeout.ms`. */
export function failureTimeoutsOf(failureTimeoutMs: number): FailureTimeouts {
  const times = (factor: number) => Math.round(factor * failureTimeoutMs);
  return {
    raftLeaderMs: times(0.5),
    failoverMs: times(1),
    leaseMs: times(1.5),
    longPauseMs: times(1.5),
    connectionMs: times(2),
    fenceMs: times(2),
    processPauseMs: times(2.5),
    quorumStallMs: times(3),
    unprovenWaitMs: times(5),
    diskStallMs: times(10),
    unusableMs: times(10),
  };
}

/** The timeouts of a node with default settings. */
export const DEFAULT_TIMEOUTS: FailureTimeouts = failureTimeoutsOf(FAILURE_TIMEOUT_MS_DEFAULT);
