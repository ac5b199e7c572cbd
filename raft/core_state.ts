/**
 * The state of the Raft core, and the shared operations on it: sending, changing role and
 * appending. The message handlers (election.ts, replication.ts and others) are functions of this
 * state. core.ts has the public interface.
 *
 * @module
 */

import { hasQuorum } from "./quorum.ts";
import { assert, type Random } from "../world/mod.ts";
import type { Entry, EntryKind } from "./entry.ts";
import type { CoreLimits } from "./limits.ts";
import {
  ConfigHistory,
  type Configuration,
  EMPTY_CONFIGURATION,
  isMember,
  isVoter,
  members,
} from "./membership.ts";
import type { HardState, Message, ReadGrant, Snapshot } from "./messages.ts";
import { Progress } from "./progress.ts";
import { entryBytes, RaftLog } from "./raft_log.ts";

/**
 * A node's role in its term. A `preCandidate` uses pre-votes to check whether it would win an
 * election.
 */
export type Role = "follower" | "preCandidate" | "candidate" | "leader";

/** The election timeout backs off to at most 2^4 times its base value. */
const ELECTION_DOUBLINGS_MAX = 4;

/** Means "no node" where a node id is expected. */
export const NO_NODE = 0;

/** The state that a node recovers from disk. */
export interface RestoredState {
  /** Term, vote and commit index. */
  readonly hardState: HardState;
  /** The latest snapshot, taken locally or installed from a leader. */
  readonly snapshot: Snapshot | null;
  /** Consecutive entries that follow the snapshot, or start at 1. */
  readonly entries: readonly Entry[];
}

/** A read that waits for a quorum to confirm leadership. */
export interface PendingRead {
  readonly from: number;
  readonly requestId: number;
  readonly index: number;
  /** The first heartbeat round after the read arrived. */
  readonly round: number;
}

/** A partially received snapshot. */
export interface IncomingSnapshot {
  readonly leaderTerm: number;
  readonly index: number;
  readonly indexTerm: number;
  readonly totalBytes: number;
  readonly chunks: Uint8Array[];
  receivedBytes: number;
}

/** Any message without the fields that `send` fills in. */
type Unsent<M> = M extends Message ? Omit<M, "from" | "term"> & { term?: number } : never;

/** Whether the receiver relies on the sender's term, vote or log to survive a crash. */
function needsDurableState(message: Unsent<Message>): boolean {
  if (message.type === "AppendReply") return !message.rejected;
  if (message.type === "VoteReply") return message.granted && !message.preVote;
  return message.type === "VoteRequest" && !message.preVote;
}

export class CoreState {
  readonly id: number;
  readonly limits: CoreLimits;
  readonly #random: Random;

  term: number;
  vote: number;
  leader = NO_NODE;
  role: Role = "follower";

  readonly log: RaftLog;
  readonly configs: ConfigHistory;
  /**
   * The latest snapshot, taken locally or installed. The leader sends it to followers that are too
   * far behind.
   */
  snapshot: Snapshot | null;

  /**
   * Ticks since the last message from the leader. On the leader: ticks since the last quorum check.
   */
  electionElapsed = 0;
  heartbeatElapsed = 0;
  electionTimeout = 0;
  /** Number of elections that this node has started since it last had a leader. */
  #elections = 0;
  /** Votes received in the current election, by node id. */
  votes = new Map<number, boolean>();
  /** Whether a leadership transfer started the current election. */
  transferElection = false;

  /** Leader only: the replication progress of every other member. */
  progress = new Map<number, Progress>();
  /**
   * Leader only: the target of the leadership transfer. Proposals are rejected during the transfer.
   */
  transferee = NO_NODE;
  /** Ticks since the transfer started. */
  transferElapsed = 0;
  /** Leader only: total size of the uncommitted entries. */
  uncommittedBytes = 0;
  /** Leader only: the latest heartbeat round. */
  round = 0;
  /** Leader only: the latest heartbeat round that a quorum has acknowledged. */
  quorumRound = 0;
  /** The members whose replies formed the quorum for `quorumRound`. */
  fastestPeers: number[] = [];
  pendingReads: PendingRead[] = [];
  /** Reads that arrived before this leader committed an entry in its term. */
  earlyReads: { from: number; requestId: number }[] = [];

