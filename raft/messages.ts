/**
 * Inputs and outputs of the Raft core: entries, messages and `Ready`.
 *
 * @module
 */

import type { Entry } from "./entry.ts";
import type { Configuration } from "./membership.ts";

/** State that must survive a crash, besides entries and snapshots (paper, figure 2). */
export interface HardState {
  readonly term: number;
  /** The node that this node voted for in `term`, or 0. */
  readonly vote: number;
  /**
   * The commit index. Not needed for safety: it lets a restarted node apply committed entries
   * immediately.
   */
  readonly committed: number;
}

/** The state machine's state after `index`, with the term and the configuration at that index. */
export interface Snapshot {
  readonly index: number;
  readonly term: number;
  /** The configuration that applied at `index`. */
  readonly config: Configuration;
  readonly data: Uint8Array;
}

interface Envelope {
  readonly from: number;
  readonly to: number;
  /** The sender's term. In a pre-vote request and its grant, the term of the planned election. */
  readonly term: number;
}

/**
 * Requests a vote. With `preVote`, only checks whether the receiver would grant it (thesis §9.6).
 */
export interface VoteRequest extends Envelope {
  readonly type: "VoteRequest";
  readonly preVote: boolean;
  /**
   * The election is part of a leadership transfer, so receivers ignore the leader's lease (thesis
   * §4.2.3).
   */
  readonly transfer: boolean;
  readonly lastIndex: number;
  readonly lastTerm: number;
}

export interface VoteReply extends Envelope {
  readonly type: "VoteReply";
  readonly preVote: boolean;
  readonly granted: boolean;
}

/**
 * AppendEntries in the paper's figure 2. `entries` is empty if it only probes or propagates the
 * commit index.
 */
export interface AppendRequest extends Envelope {
  readonly type: "AppendRequest";
  readonly prevIndex: number;
  readonly prevTerm: number;
  readonly committed: number;
  readonly entries: readonly Entry[];
}

/**
 * `rejected: false`: the follower's log matches the leader's up to `index`, and is durable.
 *
 * `rejected: true`: the follower does not have the leader's entry at `index`. The leader should try
 * `hintIndex` next, where the follower has an entry of `hintTerm`.
 */
export interface AppendReply extends Envelope {
  readonly type: "AppendReply";
  readonly rejected: boolean;
  readonly index: number;
  readonly hintIndex: number;
  readonly hintTerm: number;
}

/**
 * The leader's periodic message, which keeps followers from starting elections. A quorum of replies
 * to one `round` confirms that the sender still leads (thesis §6.4). `committed` never exceeds the
 * index that the receiver has acknowledged to this leader, so a receiver with a shorter log has
 * lost data.
 */
export interface Heartbeat extends Envelope {
  readonly type: "Heartbeat";
  readonly committed: number;
  readonly round: number;
}

export interface HeartbeatReply extends Envelope {
  readonly type: "HeartbeatReply";
  readonly round: number;
}

/** One chunk of a snapshot (paper, figure 13). */
export interface SnapshotChunk extends Envelope {
  readonly type: "SnapshotChunk";
  readonly index: number;
  readonly indexTerm: number;
  readonly config: Configuration;
  readonly totalBytes: number;
  readonly offset: number;
  readonly data: Uint8Array;
}

/** Requests the next chunk. It does not imply that earlier chunks are durable. */
export interface SnapshotReply extends Envelope {
  readonly type: "SnapshotReply";
  readonly index: number;
  readonly nextOffset: number;
}

/** For a leadership transfer: the receiver starts an election immediately (thesis §3.10). */
export interface TimeoutNow extends Envelope {
  readonly type: "TimeoutNow";
}

/** A follower's request for a read index (thesis §6.4). */
export interface ReadRequest extends Envelope {
  readonly type: "ReadRequest";
  readonly requestId: number;
}

export interface ReadReply extends Envelope {
  readonly type: "ReadReply";
  readonly requestId: number;
  readonly index: number;
}

export type Message =
  | VoteRequest
  | VoteReply
  | AppendRequest
  | AppendReply
  | Heartbeat
  | HeartbeatReply
  | SnapshotChunk
  | SnapshotReply
  | TimeoutNow
  | ReadRequest
  | ReadReply;

/** Whether only the leader of the message's term can have sent it. */
export function isFromLeader({ type }: Message): boolean {
  return type === "AppendRequest" || type === "Heartbeat" || type === "SnapshotChunk";
}

/**
 * Identifies a write. The driver passes it to `RaftCore.onPersisted` when the write is durable. It
 * prevents this ABA problem:
 *
 * 1. A follower is writing entry 5 of term 1.
 * 2. A leader of term 2 replaces it by entry 5 of term 2, which is also being written.
 * 3. A leader of term 3, which has entry 5 of term 1, replaces it again.
 * 4. The first write completes. Its index and entry term match the log, but the write of step 2 may
 *    still reach the disk. If the entry counted as durable now, a crash could replace an
 *    acknowledged entry.
 *
 * A completion therefore also contains the node's term. A log is truncated at most once per term,
 * because a leader never overwrites its own entries. If the term and the last entry are unchanged,
 * so are all earlier entries. Ignoring a stale completion is safe: a later write follows, and its
 * completion covers everything before it.
 */
export interface Completion {
  /** The node's term when the write started. */
  readonly term: number;
  /** The log's last entry when the write started. */
  readonly index: number;
  /** Term of that entry. */
  readonly indexTerm: number;
}

/** One write to disk. Writes must be performed in order. */
export interface Persist {
  readonly hardState: HardState | null;
  /** Consecutive entries. They replace all stored entries at or after the first one's index. */
  readonly entries: readonly Entry[];
  readonly snapshot: PersistSnapshot | null;
  readonly completion: Completion;
}

export interface PersistSnapshot {
  readonly snapshot: Snapshot;
  /**
   * True if the snapshot came from the leader and replaces all entries. A local snapshot preserves
   * later entries.
   */
  readonly installed: boolean;
  /** Entries before this index can be removed when the snapshot is durable. */
  readonly keepFrom: number;
}

/** A read that may be served once the state machine has applied `index`. */
export interface ReadGrant {
  readonly requestId: number;
  readonly index: number;
}

/** Pending work for the driver. It may be done in any order, unless a field specifies one. */
export interface Ready {
  /** Write this to disk, and call `onPersisted(persist.completion)` when it is durable. */
  readonly persist: Persist | null;
  /** Send these immediately. */
  readonly messages: readonly Message[];
  /** Send these when this `persist` and all earlier ones are durable. */
  readonly messagesWhenDurable: readonly Message[];
  /** Restore the state machine from this snapshot, before applying `committed`. */
  readonly install: Snapshot | null;
  /** Apply these in order. The core already counts them as applied. */
  readonly committed: readonly Entry[];
  readonly reads: readonly ReadGrant[];
}
