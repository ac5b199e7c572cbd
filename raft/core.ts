/**
 * The Raft core: a deterministic state machine. Its inputs are calls such as `tick`, `step` and
 * `propose`. `takeReady` returns the work for the caller. The core does no I/O, reads no clock and
 * uses no promises. The same inputs and random numbers always produce the same outputs.
 *
 * @module
 */

import { assert, type Random, unreachable } from "../world/mod.ts";
import { CoreState, NO_NODE, type RestoredState, type Role } from "./core_state.ts";
import {
  campaign,
  handleTimeoutNow,
  handleVoteReply,
  handleVoteRequest,
  isLeaseHeld,
  onOwnVoteDurable,
  tickElection,
} from "./election.ts";
import type { Entry } from "./entry.ts";
import { broadcastHeartbeat, checkQuorum, handleHeartbeat } from "./heartbeat.ts";
import { checkLimits, type CoreLimits, DEFAULT_LIMITS, MAX_COMMAND_BYTES } from "./limits.ts";
import { configurationOf, encodeConfiguration, type MembershipChange } from "./membership.ts";
import { type ChangeResult, proposeChange } from "./membership_change.ts";
import {
  type Completion,
  type HardState,
  isFromLeader,
  type Message,
  type Persist,
  type Ready,
} from "./messages.ts";
import { entryBytes } from "./raft_log.ts";
import { confirmReads, handleRead, handleReadRequest } from "./read_index.ts";
import {
  flushAppends,
  handleAppend,
  handleAppendReply,
  handleHeartbeatReply,
  maybeCommit,
  maybeSendTimeoutNow,
} from "./replication.ts";
import { handleSnapshotChunk, handleSnapshotReply, tickSnapshots } from "./snapshot_transfer.ts";

/** Options of {@link RaftCore}. */
export interface CoreOptions {
  /** Node id, from 1 to 4294967295. */
  readonly id: number;
  /** Randomizes election timeouts. */
  readonly random: Random;
  /** The state recovered from disk. */
  readonly restored: RestoredState;
  /** Overrides of {@link DEFAULT_LIMITS}. */
  readonly limits?: Partial<CoreLimits>;
}

/** The index and term of the first proposed command, or the reason for rejecting the proposal. */
export type Proposal =
  | { readonly ok: true; readonly firstIndex: number; readonly term: number }
  | { readonly ok: false; readonly reason: "notLeader" | "transferring" | "tooLarge" | "busy" };

/**
 * Initial state of a new group: one committed entry that lists the voters. It must be identical on
 * all of them.
 */
export function bootstrapState(voters: readonly number[]): RestoredState {
  return {
    hardState: { term: 1, vote: NO_NODE, committed: 1 },
    snapshot: null,
    entries: [{
      index: 1,
      term: 1,
      kind: "config",
      data: encodeConfiguration(configurationOf(voters)),
    }],
  };
}

/** Initial state of a node that waits to be added to a group. */
export const EMPTY_STATE: RestoredState = {
  hardState: { term: 0, vote: NO_NODE, committed: 0 },
  snapshot: null,
  entries: [],
};

/**
 * The protocol state of one group member. It has no side effects: `RaftNode` drives it and performs
 * the I/O.
 */
export class RaftCore {
  readonly #state: CoreState;
  #saved: HardState;
  /**
   * The last pre-vote request from each voter that this node ignored because it had recently heard
   * from the leader. `clearLeader` handles them if the leader turns out to be down. That is safe,
   * because it is equivalent to a network delay.
   */
  readonly #ignoredPreVotes = new Map<number, Message>();