  incoming: IncomingSnapshot | null = null;

  messages: Message[] = [];
  messagesWhenDurable: Message[] = [];
  readGrants: ReadGrant[] = [];
  /** To be persisted with the next `Ready`. */
  snapshotToPersist: { snapshot: Snapshot; installed: boolean } | null = null;
  /** To be installed in the state machine with the next `Ready`. */
  snapshotToInstall: Snapshot | null = null;

  constructor(options: {
    id: number;
    random: Random;
    limits: CoreLimits;
    restored: RestoredState;
  }) {
    const { hardState, snapshot, entries } = options.restored;
    this.id = options.id;
    this.limits = options.limits;
    this.#random = options.random;
    this.term = hardState.term;
    this.vote = hardState.vote;
    this.snapshot = snapshot;
    const base = snapshot ?? { index: 0, term: 0 };
    this.log = new RaftLog(base, {
      entries,
      committed: Math.max(hardState.committed, base.index),
      applied: base.index,
    });
    this.configs = new ConfigHistory(
      { index: base.index, config: snapshot?.config ?? EMPTY_CONFIGURATION },
      entries,
    );
    assert(this.log.lastTerm <= this.term, "no entry's term exceeds the current term");
    this.resetElectionTimer();
    // The first timeout is shorter, so that a cluster elects a leader quickly at startup. Pre-votes
    // keep a single restarted node from disrupting the cluster.
    this.electionTimeout = Math.max(
      this.limits.heartbeatTicks + 1,
      this.electionTimeout - this.limits.electionTicks + 1,
    );
  }

  get config(): Configuration {
    return this.configs.current;
  }

  /**
   * Minimum number of ticks without contact after which a leader and its followers give up on each
   * other.
   */
  get leaderTimeoutTicks(): number {
    return this.limits.electionTicks + this.limits.leaderGraceTicks;
  }

  /**
   * Whether this node may start elections. It must be a voter in some configuration that may still
   * apply. Checking only the latest configuration is not enough (thesis §4.2.2):
   *
   * 1. A leader removes itself. It appends the final configuration, which excludes it, and is then
   *    isolated.
   * 2. The other nodes still use the joint configuration, in which they need its vote.
   * 3. It cannot vote for them, because its log is longer. Unless it campaigns, no node can win.
   */
  get electable(): boolean {
    return this.configs.since(this.log.committed).some((config) => isVoter(config, this.id));
  }

  /**
   * Queues a message for the next `Ready`. Only for messages that do not depend on durable state.
   */
  send(message: Unsent<Message>): void {
    assert(!needsDurableState(message), "votes and acknowledgements are sent only after a sync");
    this.messages.push({ ...message, from: this.id, term: message.term ?? this.term } as Message);
  }

  /**
   * Queues a message to be sent once all earlier changes are durable. Used for votes and append
   * acknowledgements.
   */
  sendWhenDurable(message: Unsent<Message>): void {
    this.messagesWhenDurable.push(
      { ...message, from: this.id, term: message.term ?? this.term } as Message,
    );
  }

  /** Acknowledges all entries up to `index` to the leader once they are durable. */
  acknowledge(to: number, index: number): void {
    this.sendWhenDurable({
      type: "AppendReply",
      to,
      rejected: false,
      index,
      hintIndex: 0,
      hintTerm: 0,
    });
  }

  /** `leader` is {@link NO_NODE} if it is unknown. */
  becomeFollower(term: number, leader: number): void {
    assert(term >= this.term, "the term never decreases");
    if (term > this.term) {
      this.term = term;
      this.vote = NO_NODE;
    }
    this.role = "follower";
    if (leader !== NO_NODE) this.#elections = 0;
    this.#leaveRole();
    this.leader = leader;
  }

  becomePreCandidate(): void {
    // A pre-vote changes neither the term nor the vote (thesis §9.6).
    this.role = "preCandidate";
    this.#leaveRole();
  }

