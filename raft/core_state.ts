/**
 * The state of one node's core, and the operations that all its parts share: sending, changing role, appending. The
 * other files (election.ts, replication.ts …) handle the messages, as functions of this state. core.ts has the public
 * interface.
 *
 * @module
 */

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

/** A node's role in its term. A `preCandidate` asks whether it would win an election. */
export type Role = "follower" | "preCandidate" | "candidate" | "leader";

/** The longest election timeout is 2^4 times the normal one. */
const ELECTION_DOUBLINGS_MAX = 4;

/** Means "no node" where a node id is expected. */
export const NO_NODE = 0;

/** The state that a node finds on its disk. */
export interface RestoredState {
  /** Term, vote and known committed index. */
  readonly hardState: HardState;
  /** The last snapshot, taken or installed. */
  readonly snapshot: Snapshot | null;
  /** Consecutive entries that follow the snapshot, or start at 1. */
  readonly entries: readonly Entry[];
}

/** A read that waits until a quorum has confirmed the leader. */
export interface PendingRead {
  readonly from: number;
  readonly requestId: number;
  readonly index: number;
  /** The first heartbeat round after the read arrived. */
  readonly round: number;
}

/** A snapshot that is being received in pieces. */
export interface IncomingSnapshot {
  readonly leaderTerm: number;
  readonly index: number;
  readonly indexTerm: number;
  readonly totalBytes: number;
  readonly pieces: Uint8Array[];
  receivedBytes: number;
}

/** Any message without the fields that `send` fills in. */
type Unsent<M> = M extends Message ? Omit<M, "from" | "term"> & { term?: number } : never;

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
  /** The last snapshot, taken or installed here. Followers that are too far behind get it. */
  snapshot: Snapshot | null;

  /** Ticks since the last message from the leader. On the leader: ticks since the last quorum check. */
  electionElapsed = 0;
  heartbeatElapsed = 0;
  electionTimeout = 0;
  /** How many elections this node has started since it last knew a leader. */
  #elections = 0;
  /** Answers in the current election. */
  votes = new Map<number, boolean>();
  /** The old leader requested the current election. */
  transferElection = false;

  /** On the leader: the progress of every other member. */
  progress = new Map<number, Progress>();
  /** On the leader: the chosen next leader. Proposals are refused during the transfer. */
  transferee = NO_NODE;
  /** Ticks since the transfer started. */
  transferElapsed = 0;
  /** On the leader: bytes of uncommitted entries. */
  uncommittedBytes = 0;
  /** On the leader: the last heartbeat round. */
  round = 0;
  /** On the leader: the last heartbeat round that a quorum has answered. */
  quorumRound = 0;
  /** The members whose answers did that. */
  quickest: number[] = [];
  pendingReads: PendingRead[] = [];
  /** Reads that arrived before this leader committed an entry of its own. */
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
    assert(this.log.lastTerm <= this.term, "no entry has a later term than the node");
    this.resetElectionTimer();
    // The first timeout is shorter, so that a whole cluster that starts gets a leader quickly. This does no harm if
    // only one node restarts, because of pre-votes.
    this.electionTimeout = Math.max(
      this.limits.heartbeatTicks + 1,
      this.electionTimeout - this.limits.electionTicks + 1,
    );
  }

  get config(): Configuration {
    return this.configs.current;
  }

  /**
   * Whether this node may start elections: it must be a voter in any configuration that may still apply. Looking only
   * at the last one is not enough (thesis §4.2.2):
   *
   * 1. A leader removes itself. It appends the final configuration without it, and is then cut off.
   * 2. The others still have the joint configuration, for which they need its vote.
   * 3. It can't vote for them, since its log is longer. So if it did not campaign, no node could win.
   */
  get electable(): boolean {
    return this.configs.since(this.log.committed).some((config) => isVoter(config, this.id));
  }

  /** Sends with the next `Ready`. Only for messages that promise nothing about this node's disk. */
  send(message: Unsent<Message>): void {
    this.messages.push({ ...message, from: this.id, term: message.term ?? this.term } as Message);
  }

  /** Sends when all earlier changes are durable. For votes, and for acknowledgements of entries. */
  sendWhenDurable(message: Unsent<Message>): void {
    this.messagesWhenDurable.push(
      { ...message, from: this.id, term: message.term ?? this.term } as Message,
    );
  }

  /** Acknowledges all entries up to `index` to the leader, when they are durable. */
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
    assert(term >= this.term, "terms never go back");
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
    this.role = "leader";
    this.#elections = 0;
    this.#leaveRole();
    this.leader = this.id;
    this.uncommittedBytes = 0;
    for (let i = this.log.committed + 1; i <= this.log.lastIndex; i++) {
      this.uncommittedBytes += entryBytes(this.log.entryAt(i)!);
    }
    this.followConfig();
    // A leader can commit older entries only together with one of its own term (thesis §6.4).
    this.appendOwn("noop", new Uint8Array(0));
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
    this.quickest = [];
    // Readers ask again if they get no answer.
    this.pendingReads = [];
    this.earlyReads = [];
  }

  /**
   * Starts a new random timeout (thesis §3.4). It doubles from the second failed election on. Votes must be durable
   * before they count, so with disks that take longer than a fixed timeout, no node would ever win.
   */
  resetElectionTimer(): void {
    const doublings = Math.min(Math.max(this.#elections - 1, 0), ELECTION_DOUBLINGS_MAX);
    const ticks = this.limits.electionTicks * 2 ** doublings;
    this.electionElapsed = 0;
    this.electionTimeout = ticks + this.#random.below(ticks);
  }

  /** On the leader: appends one entry. */
  appendOwn(kind: EntryKind, data: Uint8Array): Entry {
    const entry: Entry = { index: this.log.lastIndex + 1, term: this.term, kind, data };
    this.uncommittedBytes += entryBytes(entry);
    this.appendEntries([entry]);
    return entry;
  }

  appendEntries(entries: readonly Entry[]): void {
    this.log.append(entries);
    let changed = false;
    for (const entry of entries) if (this.configs.onAppend(entry)) changed = true;
    if (changed) this.followConfig();
  }

  truncateFrom(index: number): void {
    this.log.truncateFrom(index);
    this.configs.onTruncate(index);
  }

  /** On the leader: updates `progress` to contain exactly the other members. */
  followConfig(): void {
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

  /** On the leader: the last entry that is durable on a member, which may be this node. */
  matchOf(id: number): number {
    return id === this.id ? this.log.stable : this.progress.get(id)?.match ?? 0;
  }
}