  constructor(options: CoreOptions) {
    this.#state = new CoreState({
      id: options.id,
      random: options.random,
      limits: checkLimits({ ...DEFAULT_LIMITS, ...options.limits }),
      restored: options.restored,
    });
    this.#saved = options.restored.hardState;
  }

  /** The core's internal state. Callers must not modify it. */
  get state(): Readonly<CoreState> {
    return this.#state;
  }
  /** This node's role in the current term. */
  get role(): Role {
    return this.#state.role;
  }
  /** The latest known term. */
  get term(): number {
    return this.#state.term;
  }
  /** The current leader's id, or `null` if it is unknown. */
  get leader(): number | null {
    return this.#state.leader === NO_NODE ? null : this.#state.leader;
  }

  /** Advances the logical clock by one tick. Call it at a fixed interval. */
  tick(): void {
    const state = this.#state;
    if (state.role !== "leader") return tickElection(state);
    // Abort a leadership transfer after one election timeout, and accept proposals again (thesis
    // §3.10).
    if (++state.transferElapsed >= state.limits.electionTicks) state.transferee = NO_NODE;
    if (++state.electionElapsed >= state.leaderTimeoutTicks) {
      state.electionElapsed = 0;
      checkQuorum(state);
      if ((state.role as Role) !== "leader") return;
    }
    tickSnapshots(state);
    if (++state.heartbeatElapsed >= state.limits.heartbeatTicks || state.pendingReads.length > 0) {
      broadcastHeartbeat(state);
      confirmReads(state);
    }
  }

  /**
   * Steps down if this node is the leader, and gives the other voters a head start in the election.
   */
  resign(): void {
    const state = this.#state;
    if (state.role !== "leader") return;
    state.becomeFollower(state.term, NO_NODE);
    state.electionElapsed = -4 * state.leaderTimeoutTicks;
  }

  /** Starts an election now, without waiting for the timeout. */
  campaign(): void {
    if (this.#state.role !== "leader" && this.#state.electable) campaign(this.#state, "preVote");
  }

  /**
   * Reports that the process of node `id` appears to be down, and returns whether `id` was the
   * leader. If so, this node forgets that leader, and stops ignoring vote requests on its behalf.
   * It also responds to the pre-votes that it ignored earlier, because their senders may simply
   * have detected the failure first.
   */
  clearLeader(id: number): boolean {
    const state = this.#state;
    if (state.role !== "follower" || state.leader !== id) return false;
    state.leader = NO_NODE;
    const ignored = [...this.#ignoredPreVotes.values()];
    this.#ignoredPreVotes.clear();
    for (const request of ignored) if (request.term > state.term) this.step(request);
    return true;
  }

  /** Handles one message from the network. Ignores messages that don't apply to this node. */
  step(message: Message): void {
    const state = this.#state;
    if (message.to !== state.id || message.from === state.id) return;
    if (message.term > state.term) {
      if (!this.#handleHigherTerm(message)) return;
    } else if (message.term < state.term) {
      return this.#replyToOldTerm(message);
    }
    this.#dispatch(message);
  }

  /** Handles a higher term. Returns whether the message itself should be processed. */
  #handleHigherTerm(message: Message): boolean {
    const state = this.#state;
    if (message.type === "VoteRequest") {
      if (isLeaseHeld(state, message)) {
        const isVoterPreVote = message.preVote && state.config.voters.includes(message.from);
        if (isVoterPreVote) this.#ignoredPreVotes.set(message.from, message);
        return false;
      }
      if (message.preVote) return true;
    } else if (message.type === "VoteReply" && message.preVote && message.granted) {
      // A granted pre-vote carries the next term, which no node has entered yet.
      return message.term === state.term + 1;
    }
    state.becomeFollower(message.term, isFromLeader(message) ? message.from : NO_NODE);
    return true;
  }

  #replyToOldTerm(message: Message): void {
    const state = this.#state;
    const to = message.from;
    if (isFromLeader(message)) {
      // The sender leads an older term: it was deposed, or this node raised its term while it was
      // isolated. The reply carries this node's higher term, so the sender steps down. Otherwise
      // this node could never rejoin, because nodes that hear from a leader ignore its vote
      // requests.
      state.send({ type: "AppendReply", to, rejected: true, index: 0, hintIndex: 0, hintTerm: 0 });
    } else if (message.type === "VoteRequest") {
      // Tell the sender about this node's higher term, but mark the reply as a rejected *pre-vote*.
      // By the time it arrives, the sender may be a candidate in that higher term. A candidate
      // ignores a rejected pre-vote, but would count a rejected real vote against its new election.
      state.send({ type: "VoteReply", to, preVote: true, granted: false });
    } else if (message.type === "ReadReply") {
      // An index that a former leader confirmed as committed is still committed.
      this.#grantRead(message.requestId, message.index);
    }
  }

  #dispatch(message: Message): void {
    const state = this.#state;
    const isLeader = state.role === "leader";
    switch (message.type) {
      case "VoteRequest":
        return handleVoteRequest(state, message);
      case "VoteReply":
        return handleVoteReply(state, message);
      case "AppendRequest":
        if (this.#follow(message.from)) handleAppend(state, message);
        return;
      case "Heartbeat":
        if (this.#follow(message.from)) handleHeartbeat(state, message);
        return;
      case "SnapshotChunk":
        if (this.#follow(message.from)) handleSnapshotChunk(state, message);
        return;
      case "AppendReply":
        if (isLeader) handleAppendReply(state, message);
        return;
      case "HeartbeatReply":
        if (isLeader) handleHeartbeatReply(state, message);
        return;
      case "SnapshotReply":
        if (isLeader) handleSnapshotReply(state, message);
        return;
      case "TimeoutNow":
        if (!isLeader) handleTimeoutNow(state);
        return;
      case "ReadRequest":
        if (isLeader) handleReadRequest(state, message);
        return;
      case "ReadReply":
        return this.#grantRead(message.requestId, message.index);
      default:
        unreachable(message);
    }
  }

  /** Follows the leader of the current term. Returns false if this node is that leader. */
  #follow(leader: number): boolean {
    const state = this.#state;
    // Raft allows only one leader per term. The likely cause is a duplicate node id.
    if (state.role === "leader") return false;
    if (state.role !== "follower" || state.leader !== leader) {
      state.becomeFollower(state.term, leader);
    }
    state.electionElapsed = 0;
    return true;
  }

  #grantRead(requestId: number, index: number): void {
    this.#state.readGrants.push({ requestId, index });
  }

  /** Appends the commands atomically. Only the leader accepts proposals. */
  propose(commands: readonly Uint8Array[]): Proposal {
    const state = this.#state;
    if (state.role !== "leader") return { ok: false, reason: "notLeader" };
    if (state.transferee !== NO_NODE) return { ok: false, reason: "transferring" };
    const entries: Entry[] = [];
    let bytes = 0;
    for (const data of commands) {
      if (data.length > MAX_COMMAND_BYTES) return { ok: false, reason: "tooLarge" };
      const entry: Entry = {
        index: state.log.lastIndex + 1 + entries.length,
        term: state.term,
        kind: "command",
        data,
      };
      entries.push(entry);
      bytes += entryBytes(entry);
    }
    // If nothing else is uncommitted, accept a batch that exceeds the limit. Otherwise it could
    // never be accepted.
    if (
      state.uncommittedBytes > 0 &&
      state.uncommittedBytes + bytes > state.limits.uncommittedBytes
    ) {
      return { ok: false, reason: "busy" };
    }
    const firstIndex = state.log.lastIndex + 1;
    state.uncommittedBytes += bytes;
    state.log.append(entries);
    return { ok: true, firstIndex, term: state.term };
  }

  /**
   * Leader only: starts a membership change. Returns the index of its entry, or the reason for
   * rejecting it.
   */
  changeMembership(change: MembershipChange): ChangeResult {
    if (this.#state.role !== "leader") {
      return { ok: false, reason: "this node is not the leader", mayRetry: false };
    }
    if (this.#state.transferee !== NO_NODE) {
      return { ok: false, reason: "leadership is being transferred", mayRetry: true };
    }
    return proposeChange(this.#state, change);
  }

  /**
   * Leader only: transfers leadership to voter `to` within one election timeout. Returns an error,
   * or `null`.
   */
  transferLeadership(to: number): string | null {
    const state = this.#state;
    if (state.role !== "leader") return "this node is not the leader";
    if (to === state.id) return null;
    if (!state.config.voters.includes(to)) return `node ${to} is not a voter`;
    if (to === state.transferee) return null;
    // A repeated request must not extend the transfer, which blocks proposals, or delay the quorum
    // check.
    if (state.transferee === NO_NODE) state.transferElapsed = 0;
    state.transferee = to;
    maybeSendTimeoutNow(state);
    return null;
  }

  /**
   * Requests a read index. The result arrives in a later `Ready`. The request can be lost, so the
   * caller retries.
   */
  readIndex(requestId: number): boolean {
    const state = this.#state;
    if (state.role === "leader") return handleRead(state, { from: state.id, requestId });
    if (state.leader === NO_NODE) return false;
    state.send({ type: "ReadRequest", to: state.leader, requestId });
    return true;
  }

  /**
   * Stores the state machine's snapshot at `index`, which must be applied, and compacts the log
   * before it.
   */
  compact(index: number, data: Uint8Array): void {
    const state = this.#state;
    assert(index <= state.log.applied, "a snapshot covers only applied entries");
    const term = state.log.termAt(index);
    // A snapshot from the leader may already cover `index`.
    if (term === undefined || index <= (state.snapshot?.index ?? 0)) return;
    const snapshot = { index, term, config: state.configs.at(index), data };
    state.snapshot = snapshot;
    const { retainEntries: entries, retainBytes: bytes } = state.limits;
    state.log.compactTo(state.log.retentionIndex(index, { entries, bytes }));
    state.configs.onCompact(state.log.baseIndex);
    state.snapshotToPersist = {
      snapshot,
      installed: state.snapshotToPersist?.installed ?? false,
    };
  }

  /** Reports that a write is durable. */
  onPersisted(completion: Completion): void {
    const state = this.#state;
    if (completion.term !== state.term) return;
    state.log.stableTo({ index: completion.index, term: completion.indexTerm });
    if (state.role === "candidate") onOwnVoteDurable(state);
    else if (state.role === "leader") maybeCommit(state);
  }

  /** Returns the pending work. Call it until it returns `null`. */
  takeReady(): Ready | null {
    const state = this.#state;
    if (state.role === "leader") flushAppends(state);
    const persist = this.#takePersist();
    const install = state.snapshotToInstall;
    assert(
      install === null || persist?.snapshot?.installed,
      "an installed snapshot also replaces the log on disk",
    );
    state.snapshotToInstall = null;
    const committed = state.log.takeCommitted(state.limits.applyEntries);
    const { messages, messagesWhenDurable, readGrants: reads } = state;
    if (
      persist === null && install === null && committed.length === 0 && messages.length === 0 &&
      messagesWhenDurable.length === 0 && reads.length === 0
    ) return null;
    state.messages = [];
    state.messagesWhenDurable = [];
    state.readGrants = [];
    return { persist, messages, messagesWhenDurable, install, committed, reads };
  }

  #takePersist(): Persist | null {
    const state = this.#state;
    const { log } = state;
    const entries = log.takeUnsubmitted();
    const unsaved = state.snapshotToPersist;
    state.snapshotToPersist = null;
    const isNewTermOrVote = state.term !== this.#saved.term || state.vote !== this.#saved.vote;
    if (!isNewTermOrVote && entries.length === 0 && unsaved === null) return null;
    // The commit index is written along with other changes. It never needs a separate sync.
    const isNew = isNewTermOrVote || log.committed !== this.#saved.committed;
    if (isNew) {
      const { term, vote } = this.#saved;
      assert(
        state.term > term || vote === NO_NODE || vote === state.vote,
        "a node votes at most once per term",
      );
      this.#saved = { term: state.term, vote: state.vote, committed: log.committed };
    }
    return {
      hardState: isNew || unsaved !== null ? this.#saved : null,
      entries,
      snapshot: unsaved && { ...unsaved, keepFrom: log.baseIndex + 1 },
      completion: { term: state.term, index: log.lastIndex, indexTerm: log.lastTerm },
    };
  }
}