  becomeCandidate(): void {
    this.#elections++;
    this.term++;
    this.vote = this.id;
    this.role = "candidate";
    this.#leaveRole();
  }

  becomeLeader(): void {
    assert(this.role === "candidate", "only a candidate becomes leader");
    assert(
      hasQuorum(this.config, (id) => this.votes.get(id) === true),
      "a leader has the votes of a quorum",
    );
    this.role = "leader";
    this.#elections = 0;
    this.#leaveRole();
    this.leader = this.id;
    this.uncommittedBytes = 0;
    for (let i = this.log.committed + 1; i <= this.log.lastIndex; i++) {
      this.uncommittedBytes += entryBytes(this.log.entryAt(i)!);
    }
    this.syncProgress();
    // A leader can commit entries of earlier terms only by committing one of its own term (thesis
    // §6.4).
    this.appendAsLeader("noop", new Uint8Array(0));
  }

  #leaveRole(): void {
    this.leader = NO_NODE;
    this.resetElectionTimer();
    this.heartbeatElapsed = 0;
    this.votes = new Map();
    this.transferElection = false;
    this.progress = new Map();
    this.transferee = NO_NODE;
    this.round = 0;
    this.quorumRound = 0;
    this.fastestPeers = [];
    // Readers retry requests that get no reply.
    this.pendingReads = [];
    this.earlyReads = [];
  }

  /**
   * Starts a new randomized timeout (thesis §3.4). From the second failed election on, the timeout
   * doubles. Votes count only once they are durable, so with a fixed timeout and slow disks no node
   * would ever win.
   */
  resetElectionTimer(): void {
    const doublings = Math.min(Math.max(this.#elections - 1, 0), ELECTION_DOUBLINGS_MAX);
    const ticks = this.limits.electionTicks * 2 ** doublings;
    this.electionElapsed = 0;
    this.electionTimeout = ticks + this.#random.below(ticks);
  }

  /** Leader only: appends one entry. */
  appendAsLeader(kind: EntryKind, data: Uint8Array): Entry {
    if (kind === "config") {
      const { committed } = this.log;
      assert(this.configs.index <= committed, "at most one configuration is uncommitted");
      assert(
        this.log.termAt(committed) === this.term,
        "a leader commits in its term before it changes the membership",
      );
    }
    const entry: Entry = { index: this.log.lastIndex + 1, term: this.term, kind, data };
    this.uncommittedBytes += entryBytes(entry);
    this.appendEntries([entry]);
    return entry;
  }

  /** Leader only: advances the commit index. */
  commitAsLeader(index: number): void {
    assert(
      this.log.entryAt(index)?.term === this.term,
      "a leader commits only up to an entry of its own term",
    );
    assert(
      hasQuorum(this.config, (id) => this.matchOf(id) >= index),
      "a committed entry is durable on a quorum",
    );
    this.log.commitTo(index);
  }

  appendEntries(entries: readonly Entry[]): void {
    this.log.append(entries);
    let changed = false;
    for (const entry of entries) if (this.configs.onAppend(entry)) changed = true;
    if (changed) this.syncProgress();
  }

  truncateFrom(index: number): void {
    this.log.truncateFrom(index);
    this.configs.onTruncate(index);
  }

  /** Leader only: updates `progress` to contain exactly the other members. */
  syncProgress(): void {
    if (this.role !== "leader") return;
    for (const id of this.progress.keys()) {
      if (!isMember(this.config, id)) this.progress.delete(id);
    }
    for (const id of members(this.config)) {
      if (id !== this.id && !this.progress.has(id)) {
        this.progress.set(
          id,
          new Progress({ next: this.log.lastIndex + 1, match: 0, limits: this.limits }),
        );
      }
    }
    if (this.transferee !== NO_NODE && !this.config.voters.includes(this.transferee)) {
      this.transferee = NO_NODE;
    }
  }

  /**
   * Leader only: the index of the last entry that is durable on a member, which may be this node.
   */
  matchOf(id: number): number {
    return id === this.id ? this.log.stable : this.progress.get(id)?.match ?? 0;
  }
}
